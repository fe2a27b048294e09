package layout

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// borrowedTarget is the root of a snapshot that has no plexes of its own.
func borrowedTarget(g *recordpb.Group, s *recordpb.Volume) (*tablepb.Target, error) {
	if s.Snapshot.Kind == SpaceOptimised {
		view := &tablepb.Point{Volume: s.Snapshot.Source, Moment: s.Snapshot.Moment}
		return &tablepb.Target{Length: s.Length, Kind: &tablepb.Target_View{View: view}}, nil
	}
	alone := lentPart(g, s)
	return volumeTarget(alone, alone)
}

// lentPart is a source with only the data of a broken-off mirror. Its map and checksums wait for its return.
func lentPart(g *recordpb.Group, s *recordpb.Volume) *recordpb.Volume {
	alone := proto.CloneOf(SourceOf(g, s))
	for _, part := range below(alone) {
		part.Region = 0
		part.Plexes = slices.DeleteFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Number != s.Snapshot.Plex })
	}
	return alone
}

func snapshotsTable(g *recordpb.Group, v *recordpb.Volume) *tablepb.Snapshots {
	if v.Tracking == nil {
		return nil
	}
	t := &tablepb.Snapshots{Log: v.Tracking.Log, Cache: v.Tracking.Cache, Moments: Moments(g, v)}
	if f := v.Tracking.Fill; f != nil {
		t.Fill = &tablepb.Fill{Id: f.Id, Rate: v.CopyRate, Paused: v.CopyPaused}
		if f.From != nil {
			t.Fill.From = &tablepb.Point{Volume: f.From.Volume, Moment: f.From.Moment}
		}
		for _, p := range f.Since {
			t.Fill.Since = append(t.Fill.Since, &tablepb.Point{Volume: p.Volume, Moment: p.Moment})
		}
		if len(f.Logged) > 0 {
			t.Fill.From.Volume = f.Logged
			t.Rewrite, t.Fill = t.Fill, nil
		}
	}
	return t
}

// Moments of a volume are those that some record needs. None is recorded by itself, so none can be left over.
func Moments(g *recordpb.Group, v *recordpb.Volume) (list []*tablepb.Moment) {
	for _, s := range SnapshotsOf(g, v) {
		list = append(list, &tablepb.Moment{Id: s.Snapshot.Moment, Saved: Saved(s), Name: s.Name,
			Mark: s.Snapshot.Mark, Volume: s.Id, Own: s.Snapshot.Own, Logged: s.Tracking != nil})
	}
	bookmark := func(id uint64) {
		if id != 0 && !slices.ContainsFunc(list, func(m *tablepb.Moment) bool { return m.Id == id }) {
			list = append(list, &tablepb.Moment{Id: id})
		}
	}
	bookmark(v.Snapshot.GetOwn())
	for _, other := range g.Volumes {
		for _, p := range other.Tracking.GetFill().GetSince() {
			if bytes.Equal(p.Volume, v.Id) {
				bookmark(p.Moment)
			}
		}
	}
	return list
}

// NewMoments are those that a change takes. Snapshots that come from another group with their source are not new.
func NewMoments(old, next *recordpb.Group) (ids []uint64) {
	for _, s := range Snapshots(next) {
		if SourceOf(old, s) != nil && ByID(old, s.Id).GetSnapshot().GetMoment() != s.Snapshot.Moment {
			ids = append(ids, s.Snapshot.Moment)
		}
	}
	return ids
}

// cacheTable lists scheduled snapshots before those that somebody took, and old ones first.
func cacheTable(g *recordpb.Group, v *recordpb.Volume) *tablepb.Cache {
	if v.Cache == nil {
		return nil
	}
	var scheduled, others []*tablepb.Kept
	for _, s := range Cached(g, v) {
		undoes := SourceOf(g, s).Tracking.GetFill().GetUndo() == s.Snapshot.Moment
		kept := &tablepb.Kept{Moment: s.Snapshot.Moment, Pinned: undoes || Restoring(g, s) || Fallback(s)}
		kept.GivesWay = GivesWay(g, s)
		if s.Snapshot.Schedule != "" {
			scheduled = append(scheduled, kept)
		} else {
			others = append(others, kept)
		}
	}
	grows := v.Cache.Goal != 0 || !v.Cache.Stuck && v.Length < CacheLimit(g, v)
	return &tablepb.Cache{Kept: append(scheduled, others...), Grows: grows, Goal: v.Cache.Goal}
}
