package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// longHoleUnits is the longest hole of one patch for a member that can tell its own holes.
	longHoleUnits = 16 << 10
	// leastDiscardUnits is the shortest discard that is worth a look for holes.
	leastDiscardUnits = 4
)

// holesOf asks for the holes between two offsets. It returns their whole pages, and where the answer ends.
func (h *Host) holesOf(device func(*block.Request), from, to int64) (holes block.Spans, end int64) {
	q := &block.Request{Op: block.Status, Offset: from, Length: to - from}
	if h.do(device, q) != nil {
		return nil, min(to, logformat.WholePages(from+block.Unsure))
	}
	holes, end = block.Holes(from, q.Extents)
	return holes.Whole(page), min(to, logformat.WholePages(end))
}

// holesNow are those that a user would be told.
func (r *replica) holesNow(v *Volume, from, to int64) (holes block.Spans, end int64) {
	return r.holesOf(func(q *block.Request) { r.reader.Read(v.bare(), q) }, from, to)
}

// knownHoles are the last answer that a pass has got. It may be old: the member gets all later writes from the log.
type knownHoles struct {
	volume   uint32
	from, to int64
	holes    block.Spans
}

// longestHole that the member takes in one patch, or 0 if it has to compare everything.
func (s *sender) longestHole() int64 {
	switch r := s.replica; {
	case s.ack.GetLongestHole() >= page:
		return min(s.ack.LongestHole/page*page, longHoleUnits*r.unit)
	case s.asked.Unkept:
		return parts.HoleUnits * r.unit
	}
	return 0
}

// cut the next job off a span: a hole, or a chunk to compare.
func (s *sender) cut(x logformat.Span) *job {
	r, k := s.replica, &s.ahead
	j := &job{Span: logformat.Span{Volume: x.Volume, Offset: x.Offset, Length: min(x.Length, r.chunkSize())}}
	v, end := r.volume(x.Volume.Number), x.Offset+x.Length
	if s.longestHole() == 0 || v == nil || v.length() < end {
		return j
	}
	if k.volume != x.Volume.Number || x.Offset < k.from || x.Offset >= k.to {
		holes, to := r.holesNow(v, x.Offset, end)
		*k = knownHoles{x.Volume.Number, x.Offset, to, holes.AtLeast(min(block.LeastHole, r.chunkSize()))}
	}
	to, hole := k.holes.Run(x.Offset, min(end, k.to))
	if hole {
		j.Length, j.long = s.longestHole(), s.ack.GetLongestHole() >= page
	}
	j.Length, j.hole = min(j.Length, to-x.Offset), hole
	return j
}

// longestHole tells the Primary that this member zeroes only what is no hole here, if it can.
func (s *session) longestHole() int64 {
	blind := func(v *Volume) bool { return !v.body.Info().Sparse }
	if !s.ready || slices.ContainsFunc(s.bound, blind) {
		return 0
	}
	return longHoleUnits * s.unit
}

// clearHoles zeroes what this member has where some patches name holes.
func (s *session) clearHoles(all []delivery) error {
	for _, d := range all {
		if p := d.frame.GetPatch(); p.GetHole() {
			if err := s.clearHole(p.Chunk); err != nil {
				return err
			}
		}
	}
	if !s.await(func() bool { return s.applyPauses == 0 }) { // one may have begun meanwhile
		return errStopped
	}
	return nil
}

func (s *session) clearHole(c *replicapb.Chunk) error {
	v, config, err := s.locate(c, longHoleUnits*s.unit)
	if err != nil {
		return err
	}
	end := c.Offset + c.Length
	for at := c.Offset; at < end; {
		holes, to := s.holesOf(v.below, at, end)
		for _, x := range holes.Gaps(at, to) {
			if err := s.zeroData(v, config, x); err != nil {
				return err
			}
		}
		at = to
	}
	v.dirty = true // a hole may be in a cache
	for _, b := range s.mender.Bad.Sorted() {
		if b.Volume == c.Volume && c.Offset <= b.Offset && b.Offset+mending.BlockLength(v.bare(), b.Offset) <= end {
			s.mender.Bad.NoteSound(b)
		}
	}
	return nil
}

// zeroData in pieces, for each of which the kept snapshots have room: L9.
func (s *session) zeroData(v *Volume, config *replicapb.Volume, x block.Span) error {
	for at := x.From; at < x.To; {
		length := min(x.To-at, parts.HoleUnits*s.unit)
		if s.Header().Repair.GetLabel() != "" {
			length = min(length, s.unit)
			if err := s.mendBeforeZeroing(v, at, length); err != nil {
				return fmt.Errorf("volume %s can't be read on the Secondary: %w", config.Name, err)
			}
		}
		goesOn := s.needs.AwaitRoom(length, s.alive) && s.await(func() bool { return s.applyPauses == 0 })
		if !goesOn || s.volume(config.Number) != v {
			return errors.New("its volumes are not served")
		}
		s.notePatched(v)
		s.patching = true
		err := s.do(v.below, &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: at, Length: length})
		s.patching, v.dirty = false, true
		if err != nil {
			return fmt.Errorf("volume %s %w on the Secondary: %w", config.Name, errUnwritable, err)
		}
		at += length
	}
	return nil
}

func (s *session) notePatched(v *Volume) {
	if s.patched == nil {
		s.patched = map[uint32]bool{}
	}
	s.patched[v.number()] = true
}

// mendBeforeZeroing keeps bad blocks out of the snapshots.
func (s *session) mendBeforeZeroing(v *Volume, at, length int64) error {
	buffer := s.Loop.Alloc(int(length))
	defer s.Loop.Free(buffer)
	_, err := s.readOwn(v, at, buffer)
	return err
}

// isDiscard reports whether a user's request may leave out what is a hole already. mkfs discards all of a new volume.
func (v *Volume) isDiscard(q *block.Request) bool {
	return q.Op == block.Zero && q.Flags&(block.Unmap|block.FUA) == block.Unmap &&
		q.Length >= leastDiscardUnits*v.host.unit && v.skipsHoles()
}

func (v *Volume) skipsHoles() bool {
	r := v.owner
	everyWrite := func(l *link) bool { return l.settings().GetEveryWrite() }
	return r != nil && r.open && r.primary() && !r.starting && !r.table.Leaving && v.body.Info().Sparse &&
		!slices.ContainsFunc(r.links, everyWrite)
}

// discard the parts of a range that are no holes.
func (v *Volume) discard(q *block.Request) (err error) {
	h := v.host
	zero := func(from, to int64) error {
		return h.do(v.submit, &block.Request{Op: block.Zero, Flags: q.Flags, Offset: from, Length: to - from})
	}
	for at := q.Offset; at < q.End() && err == nil; {
		r := v.owner
		if !v.skipsHoles() {
			return zero(at, q.End())
		}
		epoch := r.epochEnd
		holes, to := h.holesOf(v.submit, at, q.End())
		if v.owner != r || !v.skipsHoles() || r.epochEnd != epoch {
			continue
		}
		// An earlier discard that nobody has been told of may have made the hole. The next flush must cover that.
		r.acknowledged = max(r.acknowledged, r.Durable())
		for _, x := range holes.AtLeast(h.unit).Gaps(at, to) {
			if err == nil {
				err = zero(x.From, x.To)
			}
		}
		at = to
	}
	return err
}
