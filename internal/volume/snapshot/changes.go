package snapshot

import (
	"cmp"
	"errors"
	"math"
	"slices"
)

// maxRanges of one answer.
const maxRanges = 8192

// Range of bytes.
type Range struct{ Offset, Length int64 }

// join appends a range, or makes the last one longer, up to a limit.
func join(ranges []Range, from, to, limit int64) []Range {
	if n := len(ranges) - 1; n >= 0 && ranges[n].Offset+ranges[n].Length == from && to-ranges[n].Offset <= limit {
		ranges[n].Length += to - from
		return ranges
	}
	return append(ranges, Range{from, to - from})
}

// Union sorts ranges, and makes one of those that touch.
func Union(all []Range) (joined []Range) {
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, r := range all {
		if n := len(joined) - 1; n >= 0 && r.Offset <= joined[n].Offset+joined[n].Length {
			joined[n].Length = max(joined[n].Length, r.Offset+r.Length-joined[n].Offset)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// clip ranges at an offset.
func clip(ranges []Range, end int64) (before []Range) {
	for _, r := range ranges {
		if r.Offset < end {
			before = append(before, Range{r.Offset, min(r.Length, end-r.Offset)})
		}
	}
	return before
}

// changedRun is how many bytes from an offset on have all changed since a moment, or all not. What the map does not
// know has changed. It knows the moment's length, and the tracked range.
func (s *source) changedRun(m *moment, tracked Range, at, most int64) (run int64, changed bool) {
	if m == nil || !s.loaded {
		return most, true
	}
	c := &s.changes
	known := m.Length
	switch {
	case at >= tracked.Offset:
		known = max(known, tracked.Offset+tracked.Length)
	case at >= known:
		return min(most, tracked.Offset-at), true
	}
	known = min(known, int64(len(c.values))<<c.shift)
	if at >= known {
		return most, true
	}
	end := min(at+most, known)
	r, last := c.span(at, end)
	changed = c.get(r) >= m.Number
	for r < last && (c.get(r) >= m.Number) == changed {
		r++
	}
	return min(r<<c.shift, end) - at, changed
}

// changes yields in order what has changed between two offsets since a moment, or was written to a view (0).
func (v *Volume) changes(since uint64, tracked Range, at, end int64, yield func(from, to int64) bool) error {
	if since == 0 && v.view != nil {
		return v.written(at, end, yield)
	}
	for m := v.source.moment(since); at < end; {
		run, changed := v.source.changedRun(m, tracked, at, end-at)
		if changed && !yield(at, at+run) {
			break
		}
		at += run
	}
	return nil
}

func (v *Volume) written(at, end int64, yield func(from, to int64) bool) error {
	w := v.view
	if s := v.source; s != nil { // its log and its plan have writes that the cache lacks
		head := s.log.head
		if s.fill.active() || !s.Within(cachePatience, func() bool { return s.log.start >= head }) {
			yield(at, end)
			return nil
		}
	}
	for from := keyOf(w.Moment, at/page, 0); ; {
		o, err := w.origin()
		if err != nil {
			return err
		}
		done := o.cache.reading()
		n, err := o.cache.scan(from)
		done()
		if err != nil || n.len() == 0 {
			return err
		}
		for i := range n.len() {
			k := n.key(i)
			offset := k.block() * page
			if k.owner() != w.Moment || offset >= end || k.number() == 0 && !yield(offset, offset+page) {
				return nil
			}
			from = k.next()
		}
	}
}

// Changes is a part of what has changed in a volume.
type Changes struct {
	Ranges []Range
	// Next is the offset to ask for, or 0 if these ranges are the last. Region is the bytes that the map tells apart.
	Next, Region int64
}

// Changes since a moment, from an offset on; since 0 means what was written to a view. A moment until limits the
// length. What the volume has grown by has changed, but for the unwritten part of what [Volume.Track] has tracked.
func (v *Volume) Changes(since, until uint64, offset int64, tracked Range, done func(Changes, error)) {
	v.set.Spawn(func() { done(v.listChanges(since, until, offset, tracked)) })
}

func (v *Volume) listChanges(since, until uint64, offset int64, tracked Range) (c Changes, err error) {
	if _, err := v.await(v.id[:]); err != nil {
		return c, err
	}
	s, end := v.source, v.length()
	switch {
	case offset < 0 || offset > end:
		return c, errors.New("the offset is outside of the volume")
	case s != nil && !s.Within(cachePatience, s.fill.planned):
		return c, errors.New("its restore has not begun yet: try again")
	case since == 0 && v.view != nil:
		c.Region = page
	case named(v.table.Snapshots, since) == nil:
		return c, errors.New("it has no such moment")
	default:
		c.Region = 1 << max(s.changes.shift, s.finest)
	}
	if m := s.moment(until); m != nil {
		end = m.Length
	}
	err = v.changes(since, tracked, offset, end, func(from, to int64) bool {
		if len(c.Ranges) == maxRanges {
			c.Next = from
			return false
		}
		c.Ranges = join(c.Ranges, from, to, math.MaxInt64)
		return true
	})
	if m := s.moment(since); err == nil && m != nil && !s.fill.active() { // a fill's plan is in neither cache nor log
		var next int64
		c.Ranges, next = s.narrow(m, c.Ranges, maxRanges)
		c.Next = cmp.Or(next, c.Next)
	}
	return c, err
}
