package manager

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A guest's UEFI variables and TPM are on a volume with the name of its disk and this suffix (nvram.Suffix). An
// encrypted disk is useless without them, so snapshots and replicas of the disk include that volume. Unlike a tag, the
// name holds at other sites and for clones too.
const guestStateSuffix = ".nvram"

// guestStateOf a disk, which may be a snapshot; nil: it has none.
func guestStateOf(c *recordpb.Group, disk *recordpb.Volume) *recordpb.Volume {
	v := layout.Find(c, disk.Name+guestStateSuffix)
	isOnlyLabelledSo := v != nil && bytes.Equal(v.Snapshot.GetSource(), disk.Id)
	if v == nil || isOnlyLabelledSo {
		return stateSiblingOf(c, disk)
	}
	return v
}

// stateSiblingOf a disk's snapshot is the snapshot of its state volume of the same moment; nil: there is none.
func stateSiblingOf(c *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	if v.Snapshot == nil {
		return nil
	}
	disk := layout.SourceOf(c, v)
	state := guestStateOf(c, disk)
	if state == nil {
		return nil
	}
	siblings := takenWith(c, state, v)
	if len(siblings) == 1 && len(takenWith(c, disk, v)) == 1 {
		return siblings[0]
	}
	// One refresh can give several pairs the same moment.
	for _, s := range siblings {
		if areNamesakes(c, v, s) {
			return s
		}
	}
	return nil
}

// namesakeSiblingOf is the sibling that a command may delete or overwrite unasked. One that has a name of its own is
// somebody's to keep.
func namesakeSiblingOf(c *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	if s := stateSiblingOf(c, v); s != nil && areNamesakes(c, v, s) {
		return s
	}
	return nil
}

// areNamesakes says whether the snapshot of a state has the name that it gets when it is taken with that of its disk.
func areNamesakes(c *recordpb.Group, disk, state *recordpb.Volume) bool {
	// This holds also when their sources have new names.
	if strings.Replace(state.Name, guestStateSuffix+".", ".", 1) == disk.Name {
		return true
	}
	label := strings.TrimPrefix(disk.Name, layout.SourceOf(c, disk).Name)
	return state.Name == disk.Name+guestStateSuffix || state.Name == layout.SourceOf(c, state).Name+label
}

// takenWith are the snapshots of a source that have the moment of another snapshot.
func takenWith(c *recordpb.Group, source, other *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(layout.SnapshotsOf(c, source), func(s *recordpb.Volume) bool {
		return !sameMoment(s, other)
	})
}

func sameMoment(a, b *recordpb.Volume) bool { return a.Snapshot.Generation == b.Snapshot.Generation }

// A pairing is [guestStateOf], [stateSiblingOf] or [namesakeSiblingOf].
type pairing func(c *recordpb.Group, disk *recordpb.Volume) *recordpb.Volume

// guestDiskOf is the reverse of a pairing; nil: the volume is no disk's state.
func guestDiskOf(c *recordpb.Group, state *recordpb.Volume, stateOf pairing) *recordpb.Volume {
	if !mayBeGuestState(c, state) { // spares the search for all other volumes
		return nil
	}
	for _, disk := range c.Volumes {
		if !isDeleted(disk) && stateOf(c, disk).GetName() == state.Name {
			return disk
		}
	}
	return nil
}

func mayBeGuestState(c *recordpb.Group, v *recordpb.Volume) bool {
	return strings.HasSuffix(v.Name, guestStateSuffix) || v.Snapshot != nil && mayBeGuestState(c, layout.SourceOf(c, v))
}

func isDeleted(v *recordpb.Volume) bool { return v.Snapshot.GetPhase() == layout.Deleted }

// withGuestStates appends the states that a list of disks lacks.
func withGuestStates(c *recordpb.Group, disks []*recordpb.Volume, stateOf pairing) []*recordpb.Volume {
	all := slices.Clone(disks)
	for _, disk := range disks {
		if v := stateOf(c, disk); v != nil && !isDeleted(v) && !slices.Contains(volumeNames(all), v.Name) {
			all = append(all, v)
		}
	}
	return all
}

// checkPairsWhole refuses to refresh only one of the snapshots of a disk and its state: neither could be restored then.
func checkPairsWhole(c *recordpb.Group, list []*recordpb.Volume) error {
	isLeftOut := func(v *recordpb.Volume) bool {
		return v != nil && !isDeleted(v) && !slices.Contains(volumeNames(list), v.Name)
	}
	const split = "snapshot %s has the UEFI variables and TPM of %s: name both, or take a new snapshot"
	for _, v := range list {
		if disk := guestDiskOf(c, v, stateSiblingOf); isLeftOut(disk) {
			return refused(split, v.Name, disk.Name)
		}
		if state := stateSiblingOf(c, v); isLeftOut(state) {
			return refused(split, state.Name, v.Name)
		}
	}
	return nil
}

// guestStateRisks are those of a restore after which a disk and its state would be of different moments.
func guestStateRisks(c *recordpb.Group, snapshots []*recordpb.Volume) (risks []string) {
	restoredFrom := map[string]*recordpb.Volume{}
	for _, v := range snapshots {
		restoredFrom[layout.SourceOf(c, v).Name] = v
	}
	for _, v := range snapshots {
		source := layout.SourceOf(c, v)
		if disk := guestDiskOf(c, source, guestStateOf); disk != nil && restoredFrom[disk.Name] == nil {
			risks = append(risks, fmt.Sprintf("the guest's disk %s would stay as it is, and may not fit older UEFI "+
				"variables and an older TPM%s", disk.Name, nameToo(guestDiskOf(c, v, stateSiblingOf))))
		}
		state := guestStateOf(c, source)
		switch other := restoredFrom[state.GetName()]; {
		case state == nil:
		case other == nil:
			risks = append(risks, fmt.Sprintf("the guest's UEFI variables and TPM in %s would stay as they are%s",
				state.Name, nameToo(stateSiblingOf(c, v))))
		case !sameMoment(v, other):
			risks = append(risks, fmt.Sprintf("%s and %s are of different moments, so the guest's disk may not fit "+
				"its UEFI variables and TPM", v.Name, other.Name))
		}
	}
	return risks
}

// nameToo ends a risk with the snapshot that would avoid it.
func nameToo(sibling *recordpb.Volume) string {
	if sibling == nil || isDeleted(sibling) {
		return ": that volume has no snapshot of the same moment"
	}
	return ", unless you name " + sibling.Name + " too"
}
