package layout

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The space of a deleted volume is free, and is taken last: Y8.

// sparing calls place with as little of the deleted volumes' space as it needs. The oldest are given up first.
// place must change nothing but the space.
func sparing[T any](g *recordpb.Group, place func(*space) (T, error)) (T, error) {
	best, err := place(spaceAround(g, g.Deleted))
	if err == nil || len(g.Deleted) == 0 {
		return best, err
	}
	if best, err = place(newSpace(g)); err != nil {
		return best, err
	}
	var spared []*recordpb.DeletedVolume
	for _, d := range slices.Backward(g.Deleted) {
		more := append(slices.Clip(spared), d)
		if better, err := place(spaceAround(g, more)); err == nil {
			best, spared = better, more
		}
	}
	return best, nil
}

// of returns the space for a copy of its group, whose records of disks the caller is going to change.
func (s *space) of(g *recordpb.Group) *space {
	for i, d := range s.disks {
		d.record = g.Disks[i]
	}
	return s
}

// Intact are those of some deleted volumes whose places are all free in a group, on disks that stay in it.
func Intact(g *recordpb.Group, deleted []*recordpb.DeletedVolume) (intact []*recordpb.DeletedVolume) {
	if len(deleted) == 0 {
		return nil
	}
	var free []*recordpb.Subdisk
	for _, d := range newSpace(g).disks {
		moves := func(r *recordpb.Disk) bool { return string(r.Id) == d.id() }
		if slices.ContainsFunc(g.Transfer.GetCargo().GetDisks(), moves) {
			continue
		}
		for _, r := range d.free {
			free = append(free, &recordpb.Subdisk{Disk: d.record.Id, Offset: r.offset, Length: r.length})
		}
	}
	for _, d := range deleted {
		if len(Except(Used(d.Volume), free)) == 0 {
			intact = append(intact, d)
		}
	}
	return intact
}

// Touches reports whether a volume has any part of some places.
func Touches(v *recordpb.Volume, places []*recordpb.Subdisk) bool {
	used := Used(v)
	return Total(Except(used, places)) < Total(used)
}

// DeletedPlaces are all places of a group's deleted volumes.
func DeletedPlaces(g *recordpb.Group) (places []*recordpb.Subdisk) {
	for _, d := range g.Deleted {
		places = append(places, Used(d.Volume)...)
	}
	return places
}

// withDeleted are the volumes of a group, and some deleted ones.
func withDeleted(g *recordpb.Group, deleted []*recordpb.DeletedVolume) []*recordpb.Volume {
	all := slices.Clip(g.Volumes)
	for _, d := range deleted {
		all = append(all, d.Volume)
	}
	return all
}
