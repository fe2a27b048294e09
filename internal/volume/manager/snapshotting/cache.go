package snapshotting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// cacheHighWater is the percentage of a cache in use at which it grows, or is reported if it can't.
	cacheHighWater = 70
	// CacheStep is the least that a cache begins with and grows by, while the group has room.
	CacheStep = 32 << 20
)

func (s *Node) CreateCache(ctx context.Context, q *v1.CreateCacheRequest) (*v1.CreateCacheResponse, error) {
	return &v1.CreateCacheResponse{}, s.exclusively(ctx, q.Group, func(g *Group) error {
		why := records.ByCaller(ctx, "snapshot cache create "+q.Name)
		return g.Edit(ctx, why, false, func(next *recordpb.Group) error {
			v, err := g.addCache(next, layout.Spec{Name: q.Name, Length: q.Size, Rules: records.RulesOf(q.Rules)})
			if err != nil {
				return err
			}
			if err := g.checkCacheDisks(next, v); err != nil {
				return refused("%v: name other disks with --disk", err)
			}
			return setCacheLimit(v, q.Limit)
		})
	})
}

func (s *Node) SetCache(ctx context.Context, q *v1.SetCacheRequest) (*v1.SetCacheResponse, error) {
	return &v1.SetCacheResponse{}, s.exclusively(ctx, q.Group, func(g *Group) error {
		why := records.ByCaller(ctx, "snapshot cache set "+q.Name)
		return g.Edit(ctx, why, false, func(next *recordpb.Group) error {
			v, err := namedCache(next, q.Name)
			if err != nil {
				return err
			}
			return setCacheLimit(v, q.Limit)
		})
	})
}

func setCacheLimit(v *recordpb.Volume, limit int64) error {
	if limit != 0 && limit < v.Length || limit > layout.MaxCache {
		return invalid("the limit of cache %s must be between its size, %s, and %s; holdfast volume resize shrinks it",
			v.Name, layout.Bytes(v.Length), layout.Bytes(layout.MaxCache))
	}
	v.Cache.Limit = limit
	return nil
}

func namedCache(c *recordpb.Group, name string) (*recordpb.Volume, error) {
	if v := layout.Find(c, name); v.GetCache() != nil {
		return v, nil
	}
	return nil, notFound("group %s has no cache %q; holdfast snapshot cache list shows them", c.Name, name)
}

func (g *Group) addCache(next *recordpb.Group, spec layout.Spec) (*recordpb.Volume, error) {
	spec.NoChecksums = true // a cache has its own for each block
	v, err := layout.Create(g.Space.AvoidFull(g.Space.Allocatable(next, nil)), spec, g.m.FreshID)
	if err != nil { // a disk that was full may have space again
		v, err = layout.Create(g.Space.Allocatable(next, nil), spec, g.m.FreshID)
	}
	if err != nil {
		return nil, fmt.Errorf("cache %s: %w", spec.Name, err)
	}
	v.Cache = &recordpb.Cache{}
	next.Volumes = append(next.Volumes, v)
	return v, nil
}

// checkCacheDisks refuses a cache that one more fault would end: a snapshot there only looks like a way back.
func (g *Group) checkCacheDisks(c *recordpb.Group, cache *recordpb.Volume) error {
	bad := func(d *recordpb.Disk) bool { return d.Failing || g.Disks.Missing(d.Id) }
	good := func(p *recordpb.Plex) bool { return p.State == records.PlexActive && records.DiskOf(c, p, bad) == nil }
	for _, part := range layout.Parts(cache) {
		if !slices.ContainsFunc(part.Plexes, good) {
			return refused("cache %s has complete copies only on disks that are failing or missing", cache.Name)
		}
	}
	return nil
}

// chooseCache for a source: the one that it uses, the one that is named, one of the group's, or a new one.
func (g *Group) chooseCache(next *recordpb.Group, source *recordpb.Volume, name string) (err error) {
	cache := layout.ByID(next, source.Tracking.Cache)
	fit := func(v *recordpb.Volume) bool {
		return v.Cache != nil && g.checkCacheDisks(next, v) == nil && len(layout.Cached(next, v)) < layout.MaxCached
	}
	switch i := slices.IndexFunc(next.Volumes, fit); {
	case cache != nil && name != "" && name != cache.Name:
		return refused("the snapshots of %s are in cache %s, and all of them use one: leave --cache out, or "+
			"delete them first", source.Name, cache.Name)
	case cache != nil:
	case name != "":
		cache, err = namedCache(next, name)
	case i >= 0:
		cache = next.Volumes[i]
	default:
		length := min(max(source.Length/10, min(CacheStep, 2*source.Length)), layout.MaxCache)
		cache, err = g.addCache(next, layout.Like(next, source, layout.FreeName(next, next.Name, "cache"), length))
		if err != nil {
			return fmt.Errorf("%w; holdfast snapshot cache create makes a smaller one", err)
		}
		cache.Cache.Automatic = true
	}
	if err != nil {
		return err
	}
	source.Tracking.Cache = cache.Id
	err = g.checkCacheDisks(next, cache)
	if err == nil {
		return nil
	}
	held := cachedOf(next, source)
	if len(held) == 0 {
		return refused("%v: make a cache on other disks (holdfast snapshot cache create), and name it with --cache",
			err)
	}
	return refused("%v, and all snapshots of %s use one cache. Bring the disks back; while they can be read, a mirror "+
		"on another disk saves the cache. If they are lost, give these snapshots up, and new ones get another cache: "+
		"holdfast snapshot delete %s", err, source.Name, strings.Join(held, " "))
}

// cachedOf names the snapshots that tie a source to its cache, as commands take them.
func cachedOf(c *recordpb.Group, source *recordpb.Volume) (names []string) {
	for _, s := range layout.SnapshotsOf(c, source) {
		if !layout.Saved(s) {
			continue
		}
		names = append(names, cachedOf(c, s)...)
		if s.Snapshot.Phase != layout.Deleted {
			names = append(names, c.Name+"/"+s.Name)
		}
	}
	return names
}

// ResizeCache is a step of an edit.
func (g *Group) ResizeCache(next *recordpb.Group, cache *recordpb.Volume, length int64) error {
	grown, err := layout.Resize(g.Space.Allocatable(next, cache), cache.Name, length)
	if err == nil {
		grown.Cache.Grown = max(0, cache.Cache.Grown+grown.Length-cache.Length)
		grown.Cache.Goal = 0
		records.Overwrite(cache, grown)
	}
	return err
}

func nearlyFull(live *iodpb.CacheState) bool {
	return live.GetReady() && (live.Full || live.Used*100 >= live.Size*cacheHighWater)
}

// growCache by half, or by as much of that as its limit and the disks allow.
func (g *Group) growCache(next *recordpb.Group, cache *recordpb.Volume) error {
	room := layout.CacheLimit(next, cache) - cache.Length
	for by := min(max(cache.Length/2, CacheStep), room); by >= layout.Unit; by /= 2 {
		if g.ResizeCache(next, cache, cache.Length+by) == nil {
			cache.Cache.Stuck = false
			return nil
		}
	}
	cache.Cache.Stuck = true
	return nil
}

// tendCaches grows those that are filling up, reports those that can't grow, and shrinks those that are empty again.
func (g *Group) tendCaches(ctx context.Context) error {
	state, err := g.m.Iod.State(ctx)
	if err != nil {
		return err
	}
	var faults []error
	for _, v := range g.Config().Volumes {
		live := state.Volume(v.Id)
		one := []*recordpb.Volume{v}
		switch {
		case v.Cache == nil, !live.GetCache().GetReady(), live.Table.Root.Length != v.Length:
		case v.Cache.Goal != 0:
			faults = append(faults, g.tendShrinking(ctx, v, live))
		case g.staysSparse(v, live.Cache):
			faults = append(faults, g.beginShrinking(ctx, v, live.Cache))
		case nearlyFull(live.Cache):
			faults = append(faults, g.Upkeep(ctx, "cache "+v.Name+" is filling up", records.EditEach(one, g.growCache)))
			if !v.Cache.Stuck && layout.ByID(g.Config(), v.Id).GetCache().GetStuck() {
				g.m.Announce("snapshot.cache-full", "cache %s/%s has used %s of %s, and can't grow",
					g.Config().Name, v.Name, layout.Bytes(live.Cache.Used), layout.Bytes(v.Length))
			}
		case v.Cache.Stuck:
			faults = append(faults, g.Upkeep(ctx, "cache "+v.Name+" has room again",
				records.EditEach(one, func(_ *recordpb.Group, v *recordpb.Volume) error {
					v.Cache.Stuck = false
					return nil
				})))
		}
	}
	return errors.Join(faults...)
}
