package testkit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type recorder struct {
	testing.TB
	said string
}

func (r *recorder) Errorf(format string, args ...any) { r.said = fmt.Sprintf(format, args...) }

func TestGoldenNamesTheFirstDifference(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("a\nb\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for got, want := range map[string]string{
		"a\nb\n": "", "a\nc\n": "file:2 ", "a\nb": "file:2 ", "a\nb\nc\n": "file:3 ", "": "file:1 ",
	} {
		r := &recorder{TB: t}
		Golden(r, file, got)
		if !strings.Contains(r.said, want) || (r.said == "") != (want == "") {
			t.Errorf("%q: %q, want %q", got, r.said, want)
		}
	}
}
