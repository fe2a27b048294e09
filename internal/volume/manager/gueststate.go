package manager

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A guest's UEFI variables and TPM are on a volume with the name of its disk and this suffix (nvram.Suffix). An
// encrypted disk is useless without them, so snapshots and replicas of the disk include that volume. Unlike a tag, the
// name holds at other sites and for clones too.
const guestStateSuffix = ".nvram"

// guestStateOf a disk; nil: it has none.
func guestStateOf(c *recordpb.Group, disk *recordpb.Volume) *recordpb.Volume {
	v := layout.Find(c, disk.Name+guestStateSuffix)
	if v == nil || v.Snapshot != nil && layout.SourceOf(c, v) == disk { // a snapshot that somebody has labelled so
		return nil
	}
	return v
}

// withGuestStates appends the state volumes that a list of volumes lacks.
func withGuestStates(c *recordpb.Group, volumes []*recordpb.Volume) []*recordpb.Volume {
	all := slices.Clone(volumes)
	for _, disk := range volumes {
		if v := guestStateOf(c, disk); v != nil && !slices.Contains(volumeNames(all), v.Name) {
			all = append(all, v)
		}
	}
	return all
}

// guestStatesLeftOut are the risks of restoring disks without their state volumes.
func guestStatesLeftOut(c *recordpb.Group, restored []*recordpb.Volume) (risks []string) {
	for _, v := range withGuestStates(c, restored)[len(restored):] {
		risks = append(risks, fmt.Sprintf("the guest's UEFI variables and TPM in %s would stay as they are, unless "+
			"you name that volume's snapshot too", v.Name))
	}
	return risks
}
