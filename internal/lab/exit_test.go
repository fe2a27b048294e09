package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Commands of labs end with the statuses of docs/reference/codes.md.
func TestExitStatuses(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty.yaml")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	lab := "--dir=" + filepath.Join(t.TempDir(), "none")
	for words, want := range map[string]int{
		"lab kill":                              errcode.ExitUsage,
		"lab nonsense":                          errcode.ExitUsage,
		"lab up --nodes 0":                      errcode.ExitUsage,
		"lab up --nodes 100 " + lab:             errcode.ExitUsage,
		"lab up --arbiters 2 " + lab:            errcode.ExitUsage,
		"lab up -f /nonexistent":                errcode.ExitUsage,
		"lab up -f " + empty:                    errcode.ExitUsage,
		"lab up -f " + empty + " --nodes 2":     errcode.ExitUsage,
		"lab up --name Bad!":                    errcode.ExitUsage,
		"lab status -o xml":                     errcode.ExitUsage,
		"lab bench failover --runs 0":           errcode.ExitUsage,
		"lab bench failover --tests nonsense":   errcode.ExitUsage,
		"lab bench failover -o xml --tests all": errcode.ExitUsage,
		"lab status " + lab:                     errcode.ExitNotFound,
		"lab cut n1 " + lab:                     errcode.ExitNotFound,
	} {
		var out bytes.Buffer
		status := cli.Main(t.Context(), kit.Streams{In: strings.NewReader(""), Out: &out, Err: &out},
			strings.Fields(words), Command())
		if status != want {
			t.Errorf("holdfast %s: exit %d, want %d:\n%s", words, status, want, out.String())
		}
	}
}
