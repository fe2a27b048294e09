package testkit

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var runBroken = flag.Bool("broken", false, "compile each broken variant, and see the tests find it")

// A Variant leaves one rule out. It has a name, a source file, a text in that file, and what replaces the text.
type Variant [4]string

// BrokenVariants checks that each variant still fits the source. With -broken it runs the tests that match run, and
// fails unless their output has a line with the word.
func BrokenVariants(t *testing.T, variants []Variant, run, word string) {
	finding := regexp.MustCompile(".*" + word + ".*")
	for _, v := range variants {
		name, file, correct, broken := v[0], v[1], v[2], v[3]
		t.Run(name, func(t *testing.T) {
			source, err := os.ReadFile(file)
			if n := strings.Count(string(source), correct); n != 1 {
				t.Fatalf("%s has %q %d times (%v)", file, correct, n, err)
			}
			if !*runBroken {
				return
			}
			out := testWith(t, file, strings.Replace(string(source), correct, broken, 1), run)
			if !finding.Match(out) {
				t.Fatalf("the tests have not found it:\n%s", out)
			}
			t.Logf("%.200s", strings.TrimSpace(string(finding.Find(out))))
		})
	}
}

// testWith runs the package's tests with another text for one file, until the first fails.
func testWith(t *testing.T, file, text, run string) []byte {
	dir := t.TempDir()
	copied, overlay := filepath.Join(dir, filepath.Base(file)), filepath.Join(dir, "overlay.json")
	replace, _ := json.Marshal(map[string]any{"Replace": map[string]string{file: copied}}) // texts always fit
	for path, content := range map[string][]byte{copied: []byte(text), overlay: replace} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-failfast", "-run", run,
		".")
	out, _ := cmd.CombinedOutput() // it should fail
	return out
}
