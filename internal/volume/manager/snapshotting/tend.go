package snapshotting

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/turns"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// Run does the background work until the group ends: it resizes caches, follows schedules and finishes copies. Caches
// grow in a fiber of their own, as snapshots break if that waits for a command.
func (g *Group) Run() {
	news := func() [3]uint64 { return [3]uint64{g.wakeups, g.Config().Generation, g.Tables.AlignedWith()} }
	involved := func(v *recordpb.Volume) bool { return records.RoleOf(v) != "" }
	run := func(every time.Duration, waits string, work func(context.Context) error) {
		calls.Keep(g.Life, g.m.Scheduler, every, news, func() error {
			if c := g.Config(); len(c.Schedules) == 0 && !slices.ContainsFunc(c.Volumes, involved) {
				return nil
			}
			err := work(g.Life)
			if g.Life.Err() == nil {
				return g.m.WarnOnce(err, waits, "group", g.Config().Name)
			}
			return nil
		})
	}
	g.m.Go(func() { run(calls.LookEvery, "a cache of snapshots can't change its size yet", g.tendCaches) })
	g.m.Go(func() { run(turns.Shortest, "old snapshots can't be deleted yet", g.tendSchedules) })
	run(calls.LookEvery, "work on snapshots waits", func(ctx context.Context) error {
		defer g.m.Lock(&g.busy)()
		return g.Tidy(ctx)
	})
}

// Tidy records what iod has finished, and removes what nothing needs any more. The caller has
// g.busy.
func (g *Group) Tidy(ctx context.Context) error {
	for {
		state, err := g.m.Iod.State(ctx)
		if err != nil {
			return err
		}
		before := g.Config()
		var faults []error
		for _, v := range before.Volumes {
			if action, f := g.nextCleanup(v, state); f != nil {
				faults = append(faults, g.Upkeep(ctx, action, records.EditEach([]*recordpb.Volume{v}, f)))
			}
		}
		for _, v := range layout.Snapshots(before) {
			why := layout.ByID(g.Config(), v.Id).GetSnapshot().GetBroken()
			if why != "" && v.Snapshot.Broken == "" {
				g.m.Announce("snapshot.broken", "snapshot %s/%s is broken: %s", before.Name, v.Name, why)
			}
		}
		changed := g.Config().Generation != before.Generation
		if changed {
			g.reclaimSnapshots(ctx, before)
		}
		if err := errors.Join(faults...); err != nil || !changed {
			return err
		}
	}
}

// nextCleanup returns the next thing to do for a volume, or nil. Each is a change of its own, so that a volume with a
// bad disk holds up no other.
func (g *Group) nextCleanup(
	was *recordpb.Volume, state *iodpb.StateResponse,
) (action string, _ func(*recordpb.Group, *recordpb.Volume) error) {
	c := g.Config()
	v := layout.ByID(c, was.Id)
	if v == nil || records.RoleOf(v) == "" && v.Tracking == nil {
		return "", nil
	}
	live := state.Volume(v.Id).GetSnapshots()
	children := layout.SnapshotsOf(c, v)
	fill := v.Tracking.GetFill()
	own := v.Log || v.Cache.GetAutomatic()
	switch {
	case v.Snapshot.GetPhase() == layout.BreakingOff:
		return "mirror " + v.Name + " was not broken off in time", g.rejoin
	case v.Snapshot.GetPhase() == layout.Deleted && len(children) == 0:
		return "nothing needs " + v.Name + " any more", dropSnapshot
	case fill != nil && live.GetFill().GetId() == fill.Id && live.Fill.Done:
		return "the " + records.FillKind(v) + " of " + v.Name + " is complete", g.endFill
	// It must not go on after a later failback.
	case layout.Rewriting(v) && g.roleAt(v, state) == replicapb.Role_ROLE_SECONDARY:
		return "the restore of " + v.Name + " is given up: another site is the Primary", abortRestore
	case v.Snapshot.GetBroken() == "" && g.BrokenBy(v, state) != "":
		return "snapshot " + v.Name + " is broken", func(_ *recordpb.Group, v *recordpb.Volume) error {
			v.Snapshot.Broken = g.BrokenBy(v, state)
			return nil
		}
	case v.Snapshot != nil && !v.Torn && g.JudgeSnapshot(v, state).State == snapshot.Torn:
		return "snapshot " + v.Name + " is torn", func(_ *recordpb.Group, v *recordpb.Volume) error {
			v.Torn = true
			return nil
		}
	case v.Tracking != nil && fill == nil && live.GetIdle() && len(layout.Moments(c, v)) == 0:
		return v.Name + " has no snapshots any more", func(_ *recordpb.Group, v *recordpb.Volume) error {
			v.Tracking = nil
			return nil
		}
	case len(v.Tracking.GetCache()) > 0 && !slices.ContainsFunc(children, layout.Saved):
		return v.Name + " needs no cache any more", func(_ *recordpb.Group, v *recordpb.Volume) error {
			v.Tracking.Cache = nil
			return nil
		}
	case own && len(layout.Served(c, v)) == 0:
		return "nothing needs " + v.Name + " any more", func(next *recordpb.Group, v *recordpb.Volume) error {
			records.DropVolume(next, v)
			return g.Tables.StaleTables() // a former table may still name it
		}
	case own && weakerThan(c, v) != nil:
		return v.Name + " needs another mirror", g.strengthen
	}
	return "", nil
}

// abortRestore leaves a volume half restored.
func abortRestore(next *recordpb.Group, v *recordpb.Volume) error {
	torn.Mark(next, v)
	v.Tracking.Fill = nil
	if v.Binding == nil { // a replica needs its volumes served, and has the mark in its log
		v.Torn = true
		v.Stopped = records.CheckUsable(next, v) == nil // nobody may use the mix unawares
	}
	return nil
}

func (g *Group) endFill(next *recordpb.Group, v *recordpb.Volume) error {
	torn.EndRestore(next, v)
	v.Tracking.Fill = nil
	if v.Snapshot.GetKind() == layout.FullSized {
		v.Snapshot.Broken = "" // it had all blocks before its moment broke
	}
	for _, s := range layout.SnapshotsOf(next, v) {
		if s.Snapshot.Phase == layout.Reattaching {
			return g.rejoin(next, s)
		}
	}
	return nil
}

// rejoin ends a broken-off mirror. Its plexes return to the source, now or when their disks do.
func (g *Group) rejoin(next *recordpb.Group, v *recordpb.Volume) error {
	for _, p := range layout.Borrowed(next, v) {
		records.ReturnPlex(p)
		if g.Disks.UnopenedDiskOf(next, p) != "" {
			records.DetachPlex(p, records.PlexStale, g.Disks.WhyMissing(g.Disks.UnopenedDiskOf(next, p)))
		}
	}
	records.DropVolume(next, v)
	return nil
}

// weakerThan returns a volume that would survive a failure which its log or cache would not, or nil.
func weakerThan(c *recordpb.Group, serving *recordpb.Volume) *recordpb.Volume {
	for _, v := range layout.Served(c, serving) {
		if v.Relayout == nil && layout.Weaker(c, serving, v) {
			return v
		}
	}
	return nil
}

// strengthen a log or a cache. If the group has no room for that, the conditions of its volume say so.
func (g *Group) strengthen(next *recordpb.Group, serving *recordpb.Volume) error {
	if v := weakerThan(next, serving); v != nil {
		if stronger, err := layout.Strengthen(g.Space.Allocatable(next, serving), serving, v); err == nil {
			records.Overwrite(serving, stronger)
		}
	}
	return nil
}

// reclaimSnapshots gives back the space of snapshots, logs and caches that have gone since an earlier configuration.
func (g *Group) reclaimSnapshots(ctx context.Context, before *recordpb.Group) {
	for _, v := range before.Volumes {
		switch {
		case records.RoleOf(v) == "" || layout.ByID(g.Config(), v.Id) != nil:
		case v.Snapshot.GetKind() == layout.BrokenOff:
			g.Space.ReclaimFreed(ctx, layout.SourceOf(before, v))
		case len(v.Plexes) > 0:
			g.Space.ReclaimFreed(ctx, v)
		}
	}
}
