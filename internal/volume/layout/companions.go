package layout

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// This file has what snapshots mean for moves: their logs, caches and schedules go along.

// WithCompanions adds to the names of volumes those of their logs, and perhaps those of their caches.
func WithCompanions(g *recordpb.Group, names []string, caches bool) []string {
	all := slices.Clone(names)
	for _, name := range names {
		t := Find(g, name).GetTracking()
		if log := ByID(g, t.GetLog()); log != nil {
			all = append(all, log.Name)
		}
		if cache := ByID(g, t.GetCache()); cache != nil && caches {
			all = append(all, cache.Name)
		}
	}
	return all
}

// WithLogs returns a volume and the logs through which its writes go: that of its snapshots, and that of its replica.
// It fails with each of them.
func WithLogs(g *recordpb.Group, v *recordpb.Volume) []*recordpb.Volume {
	all := []*recordpb.Volume{v}
	for _, log := range []*recordpb.Volume{ByID(g, v.Tracking.GetLog()), ByID(g, v.Binding.GetLog())} {
		if log != nil {
			all = append(all, log)
		}
	}
	return all
}

// RelayoutLog returns a plan by which a volume's log follows it to the disks and copies of its new layout. The log
// holds acknowledged writes, so that is for when the volume can't go back. Nil: the log is there, or finds no room.
func RelayoutLog(g *recordpb.Group, v *recordpb.Volume, newID func() []byte) *recordpb.Relayout {
	log, to := ByID(g, v.Tracking.GetLog()), v.Relayout.To
	if log == nil {
		return nil
	}
	wish := &recordpb.Rules{Mirrors: to.Rules.Mirrors, Apart: to.Rules.Apart}
	there := log.Rules.GetMirrors() >= wish.Mirrors
	for _, d := range g.Disks {
		if UsesDisk(to, d.Id) {
			wish.Disks = append(wish.Disks, d.Name)
		} else if UsesDisk(log, d.Id) {
			there = false
		}
	}
	log, err := Relayout(g, log, wish, 0, newID)
	if there || err != nil {
		return nil
	}
	log.Relayout.To.Rules.Disks, log.Relayout.Started = nil, v.Relayout.Started
	return log.Relayout
}

// ownsPlexes refuses a volume that has no plexes, or has lent one to a snapshot.
func ownsPlexes(g *recordpb.Group, v *recordpb.Volume) (err error) {
	if len(v.Plexes) == 0 {
		return fmt.Errorf("%w: snapshot %s has no disks of its own: move its source or its cache", ErrInvalid, v.Name)
	}
	for _, p := range below(v)[0].Plexes {
		err = cmp.Or(err, notBrokenOff(g, v, p))
	}
	return err
}

func notBrokenOff(g *recordpb.Group, v *recordpb.Volume, p *recordpb.Plex) error {
	for _, x := range g.Volumes {
		s := x.Snapshot
		if s.GetKind() == BrokenOff && bytes.Equal(s.Source, v.Id) && s.Plex == p.Number {
			return fmt.Errorf("%w: plex %d of %s is broken off as snapshot %s: reattach that first",
				ErrInvalid, p.Number, v.Name, x.Name)
		}
	}
	return nil
}

// widenBySnapshots is widen for volumes that need each other: one fence must cover them all.
func (s selection) widenBySnapshots() string {
	for _, v := range s.g.Volumes {
		t := v.Tracking
		needs := [][]byte{v.Snapshot.GetSource(), t.GetLog(), t.GetCache(), Original(t.GetFill())}
		for _, id := range needs {
			x := ByID(s.g, id)
			if x == nil || s.volumes[x.Name] == s.volumes[v.Name] {
				continue
			}
			s.volumes[x.Name], s.volumes[v.Name] = true, true
			if v.Snapshot.GetKind() != SpaceOptimised && bytes.Equal(id, v.Snapshot.GetSource()) {
				return fmt.Sprintf("snapshot %s belongs with volume %s until holdfast snapshot dissociate frees it",
					v.Name, x.Name)
			}
			return fmt.Sprintf("snapshots tie volume %s to %s", v.Name, x.Name)
		}
	}
	return ""
}

// divideSchedules between a group and what has left it, so that each volume keeps those that it had.
func divideSchedules(g, cargo *recordpb.Group) {
	all := g.Schedules
	g.Schedules = nil
	for _, s := range all {
		for _, side := range []*recordpb.Group{g, cargo} {
			mine := proto.CloneOf(s)
			mine.Volumes = slices.DeleteFunc(mine.Volumes, func(id []byte) bool { return ByID(side, id) == nil })
			if ByID(side, s.Cache) == nil {
				mine.Cache = nil
			}
			ofSet := func(set *recordpb.VolumeSet) bool { return set.Name == s.VolumeSet }
			ofAll := len(s.Volumes) == 0 && s.VolumeSet == ""
			for _, v := range side.Volumes { // the target's own volumes have not asked for it
				if ofAll && side == cargo && v.Snapshot == nil && v.Cache == nil && !v.Log {
					mine.Volumes = append(mine.Volumes, v.Id)
				}
			}
			if len(mine.Volumes) > 0 || ofAll && side == g || slices.ContainsFunc(side.VolumeSets, ofSet) {
				side.Schedules = append(side.Schedules, mine)
			}
		}
	}
}

// uniteSchedules of a cargo with their equals in a group, as after a split, and return the others.
func uniteSchedules(g, cargo *recordpb.Group) []*recordpb.Schedule {
	return slices.DeleteFunc(cargo.Schedules, func(s *recordpb.Schedule) bool {
		for _, x := range g.Schedules {
			if x.Name == s.Name && x.Every == s.Every && x.Keep == s.Keep && x.VolumeSet+s.VolumeSet == "" {
				if len(x.Volumes) > 0 {
					x.Volumes = append(x.Volumes, s.Volumes...)
				}
				return true
			}
		}
		return false
	})
}

func distinctSchedules(g *recordpb.Group) error {
	for i := 1; i < len(g.Schedules); i++ {
		if name := g.Schedules[i].Name; name == g.Schedules[i-1].Name {
			return fmt.Errorf("%w: schedule %s is there twice", ErrInvalid, name)
		}
	}
	return nil
}
