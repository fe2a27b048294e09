package archtest

import (
	"bytes"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	namedDoc     = regexp.MustCompile(`docs/[A-Za-z0-9_./-]+\.md\b`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	partOfPage   = regexp.MustCompile(`<!-- part: (.*) -->`)
	numberedPage = regexp.MustCompile(`(?m)^\d+\. \[.*?\]\((.*?)\)`)
	lowerLevel   = regexp.MustCompile(`(?i)\b(plex(es)?|snaplog|cvm)\b`)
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

// anchors of the pages that were read. A reference links to itself a thousand times.
var anchors = map[string][]string{}

func hasSection(page, anchor string) bool {
	if anchors[page] == nil {
		raw, _ := os.ReadFile(page) // what can't be read has no sections
		for _, m := range heading.FindAllStringSubmatch(string(raw), -1) {
			words := punctuation.ReplaceAllString(strings.ToLower(m[1]), "")
			anchors[page] = append(anchors[page], strings.ReplaceAll(words, " ", "-"))
		}
	}
	return slices.Contains(anchors[page], anchor)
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
// So is each of its parts.
func TestConsoleBlocksAreRun(t *testing.T) {
	var tests []byte
	var pages, parts []string
	walk(t, func(name string, raw []byte) {
		switch {
		case name == "internal/lab/manual_test.go" || path.Dir(name) == "internal/dev/installtest":
			tests = append(tests, raw...)
		case strings.HasPrefix(name, "docs/") && bytes.Contains(raw, []byte("```console\n")):
			pages = append(pages, name)
			for _, m := range partOfPage.FindAllStringSubmatch(string(raw), -1) {
				parts = append(parts, strings.TrimSuffix(strings.TrimPrefix(name, "docs/"), ".md")+"#"+m[1])
			}
		}
	})
	for _, page := range pages {
		inLab := strings.TrimSuffix(strings.TrimPrefix(page, "docs/"), ".md")
		if !bytes.Contains(tests, []byte(`"`+inLab+`"`)) && !bytes.Contains(tests, []byte(`"`+path.Base(page)+`"`)) {
			t.Errorf("no test runs the console blocks of %s: add it to the table in internal/lab/manual_test.go", page)
		}
	}
	for _, part := range parts {
		if !bytes.Contains(tests, []byte(`"`+part+`"`)) {
			t.Errorf("no test runs %s: add it to the table in internal/lab/manual_test.go", part)
		}
	}
}

// TestFirstYear: the index begins with ten pages, which need no word of the volume manager's insides.
func TestFirstYear(t *testing.T) {
	index, err := os.ReadFile(root + "/docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages := numberedPage.FindAllStringSubmatch(string(index), -1)
	if len(pages) != 10 {
		t.Errorf("docs/README.md numbers %d pages, want 10", len(pages))
	}
	for _, m := range pages {
		raw, err := os.ReadFile(path.Join(root, "docs", m[1]))
		if err != nil {
			t.Fatal(err)
		}
		if word := lowerLevel.Find(raw); word != nil {
			t.Errorf("docs/%s says %q: write of services and their copies, or move that to a later page", m[1], word)
		}
	}
}

// taskWords is the most that the pages of docs/tasks may have together, as wc -w counts.
const taskWords = 39000

// TestTasksStayShort: limits and reasons belong to the reference and the design.
func TestTasksStayShort(t *testing.T) {
	words := 0
	walk(t, func(name string, raw []byte) {
		if path.Dir(name) == "docs/tasks" && path.Ext(name) == ".md" {
			words += len(bytes.Fields(raw))
		}
	})
	if words > taskWords {
		t.Errorf("docs/tasks has %d words, over %d: cut what --help says, and move limits to docs/reference",
			words, taskWords)
	}
}
