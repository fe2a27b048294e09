// Package torn says which volumes are marked as torn, and passes the mark on.
package torn

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A torn volume may be a mix of older and newer blocks. The mark goes where that content goes: into snapshots, back
// with a restore, and out of the replica. Only other content or a person ends it.

// Marked says whether a volume has the mark. The log knows that best, as long as it has the volume.
func Marked(v *recordpb.Volume, live *replicapb.State) bool {
	logged := layout.Configured(live.GetConfig(), v.Binding.GetNumber())
	if logged == nil {
		return v.Torn
	}
	// Only the replica knows that a block is lost. Below it and after it, the block reads as older data.
	return logged.Torn || logged.Lacking > 0 || FirstBad(live, logged, 0) != nil
}

// HalfWritten says whether a replica is in the middle of copying to a volume. settled: it waits at a message.
func HalfWritten(c *recordpb.Group, v *recordpb.Volume, live *replicapb.State, settled bool) bool {
	if live.GetRole() == 0 { // the log can't tell
		return slices.ContainsFunc(layout.SnapshotsOf(c, v), layout.Fallback)
	}
	number := v.Binding.GetNumber()
	now := slices.Contains(live.Incomplete, number) || slices.Contains(live.Mixed, number)
	switch {
	case settled:
		return now
	case !live.Usable || layout.Configured(live.Config, number).GetRestoring():
		return true
	case live.Role == replicapb.Role_ROLE_PRIMARY: // it applies its whole log for a snapshot
		return false
	}
	return now || slices.Contains(live.MixedAhead, number)
}

// Differed says whether a Secondary's volumes were not those of its Primary when they were last verified.
func Differed(c *recordpb.Group, v *recordpb.Volume, live *replicapb.State) bool {
	config := layout.LogOf(c, v).GetReplica().GetConfig()
	return live.GetRole() == replicapb.Role_ROLE_SECONDARY && layout.MemberNamed(config, c.Site.GetName()).GetDiffers()
}

// Now says whether a snapshot that is taken of a volume now is torn.
func Now(c *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse, settled bool) bool {
	if v.Binding == nil {
		return v.Torn || v.Incomplete
	}
	live := state.Volume(v.Binding.Log).GetReplica()
	logged := layout.Configured(live.GetConfig(), v.Binding.Number)
	if !settled && logged.GetRestoring() && logged.Restorer == c.Site.GetName() && !layout.Rewriting(v) {
		// The restore has just ended, and the log is about to get its outcome from the records.
		return layout.Configured(layout.LogOf(c, v).Replica.Config, v.Binding.Number).GetTorn()
	}
	return Marked(v, live) || Differed(c, v, live) || HalfWritten(c, v, live, settled)
}

// EndRestore gives a volume the mark of the snapshot that it has been restored from, if it has.
func EndRestore(next *recordpb.Group, v *recordpb.Volume) {
	for _, s := range layout.SnapshotsOf(next, v) {
		switch {
		case !layout.Restoring(next, s):
		case v.Binding == nil:
			v.Torn = s.Torn
			v.Incomplete = v.Incomplete && s.Length < v.Length
		case s.Torn:
			Mark(next, v)
		}
	}
}

// Record copies the log's marks into the records, which outlive it.
func Record(next *recordpb.Group, log *recordpb.Volume, live *replicapb.State) {
	for _, v := range layout.Bound(next, log) {
		v.Torn = Marked(v, live)
	}
}

// MarkLeftHalfWritten marks the volumes that a new configuration drops in the middle of a restore or a
// resynchronisation. The rest of that never comes.
func MarkLeftHalfWritten(next *recordpb.Group, log *recordpb.Volume, want *replicapb.Config, mixed []uint32) {
	for _, was := range log.Replica.Config.GetVolumes() {
		v := layout.BoundAs(next, log, was.Number)
		if v == nil || layout.Configured(want, was.Number) != nil {
			continue
		}
		if was.Restoring || slices.Contains(mixed, was.Number) {
			v.Torn = true
		}
	}
}

// OutsideReplicas returns the named volumes if all are torn and in no replica, and else nil.
func OutsideReplicas(c *recordpb.Group, names []string) (list []*recordpb.Volume) {
	for _, name := range names {
		v := layout.Find(c, name)
		if !v.GetTorn() || v.Binding != nil {
			return nil
		}
		list = append(list, v)
	}
	return list
}

// Accept clears a volume's marks, because a person says so.
func Accept(_ *recordpb.Group, v *recordpb.Volume) error {
	v.Torn = false
	v.Incomplete = false
	return nil
}

// Advice is for a torn volume that is in no replica.
func Advice(c *recordpb.Group, v *recordpb.Volume) string {
	remedy := "restore it from a snapshot that is ready"
	switch {
	case v.Snapshot.GetKind() == layout.SpaceOptimised:
		remedy = "delete it"
	case v.Snapshot != nil:
		return fmt.Sprintf("snapshot %s is torn, so it may be a mix of older and newer blocks: delete it, or run "+
			"holdfast snapshot dissociate %s/%[1]s and check its data", v.Name, c.Name)
	}
	return fmt.Sprintf("volume %s is torn, so it may be a mix of older and newer blocks: %s, or check its data and "+
		"run holdfast replica accept %s/%[1]s %[1]s", v.Name, remedy, c.Name)
}

// FirstBad returns the first bad blocks of a volume that end beyond an offset, or nil.
func FirstBad(live *replicapb.State, v *replicapb.Volume, beyond int64) *replicapb.Range {
	for _, x := range live.GetBad() {
		if x.Volume == v.GetNumber() && x.Offset+x.Length > beyond {
			return x
		}
	}
	return nil
}

// Mark a volume whose restore through its replica's log is given up, or has brought a torn snapshot. The next
// configuration tells all sites.
func Mark(next *recordpb.Group, v *recordpb.Volume) {
	if !layout.Rewriting(v) {
		return
	}
	x := layout.Configured(layout.LogOf(next, v).GetReplica().GetConfig(), v.Binding.GetNumber())
	if x != nil {
		x.Torn = true
	}
}
