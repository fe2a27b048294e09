// Package flaws says what is wrong with a member's copy. Judge of package replica weighs that: L14.
package flaws

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/badblocks"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxFlawText bytes of a flaw are told.
const maxFlawText = 512

// New flaw, whose text may be cut short.
func New(kind replicapb.Flaw_Kind, format string, args ...any) *replicapb.Flaw {
	return &replicapb.Flaw{Kind: kind, Text: fmt.Sprintf("%.*s", maxFlawText, fmt.Sprintf(format, args...))}
}

// OfLog says what is wrong with the state that a takeover would begin with.
func OfLog(r *parts.Base) (all []*replicapb.Flaw) {
	if r.Table().Leaving {
		all = append(all, New(replicapb.Flaw_KIND_LEAVING, "it is leaving the replica"))
	}
	repair := r.Header().Repair
	switch {
	case repair.GetLabel() != "":
		all = append(all, New(replicapb.Flaw_KIND_RESYNCHRONISING, "it is being resynchronised"))
	case repair != nil:
		cause := cmp.Or(repair.Damage, "its first synchronisation is not complete")
		return append(all, New(replicapb.Flaw_KIND_INCONSISTENT, "%s", cause))
	}
	if lost := r.Header().LostUntil - r.Head().Offset; lost > 0 {
		all = append(all, New(replicapb.Flaw_KIND_LOG_GAP,
			"its log is damaged, and lacks at least %d KiB that it had acknowledged", lost>>10))
	}
	if !r.Primary() && logformat.MemberIn(r.Head().Config, r.Table().Member).GetDiffers() {
		all = append(all, New(replicapb.Flaw_KIND_DIFFERS, "it differed from the Primary when it was last verified"))
	}
	state := r.Fallback()
	for _, v := range state.Config.GetVolumes() {
		if v.Restoring && !r.Primary() {
			all = append(all, New(replicapb.Flaw_KIND_INCOMPLETE,
				"volume %s is half restored from a snapshot", v.Name))
		}
		if logformat.BeingAdded(v) && !state.IsSource(r.Table().Member, v) {
			all = append(all, New(replicapb.Flaw_KIND_INCOMPLETE,
				"volume %s was added, and is not copied completely yet", v.Name))
		}
	}
	return all
}

// OfBlocks names the first bad block of each volume. A Secondary that is no worse than its Primary has none: the
// block reads as an error, whichever of them has the role.
func OfBlocks(c *replicapb.Config, mender *mending.Mender, badAtPrimary []*replicapb.Range) (all []*replicapb.Flaw) {
	if mender.Bad.Len() == 0 {
		return nil
	}
	for _, v := range c.GetVolumes() {
		count, first := 0, int64(logformat.MaxOffset)
		for p := range mender.Bad.All() {
			if p.Volume == v.Number && !includes(badAtPrimary, p) {
				count++
				first = min(first, p.Offset)
			}
		}
		if count > 0 {
			all = append(all, New(replicapb.Flaw_KIND_BAD_BLOCKS, "volume %s has bad blocks that no other site could "+
				"supply (%d, from byte %d on); to repair one, overwrite all 4 KiB of it at the Primary",
				v.Name, count, first))
		}
	}
	return all
}

func includes(ranges []*replicapb.Range, p badblocks.Address) bool {
	return slices.ContainsFunc(ranges, func(x *replicapb.Range) bool {
		return x.GetVolume() == p.Volume && x.GetOffset() <= p.Offset && p.Offset-x.GetOffset() < x.GetLength()
	})
}
