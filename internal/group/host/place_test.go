package host

import (
	"strings"
	"testing"
)

func TestFileNames(t *testing.T) {
	for _, s := range []string{"web", "..", "a/b", "cgroup.procs", "ümlaut", "100%", "%41", ""} {
		f := FileName(s)
		if strings.ContainsAny(f, "/.") || PlainName(f) != s {
			t.Errorf("%q becomes %q and then %q", s, f, PlainName(f))
		}
	}
}
