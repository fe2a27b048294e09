package snapshot

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A dirty bitmap names where a volume may differ from a snapshot as that is now: what the source has changed since, and
// what was written to either of the two. Memory names the regions, and what it does not know has changed. The
// cache narrows them down to blocks.

// A changeRun is so many bytes that have all changed, or all not.
type changeRun struct {
	length  int64
	changed bool
}

// parent is the source that a view shows, or nil if there is none.
func (v *Volume) parent() *source {
	if v.view == nil || v.set.served(v.view.Volume) == nil {
		return nil
	}
	return v.set.served(v.view.Volume).source
}

// inherited are the named moments of a view's source, up to the view's own.
func (v *Volume) inherited() (moments []*tablepb.Moment) {
	p := v.parent()
	if p == nil {
		return nil
	}
	own := p.moment(v.view.Moment)
	for _, wanted := range p.wanted.Moments {
		if m := p.moment(wanted.Id); own != nil && m != nil && m.Number < own.Number {
			moments = append(moments, wanted)
		}
	}
	return moments
}

// Bitmaps names the moments since which Dirty knows the changes: the volume's own, and for a view the older ones of
// its source.
func (v *Volume) Bitmaps() (names []string) {
	for _, m := range slices.Concat(v.table.GetSnapshots().GetMoments(), v.inherited()) {
		if m.Name != "" {
			names = append(names, m.Name)
		}
	}
	return names
}

// Dirty tells in order where, within a range, the volume may differ from a snapshot. The answer goes up to end, which
// is early if there are more than about most ranges.
func (v *Volume) Dirty(name string, within Range, most int, done func(dirty []Range, end int64)) {
	v.set.Spawn(func() { done(v.dirty(name, within, most)) })
}

func (v *Volume) dirty(name string, within Range, most int) (dirty []Range, end int64) {
	end = within.Offset + within.Length
	causes := v.divergences(name)
	coarse := make([][]Range, len(causes))
	for i, d := range causes { // all at one instant, since narrowing may wait
		coarse[i], end = d.ranges(within.Offset, end, most)
	}
	for i, d := range causes {
		parts, next := clip(coarse[i], end), int64(0)
		if d.narrow != nil {
			parts, next = d.narrow(parts, most)
		}
		dirty, end = append(dirty, parts...), cmp.Or(next, end)
	}
	return clip(Union(dirty), end), end
}

// A divergence is one cause for which a volume may differ from a snapshot.
type divergence struct {
	// run tells by regions, from memory.
	run func(at, most int64) changeRun
	// narrow regions down to blocks, as [source.narrow] does; nil: nothing can.
	narrow func(ranges []Range, most int) (parts []Range, next int64)
}

// everywhere stands for what nobody knows.
var everywhere = []divergence{{run: func(_, most int64) changeRun { return changeRun{most, true} }}}

// ranges that have changed between two offsets. It returns up to most of them, and where it has stopped.
func (d divergence) ranges(at, end int64, most int) (ranges []Range, stopped int64) {
	for at < end && len(ranges) < most {
		r := d.run(at, end-at)
		if r.changed {
			ranges = join(ranges, at, at+r.length, math.MaxInt64)
		}
		at += r.length
	}
	return ranges, at
}

func (v *Volume) divergences(name string) []divergence {
	for _, m := range v.table.GetSnapshots().GetMoments() {
		if s := v.source; m.Name == name && s != nil && s.fill.planned() {
			return append(s.snapshotWrites(m), s.writesSince(m.Id))
		}
	}
	for _, m := range v.inherited() {
		if p, own := v.parent(), v.view.Moment; m.Name == name && v.logEmpty() {
			return append(p.snapshotWrites(m), p.writesBetween(m.Id, own), p.viewWrites(own))
		}
	}
	return everywhere
}

func (s *source) changedSince(id uint64) func(at, most int64) changeRun {
	return func(at, most int64) changeRun {
		length, changed := s.changedRun(s.moment(id), Range{}, at, most)
		return changeRun{length, changed}
	}
}

// writesSince a moment, to the source.
func (s *source) writesSince(id uint64) divergence {
	d := divergence{run: s.changedSince(id)}
	if !s.fill.active() { // a fill's plan is in neither cache nor log
		d.narrow = func(ranges []Range, most int) ([]Range, int64) { return s.narrow(s.moment(id), ranges, most) }
	}
	return d
}

// writesBetween two moments, to the source. Its map can't tell them from later ones, but the cache can.
func (s *source) writesBetween(older, newer uint64) divergence {
	return divergence{s.changedSince(older), func(ranges []Range, most int) ([]Range, int64) {
		return s.narrowBetween(s.moment(older), s.moment(newer), ranges, most)
	}}
}

// viewWrites are those to the view of a moment, as far as the cache has them.
func (s *source) viewWrites(id uint64) divergence {
	return divergence{
		func(at, most int64) changeRun { return s.writtenToView(id, at, most) },
		func(ranges []Range, most int) ([]Range, int64) { return s.narrowWritten(s.moment(id), ranges, most) },
	}
}

// snapshotWrites are those to the snapshot of one of the source's moments.
func (s *source) snapshotWrites(m *tablepb.Moment) []divergence {
	shown := s.served(m.Volume)
	switch {
	case m.Own != 0 && shown != nil && shown.source != nil && shown.source.fill.planned():
		return []divergence{{run: shown.source.changedSince(m.Own)}}
	case m.Own != 0, m.Logged && (shown == nil || !shown.logEmpty()):
		return slices.Clone(everywhere)
	case m.Saved:
		return []divergence{s.viewWrites(m.Id)}
	}
	return nil
}

// logEmpty reports whether the cache has all that was written to a view.
func (v *Volume) logEmpty() bool {
	s := v.source
	return s == nil || s.loaded && s.log.empty() && s.wanted.Fill == nil
}

func (s *source) writtenToView(id uint64, at, most int64) changeRun {
	c, m := s.cache(), s.moment(id)
	if c == nil || m == nil {
		return changeRun{most, true}
	}
	r, why := c.rowOf(m)
	if why == 0 && !r.Touched {
		return changeRun{most, false}
	}
	w := c.written[id]
	if why != 0 || w == nil || !w.complete {
		return changeRun{most, true}
	}
	region := at >> c.finest
	changed := w.has(region)
	for region<<c.finest < at+most && w.has(region) == changed {
		region++
		if !changed && w.words[region/64] == 0 {
			region = (region/64 + 1) * 64
		}
	}
	return changeRun{min(region<<c.finest-at, most), changed}
}

// writtenRegions of a view. The index has the same, but not in memory.
type writtenRegions struct {
	words    map[int64]uint64
	complete bool
}

func (w *writtenRegions) has(region int64) bool { return w.words[region/64]>>(region%64)&1 != 0 }
func (w *writtenRegions) add(region int64)      { w.words[region/64] |= 1 << (region % 64) }

// noteWritten before items are committed to a view.
func (c *cache) noteWritten(r row, items []item) {
	if !r.Touched {
		c.written[r.ID] = &writtenRegions{words: map[int64]uint64{}, complete: true}
	}
	for _, it := range items {
		c.written[r.ID].add(it.block * page >> c.finest)
	}
}

// listWritten reads in the background what views were written before the cache was loaded.
func (c *cache) listWritten() {
	c.written = map[uint64]*writtenRegions{}
	for _, r := range c.rows {
		if !r.Touched {
			continue
		}
		w := &writtenRegions{words: map[int64]uint64{}}
		c.written[r.ID] = w
		c.Spawn(func() {
			err := c.eachOf(r.ID, func(k key, _ ref) bool {
				if k.number() == 0 {
					w.add(k.block() * page >> c.finest)
				}
				return true
			})
			w.complete = err == nil
		})
	}
}

// eachOf calls f with the entries of a family or a view, in order, for as long as it returns true.
func (c *cache) eachOf(owner uint64, f func(key, ref) bool) error {
	for from := keyOf(owner, 0, 0); c.loaded; {
		done := c.reading()
		n, err := c.scan(from)
		done()
		if err != nil || n.len() == 0 {
			return err
		}
		for i := range n.len() {
			if n.key(i).owner() != owner || !f(n.key(i), n.ref(i)) {
				return nil
			}
		}
		from = n.key(n.len() - 1).next()
	}
	return errUnloaded
}
