package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

var sample = regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")

// What the documentation shows can be applied as it is, to a cluster of three nodes that has what the page speaks of.
func TestSamplesOfTheDocumentation(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(pages, err)
	}
	base := Parse(File{Name: "testdata/documented.yaml", Text: read(t, "testdata/documented.yaml")})
	if f := base.Check(nil, catalog.Types(), false, catalog.Check); len(f) > 0 {
		t.Fatal(lines(f))
	}
	found := 0
	for _, page := range append(pages, "../../README.md") {
		text := string(read(t, page))
		for _, at := range sample.FindAllStringSubmatchIndex(text, -1) {
			found++
			// Blank lines before it keep the numbers of the page's lines.
			docs := Parse(File{Name: page,
				Text: []byte(strings.Repeat("\n", strings.Count(text[:at[2]], "\n")) + text[at[2]:at[3]])})
			if f := docs.Check(base.Configuration(), catalog.Types(), false, catalog.Check); len(f) > 0 {
				t.Errorf("%s", lines(f))
			}
		}
	}
	if found < 10 {
		t.Errorf("%d samples", found)
	}
}

func read(t *testing.T, name string) []byte {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
