package layout

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A lane is a column of a plex, its checksums or its map, while moves are tried out. Its segments are never changed in
// place, so an earlier list serves to undo a move.
type lane struct {
	segments []segment
	// area is true for checksums and maps.
	area bool
}

// A segment is a run of a disk. at is its offset in its lane.
type segment struct {
	disk               *disk
	at, offset, length int64
}

func (x segment) end() int64 { return x.at + x.length }

func (x segment) subdisk() *recordpb.Subdisk {
	return &recordpb.Subdisk{Disk: x.disk.record.Id, Offset: x.offset, Length: x.length}
}

func (s *space) lane(subdisks []*recordpb.Subdisk, area bool) *lane {
	l := &lane{area: area}
	for _, sd := range subdisks {
		l.segments = append(l.segments, segment{s.disk(sd.Disk), l.length(), sd.Offset, sd.Length})
	}
	return l
}

func (l *lane) length() int64 {
	if len(l.segments) == 0 {
		return 0
	}
	return l.segments[len(l.segments)-1].end()
}

func (l *lane) uses(d *disk) bool {
	return slices.ContainsFunc(l.segments, func(x segment) bool { return x.disk == d })
}

// within a range of the lane, cut at its ends.
func (l *lane) within(from, to int64) (some []segment) {
	for _, x := range l.segments {
		if begin, end := max(from, x.at), min(to, x.end()); begin < end {
			some = append(some, segment{x.disk, begin, x.offset + begin - x.at, end - begin})
		}
	}
	return some
}

// put a segment in the place of what the lane has there. Neighbours on a disk become one.
func (l *lane) put(x segment) {
	var all []segment
	for _, y := range slices.Concat(l.within(0, x.at), []segment{x}, l.within(x.end(), l.length())) {
		if n := len(all) - 1; n >= 0 && all[n].disk == y.disk && all[n].offset+all[n].length == y.offset {
			all[n].length += y.length
		} else {
			all = append(all, y)
		}
	}
	l.segments = all
}

// spots on a disk where a segment would be in line with its nearest neighbours there, so that they become one when all
// between them has come. Room on fast disks is too dear to leave gaps.
func (l *lane) spots(x segment, d *disk) (offsets []int64) {
	var before, after segment
	for _, y := range l.segments {
		switch {
		case y.disk != d:
		case y.at < x.at:
			before = y
		case after.disk == nil:
			after = y
		}
	}
	gaps := !isFast(d.record)
	if before.disk != nil && (gaps || before.end() == x.at) {
		offsets = append(offsets, before.offset+x.at-before.at)
	}
	if after.disk != nil && (gaps || after.at == x.end()) {
		offsets = append(offsets, after.offset+x.at-after.at)
	}
	if l.area && gaps && before.disk == nil && after.disk == nil && len(d.free) > 0 { // out of the data's way
		last := d.free[len(d.free)-1]
		offsets = append(offsets, last.offset+last.length-roundUp(l.length(), Unit)+x.at)
	}
	return offsets
}

// takeAt takes a certain run of a disk, if it is free.
func (s *space) takeAt(d *disk, offset, length int64) bool {
	end := offset + roundUp(length, Unit)
	i := slices.IndexFunc(d.free, func(r run) bool { return r.offset <= offset && end <= r.offset+r.length })
	if i < 0 || offset%Unit != 0 {
		return false
	}
	s.taken = append(s.taken, taking{d, d.free})
	r := d.free[i]
	rest := []run{{r.offset, offset - r.offset}, {end, r.offset + r.length - end}}
	rest = slices.DeleteFunc(rest, func(r run) bool { return r.length == 0 })
	d.free = slices.Concat(d.free[:i], rest, d.free[i+1:])
	return true
}

// giveBack the whole units of a segment.
func (s *space) giveBack(x segment) {
	d := x.disk
	from, to := roundUp(x.offset, Unit), (x.offset+x.length)/Unit*Unit
	if from >= to {
		return
	}
	s.taken = append(s.taken, taking{d, d.free})
	var free []run
	for _, r := range d.free {
		switch {
		case r.offset+r.length == from:
			from = r.offset
		case r.offset == to:
			to += r.length
		default:
			free = append(free, r)
		}
	}
	i, _ := slices.BinarySearchFunc(free, from, func(r run, at int64) int { return int(r.offset - at) })
	d.free = slices.Insert(free, i, run{from, to - from})
}
