package manager

import (
	"context"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The snapshots that backups keep give way to commands on their volume.

// drainPatience is how long a volume may take to empty the log of its last snapshot.
const drainPatience = 15 * time.Second

// endKept deletes those snapshots, unless an edit would be refused even then. That edit must change only the records.
// A dry run ends here, and tells of both.
func (g *group) endKept(ctx context.Context, v *recordpb.Volume, force bool, f volumeEdit) error {
	kept := layout.GivingWay(g.Config(), v)
	if len(kept) == 0 {
		return nil
	}
	if uses := g.OpenUses(ctx, kept); len(uses) > 0 && !force {
		return refused("%s; wait until the backup has ended", strings.Join(uses, "; "))
	}
	draft, err := g.Draft(func(next *recordpb.Group) error {
		if layout.ByID(next, v.Id) != nil {
			layout.GiveWay(next, v.Id)
		}
		_, err := f.apply(next, v)
		return err
	})
	if err != nil {
		return err
	}
	if r := rehearsal.Of(ctx); r != nil {
		return r.End(draft)
	}
	q := &v1.DeleteSnapshotsRequest{Group: g.Config().Name, Snapshots: records.VolumeNames(kept), Force: force}
	if _, err := g.m.snapshots.Delete(ctx, q); err != nil {
		return err
	}
	g.m.Within(ctx, drainPatience, func() bool { return !g.drainsLog(v.Id) })
	g.snapshots.Hold()() // the tidying that has ended the log also deletes it, and the cache
	return nil
}

// endKeptToDelete spares the snapshots of a volume that is in use, since that stays.
func (g *group) endKeptToDelete(ctx context.Context, v *recordpb.Volume, force bool, f volumeEdit) error {
	if force || len(layout.GivingWay(g.Config(), v)) == 0 {
		return g.endKept(ctx, v, force, f)
	}
	if uses := g.OpenUses(ctx, []*recordpb.Volume{v}); len(uses) > 0 {
		return refused("%s; unmount and detach first", strings.Join(uses, "; "))
	}
	return g.endKept(ctx, v, force, f)
}

// endKeptToShrink does nothing for a size that is rounded up to the present one.
func (g *group) endKeptToShrink(ctx context.Context, v *recordpb.Volume, q *v1.ResizeVolumeRequest) error {
	if q.Size >= v.Length || len(layout.GivingWay(g.Config(), v)) == 0 {
		return nil
	}
	planned, err := g.resized(layout.AfterGivingWay(g.Config(), v), v, q)
	if err != nil || planned.Length >= v.Length {
		return err
	}
	return g.endKept(ctx, v, false, func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
		return g.resized(next, v, q)
	})
}

// dropKept takes those snapshots of a volume out of the records, within an edit.
func (g *group) dropKept(ctx context.Context, next *recordpb.Group, v *recordpb.Volume) error {
	for _, s := range layout.SnapshotsOf(next, v) {
		if !layout.GivesWay(next, s) {
			continue
		}
		if err := g.Evict(ctx, s.Id, false); err != nil {
			return err
		}
		if err := snapshotting.DeleteSnapshot(next, s); err != nil {
			return err
		}
	}
	return nil
}
