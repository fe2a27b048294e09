package snapshot

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Track has the change map durably cover a length before the volume grows to it. Whoever serves the volume then notes
// the writes to its new space, so that need not count as changed.
func (v *Volume) Track(length int64, done func(error)) {
	v.set.Spawn(func() { done(v.track(length)) })
}

func (v *Volume) track(length int64) error {
	s := v.source
	if s == nil || !s.loaded || !s.tracking || length < v.length() {
		return errors.New("it has no snapshots, or the new size is smaller than the current one")
	}
	if s.changes.count(length) <= s.changes.capacity() {
		return s.cover(length)
	}
	// Regions can be joined only while nobody writes. A taking of no moments sees to that.
	t := &Taking{set: v.set, sources: []*source{s}, moments: [][]*tablepb.Moment{nil}, growsTo: length}
	defer v.set.After(cachePatience, t.Release)()
	defer t.Release()
	return t.take()
}

// cover so many bytes with the change map. A new map has room for four times as many.
func (s *source) cover(length int64) error {
	defer s.Lock(&s.covering)()
	if err := s.writeHeader(); err != nil { // the header must say how large the regions are
		return err
	}
	if !s.tracking {
		s.changes.reset(4 * length)
	}
	if s.changes.count(length) > s.changes.capacity() {
		if err := s.coarsen(length); err != nil {
			return err
		}
	}
	s.changes.extend(length)
	if err := s.changes.write(); err != nil || !s.tracking || int(s.header.Regions) == len(s.changes.values) {
		return err
	}
	s.header.Regions = uint32(len(s.changes.values))
	s.edits++
	return s.writeHeader()
}

// coarsen the change map of a volume that has outgrown it. While the header changes, the whole map says "changed",
// which is true for regions of any size (S7).
func (s *source) coarsen(length int64) error {
	m := &s.changes
	current := s.header.Current
	writes := s.writes
	old := make([]uint32, len(m.values))
	oldShift := m.shift
	for r := range old {
		old[r] = m.get(int64(r))
	}
	m.extend(length)
	m.raise(0, length, current)
	if err := m.write(); err != nil {
		return err
	}
	unlock := s.Lock(&m.writing)
	for m.count(length) > m.capacity() {
		m.shift++
	}
	m.values = m.values[:m.count(length)]
	unlock()
	s.header.Shift, s.header.Regions = m.shift, uint32(len(m.values))
	s.edits++
	// If the hold has run out, users may have written where the old values say that nobody has.
	if err := s.writeHeader(); err != nil || writes != s.writes {
		return err
	}
	each := 1 << (m.shift - oldShift)
	for r := range m.values {
		newest := uint32(0)
		for _, value := range old[min(r*each, len(old)):min((r+1)*each, len(old))] {
			newest = max(newest, value)
		}
		m.put(int64(r), newest)
	}
	return nil
}
