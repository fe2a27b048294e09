package layout

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Kinds and phases of snapshots.
const (
	SpaceOptimised = recordpb.SnapshotKind_SNAPSHOT_KIND_SPACE_OPTIMISED
	FullSized      = recordpb.SnapshotKind_SNAPSHOT_KIND_FULL
	BrokenOff      = recordpb.SnapshotKind_SNAPSHOT_KIND_MIRROR

	BreakingOff = recordpb.SnapshotPhase_SNAPSHOT_PHASE_BREAKING_OFF
	Reattaching = recordpb.SnapshotPhase_SNAPSHOT_PHASE_REATTACHING
	Deleted     = recordpb.SnapshotPhase_SNAPSHOT_PHASE_DELETED
)

// DiskByID returns nil if the group has no such disk.
func DiskByID(g *recordpb.Group, id []byte) *recordpb.Disk {
	for _, d := range g.GetDisks() {
		if bytes.Equal(d.Id, id) {
			return d
		}
	}
	return nil
}

// ByID finds a volume of a group; nil: there is none.
func ByID(g *recordpb.Group, id []byte) *recordpb.Volume {
	for _, v := range g.GetVolumes() {
		if bytes.Equal(v.Id, id) {
			return v
		}
	}
	return nil
}

// SourceOf a snapshot; nil: v is none.
func SourceOf(g *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	return ByID(g, v.GetSnapshot().GetSource())
}

// Snapshots of a group, oldest first.
func Snapshots(g *recordpb.Group) []*recordpb.Volume {
	list := slices.DeleteFunc(slices.Clone(g.Volumes), func(v *recordpb.Volume) bool { return v.Snapshot == nil })
	slices.SortStableFunc(list, func(a, b *recordpb.Volume) int {
		return cmp.Compare(a.Snapshot.Generation, b.Snapshot.Generation)
	})
	return list
}

// SnapshotsOf a source, oldest first.
func SnapshotsOf(g *recordpb.Group, source *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(Snapshots(g), func(s *recordpb.Volume) bool {
		return !bytes.Equal(s.Snapshot.Source, source.Id)
	})
}

// Saved says whether a snapshot needs its source's old blocks, and so a cache.
func Saved(s *recordpb.Volume) bool {
	return s.Snapshot.GetKind() == SpaceOptimised || s.Tracking.GetFill().GetFrom().GetMoment() != 0
}

// CacheOf a snapshot; nil: it needs none.
func CacheOf(g *recordpb.Group, s *recordpb.Volume) *recordpb.Volume {
	if !Saved(s) {
		return nil
	}
	return ByID(g, SourceOf(g, s).GetTracking().GetCache())
}

// Cached are the snapshots that need a cache, oldest first.
func Cached(g *recordpb.Group, cache *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(Snapshots(g), func(s *recordpb.Volume) bool {
		return !bytes.Equal(CacheOf(g, s).GetId(), cache.Id)
	})
}

// Served are the volumes that name a log or a cache as theirs.
func Served(g *recordpb.Group, by *recordpb.Volume) []*recordpb.Volume {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v *recordpb.Volume) bool {
		return !bytes.Equal(v.Tracking.GetLog(), by.Id) && !bytes.Equal(v.Tracking.GetCache(), by.Id)
	})
}

// CacheLimit is the length up to which a cache grows by itself, if its disks have room.
func CacheLimit(_ *recordpb.Group, cache *recordpb.Volume) int64 {
	limit := cmp.Or(cache.Cache.Limit, MaxCache)
	step := max(Unit, int64(cache.Rules.GetStripeUnit())) * int64(max(cache.Rules.GetColumns(), 1))
	return max(cache.Length, min(limit, MaxCache)/step*step)
}

// Restoring says whether a snapshot is being copied to its source.
func Restoring(g *recordpb.Group, s *recordpb.Volume) bool {
	return s.Snapshot != nil && bytes.Equal(Original(SourceOf(g, s).GetTracking().GetFill()), s.Id)
}

// Original is the identity of the volume that a fill copies.
func Original(f *recordpb.Fill) []byte {
	if len(f.GetLogged()) > 0 {
		return f.Logged
	}
	return f.GetFrom().GetVolume()
}

// Rewriting says whether a volume is being restored through its replica's log.
func Rewriting(v *recordpb.Volume) bool { return len(v.GetTracking().GetFill().GetLogged()) > 0 }

// Withheld says why users must not have a volume; "": they may.
func Withheld(g *recordpb.Group, v *recordpb.Volume) string {
	switch phase := v.Snapshot.GetPhase(); {
	case v.Log:
		return "it is a log that snapshots need, and goes with the last of them"
	case v.Replica != nil:
		return "it is the log of replica " + v.Replica.Config.GetName()
	case v.Cache != nil:
		return "it is a cache of snapshots"
	case phase == BreakingOff:
		return "it is being broken off"
	case phase == Reattaching:
		return "it is being reattached; if that can't go on, holdfast snapshot dissociate frees it"
	case phase == Deleted:
		return "it is deleted, and goes with the last of its own snapshots"
	case Rewriting(v):
		return "it is being restored; holdfast task watch shows the progress"
	case Restoring(g, v) && v.Snapshot.Kind != SpaceOptimised:
		return "its source is being restored from it; holdfast task watch shows the progress. Only if it " +
			"shows that the restore is stuck, holdfast snapshot dissociate gives the restore up"
	case Restoring(g, v):
		return "its source is being restored from it; holdfast task watch shows the progress"
	}
	return ""
}

// Borrowed are the plexes of its source on which a broken-off mirror lives, one for each part.
func Borrowed(g *recordpb.Group, s *recordpb.Volume) []*recordpb.Plex {
	if s.GetSnapshot().GetKind() != BrokenOff || SourceOf(g, s) == nil {
		return nil
	}
	return Numbered(SourceOf(g, s), s.Snapshot.Plex)
}

// Numbered are the plexes of a volume's parts that have a number.
func Numbered(v *recordpb.Volume, number uint32) (plexes []*recordpb.Plex) {
	for _, part := range below(v) {
		for _, p := range part.Plexes {
			if p.Number == number {
				plexes = append(plexes, p)
			}
		}
	}
	return plexes
}

// Lent says whether a plex of a volume is broken off as a snapshot.
func Lent(g *recordpb.Group, v *recordpb.Volume, p *recordpb.Plex) bool {
	return v.Tracking != nil && slices.ContainsFunc(SnapshotsOf(g, v), func(s *recordpb.Volume) bool {
		return s.Snapshot.Kind == BrokenOff && s.Snapshot.Plex == p.Number
	})
}

// Footing returns the complete copies that hold what is written to a volume, and how many the weakest part has.
func Footing(g *recordpb.Group, v *recordpb.Volume) (plexes []*recordpb.Plex, copies int) {
	switch v.Snapshot.GetKind() {
	case SpaceOptimised:
		return Footing(g, CacheOf(g, v))
	case BrokenOff:
		return Borrowed(g, v), 1
	}
	copies = MaxMirrors
	for _, part := range below(v) {
		complete := slices.DeleteFunc(slices.Clone(part.Plexes), func(p *recordpb.Plex) bool {
			return p.State != active || p.Replaces != 0
		})
		plexes, copies = append(plexes, complete...), min(copies, len(complete))
	}
	return plexes, copies
}

// Copies is the number that [Footing] returns.
func Copies(g *recordpb.Group, v *recordpb.Volume) int {
	_, copies := Footing(g, v)
	return copies
}
