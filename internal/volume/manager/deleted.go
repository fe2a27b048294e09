package manager

import (
	"bytes"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A deleted volume stays in the records for a while, although its space is free: V22. Three things touch free space.
// Zeroing and new tables first give up what lies there, and discards go around it.

const (
	keepDeleted = 24 * time.Hour
	// maxDeleted bounds what each change of the group has to write.
	maxDeleted = 100
)

// keepForUndelete notes a volume that an edit deletes, if its own disks have all of it.
func (g *group) keepForUndelete(next *recordpb.Group, v *recordpb.Volume, why records.Cause) {
	if records.RoleOf(v) != "" || v.Tracking != nil || v.Incomplete || !records.Startable(v) || g.onFullDisk(v) {
		return
	}
	v.Users = nil
	v.Listeners = nil // another volume may get their addresses
	v.Vacates = nil
	d := &recordpb.DeletedVolume{Volume: v, Cause: g.m.causeRecord(why), Import: next.Import}
	next.Deleted = append(next.Deleted, d)
}

// deletedByID returns nil if the list lacks that volume.
func deletedByID(list []*recordpb.DeletedVolume, id []byte) *recordpb.DeletedVolume {
	for _, d := range list {
		if bytes.Equal(d.Volume.Id, id) {
			return d
		}
	}
	return nil
}

// stillDeleted are the deleted volumes that a change may record. Its copy of the records can be older than a giveUp.
func (g *group) stillDeleted(next *recordpb.Group) []*recordpb.DeletedVolume {
	now := g.Config()
	return slices.DeleteFunc(layout.Intact(next, next.Deleted), func(d *recordpb.DeletedVolume) bool {
		givenUp := deletedByID(now.Deleted, d.Volume.Id) == nil && layout.ByID(now, d.Volume.Id) == nil
		return givenUp || g.onCutDisk(d.Volume)
	})
}

// onDisk reports whether a volume uses a disk of some kind.
func (g *group) onDisk(v *recordpb.Volume, kind func(*recordpb.Disk) bool) bool {
	return slices.ContainsFunc(g.Config().Disks, func(d *recordpb.Disk) bool {
		return kind(d) && layout.UsesDisk(v, d.Id)
	})
}

func (g *group) onFullDisk(v *recordpb.Volume) bool { return g.onDisk(v, g.full) }
func (g *group) onCutDisk(v *recordpb.Volume) bool  { return g.onDisk(v, g.m.cuts.has) }

// giveUp some deleted volumes in a change of its own. The caller has g.change.
func (g *group) giveUp(ctx context.Context, why records.Cause, list []*recordpb.DeletedVolume) error {
	if len(list) == 0 {
		return nil
	}
	next := proto.CloneOf(g.Config())
	next.Deleted = records.DeletedWhere(next, func(d *recordpb.DeletedVolume) bool {
		return deletedByID(list, d.Volume.Id) == nil
	})
	return g.commit(ctx, next, why)
}

// expire gives up deleted volumes by the manager's own decision, and then discards their space in the background. It
// leaves out the places that the caller, who has g.change, is about to use.
func (g *group) expire(
	ctx context.Context, why string, list []*recordpb.DeletedVolume, taken []*recordpb.Subdisk,
) error {
	if len(list) == 0 {
		return nil
	}
	var names []string
	var places []*recordpb.Subdisk
	for _, d := range list {
		names = append(names, d.Volume.Name)
		places = append(places, layout.Used(d.Volume)...)
	}
	if err := g.giveUp(ctx, records.ByVold("purge of deleted "+records.ShortList(names)+": "+why),
		list); err != nil {
		return err
	}
	g.m.Go(func() { g.reclaimOrWarn(records.ShortList(names), layout.Except(places, taken)) })
	return nil
}

const spaceNeeded = "the space is needed"

// makeWay for writes to some free places. The caller has g.change.
func (g *group) makeWay(ctx context.Context, places []*recordpb.Subdisk) error {
	there := func(d *recordpb.DeletedVolume) bool { return layout.Touches(d.Volume, places) }
	return g.expire(ctx, spaceNeeded, records.DeletedWhere(g.Config(), there), places)
}

// tendDeleted ends the deleted volumes that are too old or too many, and those on a thin disk that is full.
func (g *group) tendDeleted(ctx context.Context) error {
	old := func(d *recordpb.DeletedVolume) bool {
		all := g.Config().Deleted
		return !g.m.Date().Before(keptUntil(d)) || slices.Index(all, d) < len(all)-maxDeleted
	}
	full := func(d *recordpb.DeletedVolume) bool { return g.onFullDisk(d.Volume) }
	if all := g.Config().Deleted; !slices.ContainsFunc(all, old) && !slices.ContainsFunc(all, full) {
		return nil
	}
	defer g.m.Lock(&g.change)()
	if err := g.expire(ctx, "the time is up", records.DeletedWhere(g.Config(), old), nil); err != nil {
		return err
	}
	return g.expire(ctx, "a disk is full", records.DeletedWhere(g.Config(), full), nil)
}

func keptUntil(d *recordpb.DeletedVolume) time.Time {
	return d.Cause.GetTime().AsTime().Add(keepDeleted)
}
