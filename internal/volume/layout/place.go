package layout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A need is what one plex asks for.
type need struct {
	columns int
	length  int64 // of each column, bytes
	// Areas beside the data, on the plex's own disks: bytes; 0: none.
	sums, maps int64
}

func (n need) total() int64 { return int64(n.columns)*n.length + n.sums + n.maps }

// A placed plex.
type placed struct {
	columns    [][]*recordpb.Subdisk
	sums, maps *recordpb.Area // nil: none
}

// A bucket is a set of disks that fail together as the rules see it: one disk, or all of one host.
type bucket struct {
	name  string
	disks []*disk
}

func (b *bucket) free() (n int64) {
	for _, d := range b.disks {
		n += d.total()
	}
	return n
}

// buckets of the disks: those that share a domain of one of the kinds are one.
func buckets(disks []*disk, apart []string) []*bucket {
	var all []*bucket
	for _, d := range disks {
		mine := &bucket{name: d.record.Name, disks: []*disk{d}}
		for _, domain := range d.record.Domains {
			kind, _, _ := strings.Cut(domain, "=")
			if !slices.Contains(apart, kind) {
				continue
			}
			mine.name = domain
		}
		rest := all[:0:0]
		for _, b := range all {
			if b.shares(d, apart) {
				mine.disks = append(b.disks, mine.disks...)
				if !slices.Contains(strings.Split(b.name, " and "), mine.name) { // a disk ties two domains together
					b.name += " and " + mine.name
				}
				mine.name = b.name
			} else {
				rest = append(rest, b)
			}
		}
		all = append(rest, mine)
	}
	slices.SortStableFunc(all, func(a, b *bucket) int { return cmp.Compare(b.free(), a.free()) })
	return all
}

func (b *bucket) shares(d *disk, apart []string) bool {
	for _, have := range b.disks {
		for _, domain := range have.record.Domains {
			kind, _, _ := strings.Cut(domain, "=")
			if slices.Contains(apart, kind) && slices.Contains(d.record.Domains, domain) {
				return true
			}
		}
	}
	return false
}

// tries bounds the search: how many sets of buckets are tried for plexes.
const tries = 20_000

// placePlexes finds room for count plexes, each in buckets of its own. It tries the
// sets that leave most room first and goes back where a choice leaves too little for the others.
func (s *space) placePlexes(all []*bucket, n need, count int, zones spread) ([]placed, bool) {
	budget := tries
	var step func(free []*bucket, count int, zones spread) ([]placed, bool)
	step = func(free []*bucket, count int, zones spread) ([]placed, bool) {
		if count == 0 {
			return nil, true
		}
		for _, set := range sets(zones.admits(free), n) {
			if budget--; budget < 0 {
				return nil, false
			}
			mark := len(s.taken)
			p, ok := s.placePlex(set, n)
			if ok {
				rest := slices.DeleteFunc(slices.Clone(free), func(b *bucket) bool { return b.isAmong(set) })
				if more, ok := step(rest, count-1, zones.after(s, p)); ok {
					return append([]placed{p}, more...), true
				}
			}
			s.undo(mark)
		}
		return nil, false
	}
	return step(all, count, zones)
}

// isAmong says whether a set has the bucket, or a part of it.
func (b *bucket) isAmong(set []*bucket) bool {
	return slices.ContainsFunc(set, func(x *bucket) bool { return slices.Contains(b.disks, x.disks[0]) })
}

// sets of buckets that may be enough for one plex: each alone, then the largest ones together, then the smallest ones.
func sets(free []*bucket, n need) [][]*bucket {
	var out [][]*bucket
	for _, b := range free {
		if b.free() >= n.total() && len(b.disks) >= n.columns {
			out = append(out, []*bucket{b})
		}
	}
	together := func(from []*bucket) {
		var room int64
		var disks int
		for i, b := range from {
			room += b.free()
			disks += len(b.disks)
			if i > 0 && room >= n.total() && disks >= n.columns {
				out = append(out, slices.Clone(from[:i+1]))
			}
		}
	}
	together(free)
	smallest := slices.Clone(free)
	slices.Reverse(smallest)
	together(smallest)
	return out
}

// placePlex puts each column on one disk, as long as there are disks with room enough; a single column may go
// over several. What a column leaves is for the areas.
func (s *space) placePlex(set []*bucket, n need) (placed, bool) {
	var disks []*disk
	for _, b := range set {
		disks = append(disks, b.disks...)
	}
	slices.SortStableFunc(disks, func(a, b *disk) int { return cmp.Compare(b.total(), a.total()) })
	var p placed
	for c := range n.columns {
		var column []*recordpb.Subdisk
		for i := c; ; i++ {
			if i == len(disks) || n.columns > 1 && i > c {
				return p, false
			}
			column = append(column, s.fill(disks[i], n.length-length(column))...)
			if length(column) == n.length {
				break
			}
		}
		p.columns = append(p.columns, column)
	}
	var ok bool
	if p.sums, ok = s.area(disks, n.sums); !ok {
		return p, false
	}
	p.maps, ok = s.area(disks, n.maps)
	return p, ok
}

// fill takes as much of a disk as there is, up to want.
func (s *space) fill(d *disk, want int64) []*recordpb.Subdisk {
	var out []*recordpb.Subdisk
	for want > 0 {
		sd := s.take(d, want)
		if sd == nil {
			break
		}
		out = append(out, sd)
		want -= sd.Length
	}
	return out
}

// area of the plex's own use, wherever on its disks there is room.
func (s *space) area(disks []*disk, want int64) (*recordpb.Area, bool) {
	if want == 0 {
		return nil, true
	}
	a := &recordpb.Area{}
	for _, d := range disks {
		a.Subdisks = append(a.Subdisks, s.fill(d, want-length(a.Subdisks))...)
	}
	return a, length(a.Subdisks) == want
}

func length(subdisks []*recordpb.Subdisk) (n int64) {
	for _, s := range subdisks {
		n += s.Length
	}
	return n
}

// refusal says what was needed and what there is (Y4).
func refusal(all []*bucket, n need, count int, apart []string) error {
	what := fmt.Sprintf("%s on one disk", Bytes(n.length))
	if n.columns > 1 {
		what = fmt.Sprintf("%s on each of %d disks", Bytes(n.length), n.columns)
	} else if count == 1 {
		what = Bytes(n.length)
	}
	if count > 1 {
		what = fmt.Sprintf("%d times %s, each on disks of its own", count, what)
		if len(apart) > 0 {
			what += " and with another " + strings.Join(apart, " and another ") + " (--apart disk: only with another disk)"
		}
	}
	if extra := n.sums + n.maps; extra > 0 {
		what += fmt.Sprintf(", and %s beside it for checksums and maps", Bytes(extra))
	}
	var have []string
	for _, b := range all {
		var disks []string
		for _, d := range b.disks {
			disks = append(disks, fmt.Sprintf("%s %s", d.record.Name, Bytes(d.total())))
		}
		if len(disks) == 0 {
			continue
		}
		text := strings.Join(disks, ", ")
		if b.name != b.disks[0].record.Name {
			text = fmt.Sprintf("%s (%s)", b.name, text)
		}
		have = append(have, text)
	}
	if len(have) == 0 {
		return fmt.Errorf("%w: needs %s; no disk may be used", errFewDisks, what)
	}
	cause := ErrNoSpace
	if len(all) < count {
		cause = errFewDisks
	}
	return fmt.Errorf("%w: needs %s; free: %s", cause, what, strings.Join(have, "; "))
}

// Bytes for people: "1.5 GiB", and exactly where it is a whole number of a unit.
func Bytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	f, i := float64(n), 0
	for ; f >= 1024 && i < len(units)-1; i++ {
		f /= 1024
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0") + " " + units[i]
}
