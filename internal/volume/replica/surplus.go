package replica

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rounds"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A volume never shrinks. So a member that leaves a history in which it has grown keeps a surplus: space beyond the
// length that its configuration names. When the configuration grows over that space, it must read as zeroes.

// clearSurplus of all volumes, or returns with the end of goesOn. The next checkpoint makes that durable.
func (r *replica) clearSurplus(c *replicapb.Config, goesOn func() bool) error {
	for _, v := range slices.Clone(r.bound) {
		want := logformat.VolumeIn(c, v.number())
		if want == nil {
			continue
		}
		for at := want.Length; at < v.length(); {
			keeps := !r.Header().Repair.GetReverting() // the snapshots have done their work by then
			if keeps && !r.needs.AwaitRoom(r.unit, goesOn) {
				return errStopped
			}
			if !r.wait(func() bool { return r.applyPauses == 0 }) {
				return errStopped
			}
			if r.volume(want.Number) != v {
				return fmt.Errorf("volume %s %w: it %w", want.Name, errUnwritable, rounds.ErrUnserved)
			}
			r.patching = true
			n, err := r.rounds.ClearSome(v.bare(), at)
			r.patching = false
			if err != nil {
				return fmt.Errorf("volume %s %w: %w", want.Name, errUnwritable, err)
			}
			at += n
		}
	}
	return nil
}
