package diskgroup

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// InTransit says whether a disk is on its way from the group to another one, or to the group.
func InTransit(g *recordpb.Group, disk ondisk.ID) bool {
	return member(g.GetTransfer().GetCargo(), disk)
}

// Split creates the target of a transfer from its cargo, as [Create] does. The disks may name the source or the target.
// The new group continues the source's numbers, which the disks' servers and the mirrors' maps remember.
func Split(
	t *recordpb.Transfer, h Host, found []*Found, cause *recordpb.Cause, newID func() ondisk.ID,
) (*Machine, []*IO, error) {
	g := proto.CloneOf(t.GetCargo())
	g.Id, g.Name, g.Generation = t.GetTarget(), t.GetTargetName(), g.GetGeneration()+1
	return (&Machine{split: true}).create(g, h, found, cause, newID)
}

// handsOff: the disk's header stays as it is, so that the disk never looks free on its way (G9).
func (m *Machine) handsOff(d *device) bool {
	if m.config == nil {
		return m.split && m.phase == undoing
	}
	g, _ := m.memberOf(d)
	destroyed := m.lock.GetState() == recordpb.LockState_LOCK_STATE_DESTROYED
	return (g == nil || destroyed) && InTransit(m.config.Group, d.header.Disk)
}

// inherits: the group that the disk names has given it up to this one.
func (m *Machine) inherits(f *Found) bool {
	t := m.config.GetTransfer()
	return t.GetReleased() && bytes.Equal(f.GetGroup(), t.GetSource()) && InTransit(m.config.Group, f.Disk)
}
