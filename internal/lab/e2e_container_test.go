package lab

import (
	"regexp"
	"strings"
	"testing"
)

// The demo checks itself that guard ends the container, and that no count is lost.
func TestContainerDemo(t *testing.T) {
	s := newStorageSite(t, Options{Nodes: 2, Arbiters: 1})
	var out strings.Builder
	if err := showContainer(s.ctx, &out, s.Lab); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	for _, want := range []string{`guest box`, `volume data/db .*degraded`, `disk data/n2 .*stops counter`} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("the map lacks %q:\n%s", want, &out)
		}
	}
}
