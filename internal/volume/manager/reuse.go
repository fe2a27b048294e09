package manager

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// renewReusedDisks gives a new identity to each disk that is about to join a group after another group has had it. The
// other group's records may still name the disk, and iod, the disk's server and every import know a disk by its
// identity alone. Only a disk's own node can do this. It replaces the elements of disks.
func (m *Manager) renewReusedDisks(ctx context.Context, group ondisk.ID, disks []*recordpb.Disk) error {
	if rehearsal.Active(ctx) {
		return nil
	}
	scan := m.set.Scan(ctx)
	for i, r := range disks {
		d := scan.Disk(ondisk.IDOf(r.Id))
		if d == nil || session.Remote(d.Path) || d.CheckNotReused(group) == nil {
			continue
		}
		renewed, err := m.prepare(ctx, d.Path, true, 0, r.PublicOffset)
		if err != nil {
			return err
		}
		disks[i] = m.cluster.diskRecord(renewed, r.Name)
	}
	return nil
}
