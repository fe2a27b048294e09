// Package gueststate pairs a guest's disk with the volume that has its firmware's state, and their snapshots too.
package gueststate

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A guest's UEFI variables and TPM are on a volume with the name of its disk and this suffix (nvram.Suffix). An
// encrypted disk is useless without them, so snapshots and replicas of the disk include that volume. Unlike a tag, the
// name holds at other sites and for clones too.
const Suffix = ".nvram"

// Of a disk, which may be a snapshot; nil: it has none.
func Of(c *recordpb.Group, disk *recordpb.Volume) *recordpb.Volume {
	v := layout.Find(c, disk.Name+Suffix)
	isOnlyLabelledSo := v != nil && bytes.Equal(v.Snapshot.GetSource(), disk.Id)
	if v == nil || isOnlyLabelledSo {
		return SiblingOf(c, disk)
	}
	return v
}

// SiblingOf a disk's snapshot is the snapshot of its state volume of the same moment; nil: there is none.
func SiblingOf(c *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	if v.Snapshot == nil {
		return nil
	}
	disk := layout.SourceOf(c, v)
	state := Of(c, disk)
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

// NamesakeSiblingOf is the sibling that a command may delete or overwrite unasked. One that has a name of its own is
// somebody's to keep.
func NamesakeSiblingOf(c *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	if s := SiblingOf(c, v); s != nil && areNamesakes(c, v, s) {
		return s
	}
	return nil
}

// areNamesakes says whether the snapshot of a state has the name that it gets when it is taken with that of its disk.
func areNamesakes(c *recordpb.Group, disk, state *recordpb.Volume) bool {
	// This holds also when their sources have new names.
	if strings.Replace(state.Name, Suffix+".", ".", 1) == disk.Name {
		return true
	}
	label := strings.TrimPrefix(disk.Name, layout.SourceOf(c, disk).Name)
	return state.Name == disk.Name+Suffix || state.Name == layout.SourceOf(c, state).Name+label
}

// takenWith are the snapshots of a source that have the moment of another snapshot.
func takenWith(c *recordpb.Group, source, other *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(layout.SnapshotsOf(c, source), func(s *recordpb.Volume) bool {
		return !sameMoment(s, other)
	})
}

func sameMoment(a, b *recordpb.Volume) bool { return a.Snapshot.Generation == b.Snapshot.Generation }

// A Pairing is [Of], [SiblingOf] or [NamesakeSiblingOf].
type Pairing func(c *recordpb.Group, disk *recordpb.Volume) *recordpb.Volume

// DiskOf is the reverse of a pairing; nil: the volume is no disk's state.
func diskOf(c *recordpb.Group, state *recordpb.Volume, stateOf Pairing) *recordpb.Volume {
	if !mayBeGuestState(c, state) { // spares the search for all other volumes
		return nil
	}
	for _, disk := range c.Volumes {
		if !records.IsDeleted(disk) && stateOf(c, disk).GetName() == state.Name {
			return disk
		}
	}
	return nil
}

func mayBeGuestState(c *recordpb.Group, v *recordpb.Volume) bool {
	return strings.HasSuffix(v.Name, Suffix) || v.Snapshot != nil && mayBeGuestState(c, layout.SourceOf(c, v))
}

// With appends the states that a list of disks lacks.
func With(c *recordpb.Group, disks []*recordpb.Volume, stateOf Pairing) []*recordpb.Volume {
	all := slices.Clone(disks)
	for _, disk := range disks {
		if v := stateOf(c, disk); v != nil && !records.IsDeleted(v) &&
			!slices.Contains(records.VolumeNames(all), v.Name) {
			all = append(all, v)
		}
	}
	return all
}

// CheckPairsWhole refuses to refresh only one of the snapshots of a disk and its state: neither could be restored then.
func CheckPairsWhole(c *recordpb.Group, list []*recordpb.Volume) error {
	isLeftOut := func(v *recordpb.Volume) bool {
		return v != nil && !records.IsDeleted(v) && !slices.Contains(records.VolumeNames(list), v.Name)
	}
	const split = "snapshot %s has the UEFI variables and TPM of %s: name both, or take a new snapshot"
	for _, v := range list {
		if disk := diskOf(c, v, SiblingOf); isLeftOut(disk) {
			return calls.Refused.Errorf(split, v.Name, disk.Name)
		}
		if state := SiblingOf(c, v); isLeftOut(state) {
			return calls.Refused.Errorf(split, state.Name, v.Name)
		}
	}
	return nil
}

// RestoreRisks are those of a restore after which a disk and its state would be of different moments.
func RestoreRisks(c *recordpb.Group, snapshots []*recordpb.Volume) (risks []string) {
	restoredFrom := map[string]*recordpb.Volume{}
	for _, v := range snapshots {
		restoredFrom[layout.SourceOf(c, v).Name] = v
	}
	for _, v := range snapshots {
		source := layout.SourceOf(c, v)
		if disk := diskOf(c, source, Of); disk != nil && restoredFrom[disk.Name] == nil {
			risks = append(risks, fmt.Sprintf("the guest's disk %s would stay as it is, and may not fit older UEFI "+
				"variables and an older TPM%s", disk.Name, nameToo(diskOf(c, v, SiblingOf))))
		}
		state := Of(c, source)
		switch other := restoredFrom[state.GetName()]; {
		case state == nil:
		case other == nil:
			risks = append(risks, fmt.Sprintf("the guest's UEFI variables and TPM in %s would stay as they are%s",
				state.Name, nameToo(SiblingOf(c, v))))
		case !sameMoment(v, other):
			risks = append(risks, fmt.Sprintf("%s and %s are of different moments, so the guest's disk may not fit "+
				"its UEFI variables and TPM", v.Name, other.Name))
		}
	}
	return risks
}

// nameToo ends a risk with the snapshot that would avoid it.
func nameToo(sibling *recordpb.Volume) string {
	if sibling == nil || records.IsDeleted(sibling) {
		return ": that volume has no snapshot of the same moment"
	}
	return ", unless you name " + sibling.Name + " too"
}
