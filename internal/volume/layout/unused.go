package layout

import "github.com/holdfast-ha/holdfast/internal/volume/recordpb"

// Used are all places of a volume.
func Used(v *recordpb.Volume) (places []*recordpb.Subdisk) {
	walk(v, func(s *recordpb.Subdisk) { places = append(places, s) })
	return places
}

// Unused are the parts of places that a new volume of the group could get.
func Unused(g *recordpb.Group, places ...*recordpb.Subdisk) (free []*recordpb.Subdisk) {
	for _, d := range newSpace(g).disks {
		for _, s := range places {
			if string(s.Disk) != d.id() {
				continue
			}
			for _, r := range d.free {
				if from, to := max(r.offset, s.Offset), min(r.offset+r.length, s.Offset+s.Length); from < to {
					free = append(free, &recordpb.Subdisk{Disk: s.Disk, Offset: from, Length: to - from})
				}
			}
		}
	}
	return free
}
