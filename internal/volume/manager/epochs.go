package manager

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// admitNewDisks prepares a shared group for disks that are about to join it. It returns the group, which has been
// imported anew if the disks' former groups had higher epochs. The caller has m.admin.
func (g *group) admitNewDisks(ctx context.Context, disks []*recordpb.Disk, why records.Cause) (*group, error) {
	m := g.m
	if !g.Shared() {
		return g, nil
	}
	if err := m.cluster.shareOwnDisks(ctx, disks); err != nil || rehearsal.Active(ctx) {
		return g, err
	}
	scan, former := m.set.Scan(ctx), uint64(0)
	for _, r := range disks {
		if d := scan.Disk(ondisk.IDOf(r.Id)); d != nil && d.GroupID() != g.ID() {
			former = max(former, d.LastEpoch())
		}
	}
	if g.Config().Epoch > former {
		return g, nil
	}
	if err := g.raiseEpoch(former, why); err != nil {
		return nil, err
	}
	return m.group(g.ID().String())
}

// raiseEpoch raises the group's epoch above that of another group. The servers of the disks remember that one, and
// would keep this group's next master out. The group is imported again as by a new vold, while iod serves on. The
// caller has m.admin.
func (g *group) raiseEpoch(epoch uint64, why records.Cause) error {
	m := g.m
	defer m.Lock(&g.change)()
	if err := context.Cause(g.life); err != nil {
		return err
	}
	lock := &recordpb.Lock{Epoch: g.Config().Epoch}
	g.end(session.ErrClosed)
	g.Close()
	m.drop(g)
	delete(m.givenUp, g.ID())
	m.awaited = append(m.awaited, &session.SharedGroup{ID: g.ID(), Lock: lock, Config: g.Config()})
	scan := m.set.Scan(m.life)
	o := diskgroup.ImportOptions{Cause: m.causeRecord(why), Shared: true, After: lock, Above: epoch}
	again, err := m.set.Import(m.life, scan, g.ID().String(), o)
	if err == nil {
		m.add(again, scan).start()
	}
	return err
}
