package protoyaml

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func FuzzPlainIsWhatTheLibraryWrites(f *testing.F) {
	plain := []string{"web-1", "/bin/sleep", "10.0.0.1/24", "10.0.0.1", "1m30s", "yes", "n", strings.Repeat("k", 128)}
	for _, s := range append(strings.Fields("True null 1e3 0x1f 1.5 1_0 2026-01-01 .inf - a:b a,b"), plain...) {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		r := &v1.Resource{Name: s, Requires: []string{s, s}, Attributes: map[string]string{s: s, "b": "c"},
			Critical: new(false), Limits: &v1.Limits{RestartLimit: new(uint32(2))}}
		n := Options{}.node(&v1.Configuration{Groups: []*v1.Group{{Name: s, Resources: []*v1.Resource{r, r}}}})
		var b bytes.Buffer
		if !writePlain(&b, n, "", "") {
			if slices.Contains(plain, s) {
				t.Errorf("%q is left to the library", s)
			}
		} else if want := emit(n); !bytes.Equal(b.Bytes(), want) {
			t.Errorf("%s\nwant\n%s", &b, want)
		}
	})
}
