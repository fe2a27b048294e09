package archtest

import (
	"bytes"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	namedDoc     = regexp.MustCompile(`docs/[A-Za-z0-9_./-]+\.md\b`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// TestLinks: every page and section that a file names exists.
func TestLinks(t *testing.T) {
	walk(t, func(name string, raw []byte) {
		if isGenerated(raw) || !isText(raw) || strings.Contains(name, "/testdata/") {
			return
		}
		for _, doc := range namedDoc.FindAllString(string(raw), -1) {
			if _, err := os.Stat(path.Join(root, doc)); err != nil {
				t.Errorf("%s names %s, which does not exist", name, doc)
			}
		}
		if !strings.HasSuffix(name, ".md") {
			return
		}
		for _, m := range markdownLink.FindAllStringSubmatch(string(raw), -1) {
			link, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(link, ":") {
				continue
			}
			target := path.Join(root, name)
			if link != "" {
				target = path.Join(path.Dir(target), link)
			}
			if _, err := os.Stat(target); err != nil || anchor != "" && !hasSection(target, anchor) {
				t.Errorf("%s links to %s, which does not exist", name, m[1])
			}
		}
	})
}

func hasSection(page, anchor string) bool {
	raw, _ := os.ReadFile(page) // what can't be read has no sections
	for _, m := range heading.FindAllStringSubmatch(string(raw), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// TestIndex: the manual's index lists every page. Formats are listed as a directory.
func TestIndex(t *testing.T) {
	index, err := os.ReadFile(root + "/docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	walk(t, func(name string, _ []byte) {
		page, inManual := strings.CutPrefix(name, "docs/")
		if !inManual || page == "README.md" || strings.HasSuffix(page, ".png") || strings.HasPrefix(page, "formats/") {
			return
		}
		if !bytes.Contains(index, []byte("]("+page+")")) {
			t.Errorf("add a link to %s to docs/README.md", page)
		}
	})
}

// TestConsoleBlocksAreRun: a page with commands behind prompts is named by a test that types them.
func TestConsoleBlocksAreRun(t *testing.T) {
	var tests []byte
	var pages []string
	walk(t, func(name string, raw []byte) {
		switch {
		case name == "internal/lab/manual_test.go" || path.Dir(name) == "internal/dev/installtest":
			tests = append(tests, raw...)
		case strings.HasPrefix(name, "docs/") && bytes.Contains(raw, []byte("```console\n")):
			pages = append(pages, name)
		}
	})
	for _, page := range pages {
		inLab := strings.TrimSuffix(strings.TrimPrefix(page, "docs/"), ".md")
		if !bytes.Contains(tests, []byte(`"`+inLab+`"`)) && !bytes.Contains(tests, []byte(`"`+path.Base(page)+`"`)) {
			t.Errorf("no test runs the console blocks of %s: add it to the table in internal/lab/manual_test.go", page)
		}
	}
}
