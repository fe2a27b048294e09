package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// keepSnapshots starts the work on a group's snapshots. Caches grow in a fiber of their own, as snapshots break if
// that waits for a command.
func (g *group) keepSnapshots() {
	news := func() [3]uint64 { return [3]uint64{g.snapshots.wakeups, g.Config().Generation, g.alignedWith} }
	involved := func(v *recordpb.Volume) bool { return roleOf(v) != "" }
	run := func(every time.Duration, waits string, work func(context.Context) error) {
		keep(g.life, g.m, every, news, func() error {
			if c := g.Config(); len(c.Schedules) == 0 && !slices.ContainsFunc(c.Volumes, involved) {
				return nil
			}
			err := work(g.life)
			if g.life.Err() == nil {
				return g.m.warnOnce(err, waits, "group", g.Config().Name)
			}
			return nil
		})
	}
	g.m.Go(func() { run(lookEvery, "a cache of snapshots can't change its size yet", g.tendCaches) })
	g.m.Go(func() { run(shortestSchedule, "old snapshots can't be deleted yet", g.tendSchedules) })
	run(lookEvery, "work on snapshots waits", func(ctx context.Context) error {
		defer g.m.Lock(&g.snapshots.busy)()
		return g.tidySnapshots(ctx)
	})
}

// tidySnapshots records what iod has finished, and removes what nothing needs any more. The caller has
// g.snapshots.busy.
func (g *group) tidySnapshots(ctx context.Context) error {
	for {
		state, err := g.m.iod.state(ctx)
		if err != nil {
			return err
		}
		before := g.Config()
		var faults []error
		for _, v := range before.Volumes {
			if action, f := g.nextCleanup(v, state); f != nil {
				faults = append(faults, g.upkeep(ctx, action, editEach([]*recordpb.Volume{v}, f)))
			}
		}
		for _, v := range layout.Snapshots(before) {
			why := volumeByID(g.Config(), v.Id).GetSnapshot().GetBroken()
			if why != "" && v.Snapshot.Broken == "" {
				g.m.announce("snapshot.broken", "snapshot %s/%s is broken: %s", before.Name, v.Name, why)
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
func (g *group) nextCleanup(
	was *recordpb.Volume, state *iodpb.StateResponse,
) (action string, _ func(*recordpb.Group, *recordpb.Volume) error) {
	c := g.Config()
	v := volumeByID(c, was.Id)
	if v == nil || roleOf(v) == "" && v.Tracking == nil {
		return "", nil
	}
	live := volumeState(state, v.Id).GetSnapshots()
	children := layout.SnapshotsOf(c, v)
	fill := v.Tracking.GetFill()
	own := v.Log || v.Cache.GetAutomatic()
	switch {
	case v.Snapshot.GetPhase() == layout.BreakingOff:
		return "mirror " + v.Name + " was not broken off in time", g.rejoin
	case v.Snapshot.GetPhase() == layout.Deleted && len(children) == 0:
		return "nothing needs " + v.Name + " any more", dropSnapshot
	case fill != nil && live.GetFill().GetId() == fill.Id && live.Fill.Done:
		return "the " + fillKind(v) + " of " + v.Name + " is complete", g.endFill
	case layout.Rewriting(v) && g.roleAt(v, state) == roleSecondary: // it must not go on after a later failback
		return "the restore of " + v.Name + " is given up: another site is the Primary", abortRestore
	case v.Snapshot.GetBroken() == "" && g.brokenBy(v, state) != "":
		return "snapshot " + v.Name + " is broken", func(_ *recordpb.Group, v *recordpb.Volume) error {
			v.Snapshot.Broken = g.brokenBy(v, state)
			return nil
		}
	case v.Snapshot != nil && !v.Torn && g.judgeSnapshot(v, state).State == snapshot.Torn:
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
			dropVolume(next, v)
			return g.staleTables // a former table may still name it
		}
	case own && weakerThan(c, v) != nil:
		return v.Name + " needs another mirror", g.strengthen
	}
	return "", nil
}

// abortRestore leaves a volume half restored.
func abortRestore(next *recordpb.Group, v *recordpb.Volume) error {
	markTorn(next, v)
	v.Tracking.Fill = nil
	if v.Binding == nil { // a replica needs its volumes served, and has the mark in its log
		v.Torn = true
		v.Stopped = checkUsable(next, v) == nil // nobody may use the mix unawares
	}
	return nil
}

func (g *group) endFill(next *recordpb.Group, v *recordpb.Volume) error {
	endRestore(next, v)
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
func (g *group) rejoin(next *recordpb.Group, v *recordpb.Volume) error {
	for _, p := range layout.Borrowed(next, v) {
		returnPlex(p)
		if g.unopenedDiskOf(next, p) != "" {
			detachPlex(p, plexStale, g.whyMissing(g.unopenedDiskOf(next, p)))
		}
	}
	dropVolume(next, v)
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
func (g *group) strengthen(next *recordpb.Group, serving *recordpb.Volume) error {
	if v := weakerThan(next, serving); v != nil {
		if stronger, err := layout.Strengthen(g.allocatable(next, serving), serving, v); err == nil {
			overwrite(serving, stronger)
		}
	}
	return nil
}

// reclaimSnapshots gives back the space of snapshots, logs and caches that have gone since an earlier configuration.
func (g *group) reclaimSnapshots(ctx context.Context, before *recordpb.Group) {
	for _, v := range before.Volumes {
		switch {
		case roleOf(v) == "" || volumeByID(g.Config(), v.Id) != nil:
		case v.Snapshot.GetKind() == layout.BrokenOff:
			g.reclaimFreed(ctx, layout.SourceOf(before, v))
		case len(v.Plexes) > 0:
			g.reclaimFreed(ctx, v)
		}
	}
}
