package session

import (
	"context"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Split creates the target of a transfer. The caller has checked that the scan shows each disk of the cargo, that each
// names the source or the target, and that none holds a configuration of the target.
func (s *Set) Split(
	ctx context.Context, scan *Scan, t *recordpb.Transfer, shared bool, cause *recordpb.Cause,
) (*Group, error) {
	host, err := s.host(shared)
	if err != nil {
		return nil, err
	}
	id := ondisk.IDOf(t.GetTarget())
	own, err := s.ownRecord(ctx, id, shared)
	if err != nil {
		return nil, err
	}
	found := []*diskgroup.Found{&own.Found}
	for _, disk := range members(t.GetCargo()) {
		found = append(found, &scan.Disk(disk).Found)
	}
	if own.Slot() >= 0 { // the scan could not read this record, or another node was faster
		return nil, ErrStale
	}
	m, work, err := diskgroup.Split(t, host, found, cause, s.o.NewID)
	if err == nil {
		err = s.reserve(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	g := s.begun(id, shared, own.version, m, work)
	return g, g.established(ctx)
}

// LetGo of the disks that the group has given to another one. False: an import could still need them (G7).
func (g *Group) LetGo(ctx context.Context) bool {
	defer g.set.o.Lock(&g.one)()
	g.letGo(ctx, true)
	return !g.closed() && g.machine.Settled() &&
		!slices.ContainsFunc(members(g.Config().GetTransfer().GetCargo()), func(disk ondisk.ID) bool {
			return g.Standing(disk).Err != diskgroup.ErrAbsent
		})
}
