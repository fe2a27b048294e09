package snapshot

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A dirty bitmap names where a volume may differ from a snapshot as that is now: what the source has changed since, and
// what was written to either of the two. Requests for it can't wait, so what memory does not know has changed.

// A changeRun is so many bytes that have all changed, or all not.
type changeRun struct {
	length  int64
	changed bool
}

// or is a stretch of what has changed in either of two that begin at one offset.
func (a changeRun) or(b changeRun) changeRun {
	switch {
	case a.changed && b.changed:
		return changeRun{max(a.length, b.length), true}
	case a.changed:
		return a
	case b.changed:
		return b
	}
	return changeRun{min(a.length, b.length), false}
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

// Bitmaps names the moments since which Changed knows the changes: the volume's own, and for a view the older ones of
// its source.
func (v *Volume) Bitmaps() (names []string) {
	for _, m := range slices.Concat(v.table.GetSnapshots().GetMoments(), v.inherited()) {
		if m.Name != "" {
			names = append(names, m.Name)
		}
	}
	return names
}

// Changed returns how many bytes from an offset on may all differ from a snapshot, or all do not.
func (v *Volume) Changed(name string, offset, length int64) (run int64, changed bool) {
	for _, m := range v.table.GetSnapshots().GetMoments() {
		if m.Name == name && v.source.fill.planned() {
			x := v.source.diverged(m, offset, length)
			return x.length, x.changed
		}
	}
	for _, m := range v.inherited() {
		p := v.parent()
		if m.Name == name && v.logEmpty() {
			x := p.diverged(m, offset, length).or(p.writtenToView(v.view.Moment, offset, length))
			return x.length, x.changed
		}
	}
	return length, true
}

func (s *source) changedSince(id uint64, at, most int64) changeRun {
	length, changed := s.changedRun(s.moment(id), Range{}, at, most)
	return changeRun{length, changed}
}

// diverged is where the source and the snapshot of one of its moments may differ.
func (s *source) diverged(m *tablepb.Moment, at, most int64) changeRun {
	since := s.changedSince(m.Id, at, most)
	shown := s.served(m.Volume)
	switch {
	case m.Own != 0 && shown != nil && shown.source != nil && shown.source.fill.planned():
		return since.or(shown.source.changedSince(m.Own, at, most))
	case m.Own != 0, m.Logged && (shown == nil || !shown.logEmpty()):
		return changeRun{most, true}
	case m.Saved:
		return since.or(s.writtenToView(m.Id, at, most))
	}
	return since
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
