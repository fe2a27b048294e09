package volumes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/sim"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// firstTierSeed is the one above which some seeds have tiers.
const firstTierSeed = 1000

// withTiers adds people who send the volume from one tier to the other all the while, and more deaths of daemons.
func withTiers(o Options) Options {
	r := rand.New(rand.NewPCG(o.Seed, 13))
	for at := 4 * time.Second; at < o.Chaos; at += time.Duration(r.Int64N(int64(2 * time.Second))) {
		o.Schedule = append(o.Schedule, sim.Fault{At: at, Line: fmt.Sprintf("volume-tiers n%d", 1+r.IntN(o.Nodes))})
	}
	for at := 6 * time.Second; at < o.Chaos; at += time.Duration(r.Int64N(int64(4 * time.Second))) {
		daemon := []string{"iod", "vold"}[r.IntN(2)]
		line := fmt.Sprintf("volume-%s n%d%s", daemon, 1+r.IntN(o.Nodes), while(r, 100*time.Millisecond))
		o.Schedule = append(o.Schedule, sim.Fault{At: at, Line: line})
	}
	slices.SortStableFunc(o.Schedule, func(a, b sim.Fault) int { return int(a.At - b.At) })
	o.Moves, o.Tiers = true, true
	o.Copies = min(o.Copies, o.Nodes/2) // each needs a disk on both tiers
	return o
}

// changeTiers sets a policy that moves the volume, slowly enough for faults to meet it.
func (v *vold) changeTiers() {
	r, err := v.command(&v1.ShowTiersRequest{Volume: volumeName})
	if err != nil {
		return
	}
	tiers := r.(*v1.ShowTiersResponse).Tiers
	if tiers.Policy != nil && len(tiers.Moves) > 0 && v.w.luck.IntN(4) > 0 {
		return // mostly a move may end
	}
	limit := int64(layout.Unit)
	if tiers.Volumes[0].Fast > 0 {
		limit = 0
	}
	_, _ = v.command(&v1.SetTierPolicyRequest{
		Volume: volumeName, FastLimit: &limit, HalfLife: durationpb.New(time.Second),
		Rate: new(int64(2 << 20 << v.w.luck.IntN(3))),
	})
}

// countShifts of tables by their phases.
func (w *world) countShifts(q *iodpb.PrepareRequest) {
	for _, t := range q.Tables {
		if t.Shifting != nil {
			w.m.Count(t.Shifting.Phase.String())
		}
	}
}

// countInterruption notes that a daemon of the master ends during a move between tiers.
func (h *host) countInterruption() {
	if g := h.w.record; g != nil && h.w.server == h && len(g.Config.GetShiftings()) > 0 {
		h.w.m.Count("shift interrupted")
	}
}
