package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// maxSuspectRanges limits the list of one moment. With more, all of the moment is suspect.
	maxSuspectRanges = 1024
	// longestPause between two reads of a range that fails.
	longestPause = 10 * time.Second
)

// suspectRanges are the ranges of a moment that may be unreadable. The moment is not ready until all have been read:
// S14.
type suspectRanges struct {
	// ranges are read one after the other. A fiber does that for as long as the moment is readable.
	ranges []Range
	// failure is why the last read of the first range has failed, or nil.
	failure error
}

// MarkSuspect has all moments of a source check a range that its disks have lost. They may have saved it before.
func (v *Volume) MarkSuspect(from, to int64) {
	if s := v.source; s != nil {
		for _, m := range s.moments {
			s.markSuspect(m, from, to)
		}
	}
}

// Loaded reports whether the volume has read its log, and so knows its moments.
func (v *Volume) Loaded() bool { return v.source != nil && v.source.loaded }

// MomentsTaken counts all moments that the volume ever had. A new one has yet to hear of older damage.
func (v *Volume) MomentsTaken() uint32 {
	if v.source == nil {
		return 0
	}
	return v.source.header.Current
}

func (s *source) markSuspect(m *moment, from, to int64) {
	d := &m.suspect
	from, to = from/page*page, min(pageCount(to)*page, m.Length)
	known := func(r Range) bool { return r.Offset <= from && to <= r.Offset+r.Length }
	if !m.readable() || from >= to || slices.ContainsFunc(d.ranges, known) {
		return
	}
	if len(d.ranges) >= maxSuspectRanges {
		d.ranges = append(d.ranges[:1], Range{0, m.Length})
		return
	}
	d.ranges = append(d.ranges, Range{from, to - from})
	if len(d.ranges) == 1 {
		s.Changed(s.volume.id)
		s.Spawn(func() { s.verifySuspect(m) })
	}
}

// persistSuspect has the log record whether a moment is suspect, so that a start does not forget it.
func (s *source) persistSuspect(m *moment, doubted bool) {
	if m.Doubted != doubted {
		m.Doubted, s.needsReconcile = doubted, true
		s.edits++
	}
}

// verifySuspect reads the suspect ranges of a moment until none is left.
func (s *source) verifySuspect(m *moment) {
	d := &m.suspect
	pauses := backoff.Doubling(retry, longestPause)
	over := func() bool { return s.closing() || !m.readable() }
	for len(d.ranges) > 0 && !over() {
		at := d.ranges[0].Offset
		length := min(d.ranges[0].Length, int64(min(longest, s.Memory/16))/page*page)
		err := s.probe(m, at, length)
		if (err == nil) != (d.failure == nil) {
			s.Changed(s.volume.id)
		}
		d.failure = err
		if err != nil {
			s.persistSuspect(m, m.Doubted || m.whole() && errors.Is(err, block.ErrIO))
			s.Within(pauses.Next(), over)
			continue
		}
		d.ranges[0] = Range{at + length, d.ranges[0].Length - length}
		if d.ranges[0].Length == 0 {
			d.ranges = d.ranges[1:]
		}
	}
	if !over() {
		s.persistSuspect(m, false)
		s.Changed(s.volume.id)
	}
}

func (s *source) probe(m *moment, at, length int64) error {
	b := s.Loop.Alloc(int(length))
	defer s.Loop.Free(b)
	if err := s.readMoment(m, b, at); err != nil {
		return fmt.Errorf("a read of %d bytes at offset %d failed: %w", length, at, err)
	}
	return nil
}

func (s *source) readMoment(m *moment, b []byte, at int64) error {
	if m.own {
		return s.read(s.inner, b, at)
	}
	w := &view{Point: &tablepb.Point{Volume: s.volume.id[:], Moment: m.ID}, volume: s.volume}
	o, err := w.origin()
	if err != nil {
		return err
	}
	return w.readAt(o, b, at)
}

// readable reports whether some snapshot reads as this moment. Parts of it may be suspect all the same.
func (m *moment) readable() bool { return m.whole() || m.own }

// markOwnSuspect notes a read that has failed, if the volume is a snapshot with disks of its own.
func (s *source) markOwnSuspect(r *block.Request) {
	for _, m := range s.moments {
		if m.own {
			s.markSuspect(m, r.Offset, r.End())
		}
	}
}

// markAllSuspect marks all moments of a cache that has lost pages.
func (c *cache) markAllSuspect() {
	for _, r := range c.rows {
		if s, m := c.holder(r.ID); m != nil {
			s.markSuspect(m, 0, m.Length)
			s.persistSuspect(m, m.whole())
		}
	}
}
