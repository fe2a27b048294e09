package errcode

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

//go:generate go test -run ^TestPage$ -rewrite

const page = `# Exit statuses and error codes

Both are stable, so programs may rely on them. A number never changes its meaning and is never reused.
'make generate' writes this page from 'internal/base/errcode'.

## Exit statuses

| status | meaning |
|---|---|
%s
'holdfast status --check' prints one line and exits like a monitoring plugin: 0 healthy, 1 degraded, 2 failed,
3 unknown because no daemon answers.

## Error codes

Commands print the code in brackets after an error. The API returns it in the 'ErrorDetail' of a refused call.
HF1xxx: the request is wrong. HF2xxx: the cluster refuses it. HF3xxx: quorum and time. HF4xxx: connection and access.
HF9xxx: a bug in Holdfast.

| code | exit | meaning | what to do |
|---|---|---|---|
%s`

func TestPage(t *testing.T) {
	var statuses, codes strings.Builder
	for _, s := range slices.Sorted(maps.Keys(Statuses)) {
		fmt.Fprintf(&statuses, "| %d | %s |\n", s, Statuses[s])
	}
	for _, c := range Table {
		if Of(c.Code) != c || Statuses[c.Exit] == "" {
			t.Errorf("%s is listed twice, or its exit status is not listed", c.Code)
		}
		fmt.Fprintf(&codes, "| %s | %d | %s | %s |\n", c.Code, c.Exit, c.Meaning, c.Do)
	}
	want := fmt.Appendf(nil, strings.ReplaceAll(page, "'", "`"), &statuses, &codes)
	const name = "../../../docs/reference/codes.md"
	testkit.Golden(t, name, string(want))
}

func TestCodesAreInTheTable(t *testing.T) {
	code := regexp.MustCompile(`"(HF[0-9]{4})"`)
	found := 0
	err := filepath.WalkDir("../../..", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		raw, err := os.ReadFile(name)
		for _, m := range code.FindAllSubmatch(raw, -1) {
			found++
			if Of(string(m[1])).Meaning == "" {
				t.Errorf("%s uses %s, which is not in the table", name, m[1])
			}
		}
		return err
	})
	if err != nil || found < 10 {
		t.Errorf("%d codes found: %v", found, err)
	}
}
