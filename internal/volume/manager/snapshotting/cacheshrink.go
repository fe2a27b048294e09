package snapshotting

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A cache shrinks in two changes. The first names a goal, and iod moves the blocks. The second frees the rest.

const (
	// sparseFor is how long a cache is mostly empty before it shrinks by itself.
	sparseFor = 3 * time.Second
	// shrinkTimeout is how long a command waits. The cache goes on without it.
	shrinkTimeout = 20 * time.Second
)

// roomPromised reports whether a restore or a resynchronisation counts on the room that a cache has.
func roomPromised(c *recordpb.Group, cache *recordpb.Volume) bool {
	return slices.ContainsFunc(layout.Served(c, cache), func(v *recordpb.Volume) bool {
		return v.Tracking.Fill != nil || slices.ContainsFunc(layout.SnapshotsOf(c, v), layout.Fallback)
	})
}

// staysSparse reports whether for a while a cache has used less than half of what made it grow last.
func (g *Group) staysSparse(cache *recordpb.Volume, live *iodpb.CacheState) bool {
	before := cache.Length - min(cache.Cache.Grown, max(CacheStep, cache.Length/3))
	sparse := cache.Cache.Grown > 0 && !live.Full && live.Used*100 < before*cacheHighWater/2
	since, known := g.sparse[string(cache.Id)]
	switch {
	case !sparse || roomPromised(g.Config(), cache):
		delete(g.sparse, string(cache.Id))
	case !known:
		g.sparse[string(cache.Id)] = g.m.Now()
		g.m.After(sparseFor, func() { g.Wake() })
	default:
		return g.m.Now()-since >= sparseFor
	}
	return false
}

func (g *Group) beginShrinking(ctx context.Context, v *recordpb.Volume, live *iodpb.CacheState) error {
	// A command may just have made room for what it does next. Other caches must not wait for its end.
	if !g.m.Within(ctx, 100*time.Millisecond, func() bool { return !g.busy.Held() }) {
		return nil
	}
	return g.Upkeep(ctx, "cache "+v.Name+" is mostly empty",
		records.EditEach([]*recordpb.Volume{v}, func(next *recordpb.Group, v *recordpb.Volume) error {
			if !roomPromised(next, v) { // one that is being moved shrinks later
				_ = setGoal(next, v, max(v.Length-v.Cache.Grown, 2*live.Used))
			}
			return nil
		}))
}

func setGoal(next *recordpb.Group, cache *recordpb.Volume, length int64) error {
	shorter, err := layout.Resize(next, cache.Name, max(length, layout.MinCache))
	if err == nil && shorter.Length < cache.Length {
		cache.Cache.Goal = shorter.Length
		cache.Cache.Stuck = false
	}
	return err
}

// tendShrinking ends it when iod has moved the blocks, and gives it up if the room is needed again.
func (g *Group) tendShrinking(ctx context.Context, was *recordpb.Volume, live *iodpb.VolumeState) error {
	goal := was.Cache.Goal
	one := []*recordpb.Volume{was}
	if live.Cache.Full || live.Cache.Used*100 >= goal*cacheHighWater || roomPromised(g.Config(), was) ||
		layout.Steady(g.Config(), was) != nil {
		return g.Upkeep(ctx, "cache "+was.Name+" keeps its size",
			records.EditEach(one, func(_ *recordpb.Group, v *recordpb.Volume) error {
				v.Cache.Goal = 0
				return nil
			}))
	}
	if !live.Cache.Fits || live.Table.Cache.GetGoal() != goal {
		return nil
	}
	shrink := func(next *recordpb.Group, v *recordpb.Volume) error {
		if v.Cache.Goal != goal {
			return nil
		}
		return g.ResizeCache(next, v, goal)
	}
	err := g.Upkeep(ctx, "cache "+was.Name+" has shrunk", records.EditEach(one, shrink))
	if err == nil {
		g.m.Go(func() { g.Space.ReclaimFreed(g.Life, was) })
	}
	return err
}

// ShrinkCache does holdfast volume resize for a cache that gets smaller. The caller must not hold the lock for changes.
// It loses nothing, so it needs no force.
func (g *Group) ShrinkCache(ctx context.Context, v *recordpb.Volume, length int64) error {
	state := g.m.groups.Observe(ctx, g)
	if why := g.unavailable(v, state); why != "" {
		return refused("%s", why)
	}
	used := state.Volume(v.Id).Cache.Used
	least := max(used*100/cacheHighWater+layout.Unit, layout.MinCache)
	if length < least {
		return refused("cache %s uses %s, and so needs %d MiB: choose that size, or delete snapshots first",
			v.Name, layout.Bytes(used), (least+layout.Unit-1)/layout.Unit)
	}
	var goal int64
	err := g.Edit(ctx, records.ByCaller(ctx, "volume resize "+v.Name), false,
		records.EditEach([]*recordpb.Volume{v}, func(next *recordpb.Group, v *recordpb.Volume) error {
			if roomPromised(next, v) {
				return refused("a restore or a resynchronisation needs the room of cache %s: wait for its end", v.Name)
			}
			err := setGoal(next, v, length)
			goal = v.Cache.Goal
			return err
		}))
	if err != nil || goal == 0 {
		return err
	}
	now := func() *recordpb.Volume { return layout.ByID(g.Config(), v.Id) }
	if !g.m.Within(ctx, shrinkTimeout, func() bool { return now().GetCache().GetGoal() == 0 }) {
		return stale("cache %s is still moving its blocks, and shrinks after that: see holdfast snapshot cache list",
			v.Name)
	}
	if now().GetLength() > goal {
		return refused("cache %s keeps its size, since snapshots need the room again", v.Name)
	}
	return nil
}
