package snapshot

import (
	"cmp"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Holes are found as blocks are read. What the log or the cache has is data, and the home tells of the rest.

// holesOf asks a device for its holes between two offsets. It returns them, and where its answer ends.
func (s *Set) holesOf(d device, from, to int64) (holes block.Spans, end int64, _ error) {
	q := s.ask(d, &block.Request{Op: block.Status, Offset: from, Length: to - from})
	if q.Err != nil {
		return nil, min(to, from+block.Unsure), q.Err
	}
	holes, end = block.Holes(from, q.Extents)
	return holes, end, nil
}

// ask a device, and return the answered copy of the request.
func (s *Set) ask(d device, r *block.Request) *block.Request {
	q := &question{set: s, Request: *r}
	q.Owner = q
	d(&q.Request)
	s.Until(func() bool { return q.answered })
	return &q.Request
}

type question struct {
	block.Request
	set      *Set
	answered bool
}

// Completed implements [block.Owner].
func (q *question) Completed(*block.Request) {
	q.answered = true
	q.set.Wake()
}

// spans returns the blocks of a request that the log has.
func (l *log) spans(r *block.Request) (all block.Spans) {
	if !l.has(r) {
		return nil
	}
	for _, b := range l.blocksBetween(r.Offset, r.End()) {
		all = all.With(b*page, (b+1)*page)
	}
	return all
}

func (w *view) status(r *block.Request) error {
	holes, end, err := w.holes(r.Offset/page*page, pageCount(r.End())*page)
	if err == nil {
		r.Extents = block.Describe(r.Extents, holes, r.Offset, min(end, r.End()))
	}
	return err
}

// holes of a view, in whole pages. It asks the home first, and the cache afterwards: S4.
func (w *view) holes(from, to int64) (holes block.Spans, end int64, _ error) {
	unsure := min(to, from+block.Unsure)
	o, err := w.origin()
	if err != nil || to > o.moment.Length {
		return nil, unsure, cmp.Or(err, block.ErrInvalid)
	}
	holes, end, _ = o.cache.holesOf(o.source.volume.home, from, to) // the cache may have what can't be read there
	holes, end = holes.Whole(page), pageCount(end)*page
	r, err := o.row()
	if err == nil {
		holes, end, err = o.cache.withoutEntries(holes, end, r.Family, r.Number)
	}
	if err == nil && !w.asTaken {
		holes, end, err = o.cache.withoutEntries(holes, end, r.ID, 0)
	}
	if err != nil { // reads find out what that costs
		holes, end = nil, unsure
	}
	_, broken := o.row()
	return holes, end, broken
}

// mostEntries of the index are looked at for one answer.
const mostEntries = 4096

// withoutEntries takes the blocks out of some holes for which an owner has other content than zeroes, from a number on.
// It may move their end closer.
func (c *cache) withoutEntries(holes block.Spans, end int64, owner uint64, number uint32) (block.Spans, int64, error) {
	if len(holes) == 0 {
		return nil, end, nil
	}
	var data block.Spans
	first := holes[0].From / page
	for from, seen := keyOf(owner, first, 0), 0; ; {
		if !c.loaded {
			return nil, 0, errUnloaded
		}
		done := c.reading()
		n, err := c.scan(from)
		done()
		if err != nil || n.len() == 0 {
			return holes.Without(data), end, err
		}
		for i := range n.len() {
			k := n.key(i)
			at := k.block() * page
			if k.owner() != owner || at >= end {
				return holes.Without(data), end, nil
			}
			if seen >= mostEntries && k.block() > first {
				return holes.Within(0, at).Without(data), at, nil
			}
			if k.number() >= number && n.ref(i).Slot != slotZero {
				data = data.With(at, at+page)
			}
			from = k.next()
			seen++
		}
	}
}

// status of a volume that is being filled. What the original says counts only if it is still not copied.
func (f *fill) status(from *tablepb.Point, r *block.Request) error {
	s := f.source
	for {
		var holes block.Spans
		var err error
		end, isPending := f.regionRun(r.Offset, r.End())
		if isPending {
			holes, end, err = f.holesOfOriginal(from, r.Offset/page*page, pageCount(end)*page)
			if still, there := f.regionRun(r.Offset, end); !there || still < end {
				continue
			}
		} else {
			holes, end, err = s.holesOf(s.inner, r.Offset, end)
		}
		if err == nil {
			r.Extents = block.Describe(r.Extents, holes, r.Offset, min(end, r.End()))
		}
		return err
	}
}

// regionRun returns up to where all from an offset on is pending, or all is not.
func (f *fill) regionRun(at, limit int64) (end int64, isPending bool) {
	length, shift := f.source.header.FillLength, f.plan.shift
	is := func(at int64) bool { return at < length && f.plan.get(at>>shift) == pending }
	isPending = is(at)
	for end = at; end < min(limit, length) && is(end) == isPending; {
		end = min((end>>shift+1)<<shift, length)
	}
	if end >= length && !isPending {
		return limit, false
	}
	return min(end, limit), isPending
}

// holesOfOriginal is to holes what readFrom is to data.
func (f *fill) holesOfOriginal(original *tablepb.Point, from, to int64) (block.Spans, int64, error) {
	s := f.source
	if original.Moment != 0 {
		w := &view{Point: original, volume: s.volume, asTaken: true}
		holes, end, err := w.holes(from, to)
		return holes, end, cmp.Or(err, w.intact(s))
	}
	v, err := s.volume.await(original.Volume)
	if err != nil {
		return nil, min(to, from+block.Unsure), err
	}
	holes, end, err := s.holesOf(f.deviceOf(v), from, to)
	return holes, pageCount(end) * page, cmp.Or(err, v.view.intact(s))
}

// commonHoles are those that the original and the volume both have, so that nothing is to be copied there. It returns
// how far it has looked.
func (f *fill) commonHoles(original *tablepb.Point, from, to int64) (block.Spans, int64) {
	s := f.source
	if f.rewrites(original) || !block.SkipsHoles(s.header.FillLength, s.wanted.Fill.GetRate()) {
		return nil, to
	}
	theirs, end, err := f.holesOfOriginal(original, from, to)
	if err != nil {
		return nil, to // the copy meets it again
	}
	if len(theirs) == 0 {
		return nil, end
	}
	ours, end, _ := s.holesOf(s.inner, from, end)
	least := min(block.LeastHole, int64(1)<<f.plan.shift)
	return ours.Intersect(theirs).Whole(page).AtLeast(least), pageCount(end) * page
}

// withoutCommonHoles returns the rest of some ranges.
func (f *fill) withoutCommonHoles(original *tablepb.Point, ranges []Range) (rest []Range) {
	for _, r := range ranges {
		for at, end := r.Offset, r.Offset+r.Length; at < end; {
			var holes block.Spans
			to := end
			if end-at >= min(block.LeastHole, int64(1)<<f.plan.shift) {
				holes, to = f.commonHoles(original, at, end)
			}
			for _, x := range holes.Gaps(at, to) {
				rest = append(rest, Range{x.From, x.To - x.From})
			}
			at = to
		}
	}
	return rest
}

// holesAhead returns the common holes of the next pending regions from the cursor on.
func (f *fill) holesAhead(original *tablepb.Point) block.Spans {
	length, shift := f.source.header.FillLength, f.plan.shift
	at := f.cursor << shift
	if end, isPending := f.regionRun(at, length); !isPending {
		at = end
	}
	end, isPending := f.regionRun(at, length)
	if !isPending {
		return nil
	}
	holes, _ := f.commonHoles(original, at, end)
	return holes
}
