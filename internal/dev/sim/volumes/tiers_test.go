package volumes

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// TestTiers: moves between tiers lose nothing and come to their end, while masters, daemons and disks fail.
func TestTiers(t *testing.T) {
	cover := map[string]int{}
	for n := range testkit.Seeds(0, 4) {
		r := Run(Swarm(firstTierSeed+17+n/2*20+n%2), nil)
		if r.Failure != nil {
			t.Error(r.Report())
		}
		for k, n := range r.Cover {
			cover[k] += n
		}
	}
	for _, k := range []string{layout.Paired.String(), layout.Switched.String(), "shift interrupted"} {
		if t.Log(k, cover[k]); cover[k] == 0 {
			t.Errorf("never happened: %s", k)
		}
	}
}
