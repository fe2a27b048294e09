package volumes

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// TestMoves: relayout and evacuation lose nothing and come to their end, while masters move and die.
//
// R 6.08
func TestMoves(t *testing.T) {
	cover := map[string]int{}
	for n := range testkit.Seeds(0, 12) {
		r := Run(Swarm(29+10*n), nil)
		if r.Failure != nil {
			t.Error(r.Report())
		}
		for k, n := range r.Cover {
			cover[k] += n
		}
	}
	for _, k := range []string{"relayout", "reversed", "evacuated", "handed", "lapsed"} {
		if t.Log(k, cover[k]); cover[k] == 0 {
			t.Errorf("never happened: %s", k)
		}
	}
}
