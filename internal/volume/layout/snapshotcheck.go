package layout

import (
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Bounds of snapshots, within those of the data path.
const (
	MaxSnapshots = 120 // of one source
	MaxCached    = 500 // in one cache
	MinCache     = 2 * Unit
	MaxCache     = 1 << 40
)

// borrows: the volume is a snapshot without plexes of its own.
func borrows(v *recordpb.Volume) bool {
	return v.Snapshot.GetKind() == SpaceOptimised || v.Snapshot.GetKind() == BrokenOff
}

// snapshots checks that a volume has all that it depends on. Every command passes here, so none can take that away.
func (c *checker) snapshots(v *recordpb.Volume) {
	g := c.group
	if t := v.Tracking; t != nil {
		if !ByID(g, t.Log).GetLog() {
			c.errorf("volume %s needs its log, which goes by itself with the last snapshot", v.Name)
		}
		if len(t.Cache) > 0 && ByID(g, t.Cache).GetCache() == nil {
			c.errorf("the snapshots of %s need their cache: delete them first (holdfast snapshot list)", v.Name)
		}
		if len(SnapshotsOf(g, v)) > MaxSnapshots {
			c.errorf("volume %s has %d snapshots, which is the limit: delete one", v.Name, MaxSnapshots)
		}
	}
	if v.Cache != nil && (v.Length < MinCache || v.Length > MaxCache) {
		c.errorf("cache %s: a cache has %s to %s", v.Name, Bytes(MinCache), Bytes(MaxCache))
	}
	if v.Cache != nil && len(Cached(g, v)) > MaxCached {
		c.errorf("cache %s has %d snapshots, which is the limit: delete one", v.Name, MaxCached)
	}
	if v.Snapshot == nil {
		return
	}
	switch source := SourceOf(g, v); {
	case source.GetTracking() == nil:
		c.errorf("snapshot %s needs its source: holdfast snapshot delete %s/%[1]s first", v.Name, g.Name)
	case source.Length < v.Length:
		c.errorf("snapshot %s needs %s of %s: holdfast snapshot delete %s/%[1]s first",
			v.Name, Bytes(v.Length), source.Name, g.Name)
	}
}

// changeSnapshots checks what a change makes of volumes that snapshots consist of.
func changeSnapshots(old, next *recordpb.Group) error {
	c := checker{group: next}
	for _, v := range next.Volumes {
		if v.Snapshot == nil && v.Cache == nil && !v.Log {
			continue
		}
		was, why := ByID(old, v.Id), Withheld(next, v)
		member := func(set *recordpb.VolumeSet) bool { return slices.Contains(set.Volumes, v.Name) }
		switch {
		case was == nil:
		case why != "" && v.Stopped && !was.Stopped,
			v.Snapshot == nil && (v.ReadOnly || v.Limits != nil || slices.ContainsFunc(next.VolumeSets, member)),
			v.Log && v.Length != was.Length, v.Cache != nil && v.Length < cmp.Or(was.Cache.GetGoal(), was.Length):
			c.errorf("volume %s stays as it is: %s", v.Name, why)
		case v.Snapshot != nil && v.Snapshot.Moment == was.Snapshot.GetMoment() && v.Length != was.Length:
			c.errorf("snapshot %s keeps its size: holdfast snapshot dissociate makes a volume of it", v.Name)
		case v.Snapshot.GetKind() == BrokenOff && !keepsPlexes(old, next, v):
			c.errorf("plex %d is broken off as snapshot %s: holdfast snapshot reattach %s/%[2]s first, or delete it. "+
				"To keep its data, run holdfast snapshot dissociate %[3]s/%[2]s", v.Snapshot.Plex, v.Name, next.Name)
		}
	}
	return errors.Join(c.faults...)
}

// keepsPlexes: a change leaves the plexes of a broken-off mirror where they are, and out of service.
func keepsPlexes(old, next *recordpb.Group, s *recordpb.Volume) bool {
	same := func(was, p *recordpb.Plex) bool {
		removed := func(d *recordpb.Disk) bool { return d.Removed && PlexUses(p, d.Id) }
		moves := func(part *recordpb.Volume) bool { return succeeded(part, p) }
		parts := below(SourceOf(next, s))
		return p.State == offline && len(parts) == len(Borrowed(old, s)) &&
			!slices.ContainsFunc(next.Disks, removed) && !slices.ContainsFunc(parts, moves) &&
			proto.Equal(&recordpb.Plex{Columns: was.Columns}, &recordpb.Plex{Columns: p.Columns})
	}
	return slices.EqualFunc(Borrowed(old, s), Borrowed(next, s), same)
}
