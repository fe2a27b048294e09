package layout

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Copies go to different zones where the disks allow it: Y9. The cluster knows the zones, and may change them. So a
// caller lends them to the records for one plan, and they are never stored.

// zoneDomain begins the domain that stands for a lent zone.
const zoneDomain = "@zone="

// WithZones returns a copy of the records in which each disk has the zones with which it fails.
func WithZones(g *recordpb.Group, zonesOf func(*recordpb.Disk) []string) *recordpb.Group {
	g = proto.CloneOf(g)
	for _, d := range g.Disks {
		for _, zone := range zonesOf(d) {
			d.Domains = append(d.Domains, zoneDomain+zone)
		}
	}
	return g
}

// DropZones takes them out of records that are to be stored.
func DropZones(g *recordpb.Group) {
	for _, d := range g.Disks {
		d.Domains = slices.DeleteFunc(d.Domains, func(x string) bool { return strings.HasPrefix(x, zoneDomain) })
	}
}

func zonesOfDisk(d *recordpb.Disk) (zones []string) {
	for _, domain := range d.Domains {
		if zone, ok := strings.CutPrefix(domain, zoneDomain); ok {
			zones = append(zones, zone)
		}
	}
	return zones
}

func zonesOfDisks(disks []*disk) (zones []string) {
	for _, d := range disks {
		zones = append(zones, zonesOfDisk(d.record)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(zones)))
}

// zonesOfPlexes returns those in which some plexes have anything.
func (s *space) zonesOfPlexes(plexes ...*recordpb.Plex) []string {
	isUnused := func(d *disk) bool {
		return !slices.ContainsFunc(plexes, func(p *recordpb.Plex) bool { return plexUses(p, d) })
	}
	return zonesOfDisks(slices.DeleteFunc(slices.Clone(s.disks), isUnused))
}

// otherCopies are the plexes of a part beside one, and beside its successor or predecessor.
func otherCopies(part *recordpb.Volume, p *recordpb.Plex) []*recordpb.Plex {
	return slices.DeleteFunc(slices.Clone(part.Plexes), func(q *recordpb.Plex) bool { return q == p || pair(p, q) })
}

// A spread demands zones of their own for the next plexes.
type spread struct {
	plexes int
	// taken are the zones that have a copy already.
	taken []string
}

// spreads are the demands to try for some new plexes beside others, the strictest first. The last demands nothing.
func (s *space) spreads(count int, others []*recordpb.Plex) (all []spread) {
	taken := s.zonesOfPlexes(others...)
	free := len(zonesOfDisks(s.disks)) - len(taken)
	for plexes := min(count, free); plexes >= 0; plexes-- {
		all = append(all, spread{plexes, taken})
	}
	return all
}

// admits returns the buckets that the next plex may use.
func (z spread) admits(all []*bucket) []*bucket {
	if z.plexes <= 0 {
		return all
	}
	var admitted []*bucket
	for _, b := range all {
		disks := slices.DeleteFunc(slices.Clone(b.disks), func(d *disk) bool { return !isOutside(d, z.taken) })
		if len(disks) > 0 {
			admitted = append(admitted, &bucket{name: b.name, disks: disks})
		}
	}
	return admitted
}

// after a plex has got its places.
func (z spread) after(s *space, p placed) spread {
	if z.plexes <= 1 {
		return spread{}
	}
	return spread{z.plexes - 1, slices.Concat(z.taken, s.zonesOfPlexes(p.plex(0, temp, 0)))}
}

// isOutside says whether a disk is known to be in none of some zones.
func isOutside(d *disk, zones []string) bool {
	own := zonesOfDisk(d.record)
	return len(own) > 0 && !slices.ContainsFunc(own, func(zone string) bool { return slices.Contains(zones, zone) })
}

// byZone sorts the disks onto which a plex may grow. Those in the zones of other copies come last.
func (s *space) byZone(disks []*disk, part *recordpb.Volume, p *recordpb.Plex) {
	own, taken := s.zonesOfPlexes(p), s.zonesOfPlexes(otherCopies(part, p)...)
	distance := func(d *disk) int {
		switch {
		case !isOutside(d, taken):
			return 2
		case isOutside(d, own):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(disks, func(a, b *disk) int { return distance(a) - distance(b) })
}

// SoleZones returns the zones without which a volume has none of the copies that count. unknown says that the answer
// depends on disks without a zone. The records are those of [WithZones].
func SoleZones(g *recordpb.Group, v *recordpb.Volume, counts func(*recordpb.Volume, *recordpb.Plex) bool) (
	sole []string, unknown bool,
) {
	for _, part := range below(v) {
		var all, certain [][]string
		for _, p := range part.Plexes {
			if !counts(part, p) {
				continue
			}
			zones, isCertain := zonesOfCopy(g, p)
			if all = append(all, zones); isCertain {
				certain = append(certain, zones)
			}
		}
		sole = append(sole, common(all)...)
		certainSuffice := len(certain) > 0 && len(common(certain)) == 0
		unknown = unknown || len(certain) < len(all) && !certainSuffice
	}
	return slices.Compact(slices.Sorted(slices.Values(sole))), unknown
}

// zonesOfCopy returns the zones with which a plex fails, and whether all its disks have one.
func zonesOfCopy(g *recordpb.Group, p *recordpb.Plex) (zones []string, isCertain bool) {
	isCertain = true
	for _, d := range g.Disks {
		if PlexUses(p, d.Id) {
			zones = append(zones, zonesOfDisk(d)...)
			isCertain = isCertain && len(zonesOfDisk(d)) > 0
		}
	}
	return zones, isCertain
}

// common returns the zones that all of some copies have.
func common(copies [][]string) []string {
	if len(copies) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(copies[0]), func(zone string) bool {
		return slices.ContainsFunc(copies, func(other []string) bool { return !slices.Contains(other, zone) })
	})
}

// Stays says whether a plex is one of a part's copies once all moves have ended.
func Stays(part *recordpb.Volume, p *recordpb.Plex) bool { return !succeeded(part, p) }
