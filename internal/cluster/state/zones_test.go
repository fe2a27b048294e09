package state

import (
	"strings"
	"testing"
)

var someZones = Zones{"a1": "a", "a2": "a", "b1": "b", "c1": "c", "x1": "", "x2": ""}

func TestSpread(t *testing.T) {
	for _, c := range [][3]string{ // chosen, candidates, result
		{"", "a1 a2 x1 b1", "a1 b1 a2 x1"},
		{"a2", "a1 c1 b1", "a2 c1 b1 a1"},
		{"", "x2 x1", "x2 x1"},
	} {
		if got := strings.Join(someZones.Spread(strings.Fields(c[0]), strings.Fields(c[1])), " "); got != c[2] {
			t.Errorf("%q: %s", c, got)
		}
	}
}

func TestCopiesWarning(t *testing.T) {
	for holders, want := range map[string]string{
		"a1 b1": "", "a1 b1 x1": "", "a1 a2": "lie in zone a", "a1 x1": "the zone of x1 is not known",
	} {
		got := someZones.CopiesWarning(strings.Fields(holders))
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q", holders, got)
		}
	}
	if got := (Zones{"x1": "", "x2": ""}).CopiesWarning([]string{"x1", "x2"}); got != "" {
		t.Errorf("without zones: %q", got)
	}
}
