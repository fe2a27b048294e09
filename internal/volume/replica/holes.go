package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// longHoleUnits is the longest hole of one patch for a member that can tell its own holes.
	longHoleUnits = 16 << 10
	// loggedHoleUnits of an added volume are zeroed through the log at a time.
	loggedHoleUnits = 1 << 10
	// leastDiscardUnits is the shortest discard that is worth a look for holes.
	leastDiscardUnits = 4
)

// status of a volume. Data that only the log has, and lost blocks, are no holes.
func (r *replica) status(v *Volume, q *block.Request) {
	var data []block.Span
	for e := range r.index.overlapping(v.number(), q.Offset, q.End()) {
		if e.flags&flagZero == 0 {
			data = append(data, block.Span{From: e.offset, To: e.end()})
		}
	}
	for at := range r.bad {
		if at.volume == v.number() {
			data = append(data, block.Span{From: at.offset, To: at.offset + page})
		}
	}
	block.MaskHoles(q, block.Joined(data))
	v.below(q)
}

// holesOf asks for the holes between two offsets. It returns their whole pages, and where the answer ends.
func (h *Host) holesOf(device func(*block.Request), from, to int64) (holes block.Spans, end int64) {
	q := &block.Request{Op: block.Status, Offset: from, Length: to - from}
	if h.do(device, q) != nil {
		return nil, min(to, roundUpToPage(from+block.Unsure))
	}
	holes, end = block.Holes(from, q.Extents)
	return holes.Whole(page), min(to, roundUpToPage(end))
}

// holesNow are those that a user would be told.
func (r *replica) holesNow(v *Volume, from, to int64) (holes block.Spans, end int64) {
	return r.holesOf(func(q *block.Request) { r.read(v, q) }, from, to)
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
		return holeUnits * r.unit
	}
	return 0
}

// cut the next job off a span: a hole, or a chunk to compare.
func (s *sender) cut(x span) *job {
	r, k := s.replica, &s.ahead
	j := &job{span: span{x.volume, x.offset, min(x.length, r.chunkSize())}}
	v, end := r.volume(x.volume.Number), x.offset+x.length
	if s.longestHole() == 0 || v == nil || v.length() < end {
		return j
	}
	if k.volume != x.volume.Number || x.offset < k.from || x.offset >= k.to {
		holes, to := r.holesNow(v, x.offset, end)
		*k = knownHoles{x.volume.Number, x.offset, to, holes.AtLeast(min(block.LeastHole, r.chunkSize()))}
	}
	to, hole := k.holes.Run(x.offset, min(end, k.to))
	if hole {
		j.length, j.long = s.longestHole(), s.ack.GetLongestHole() >= page
	}
	j.length, j.hole = min(j.length, to-x.offset), hole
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
	for _, b := range slices.Collect(maps.Keys(s.bad)) {
		if b.volume == c.Volume && c.Offset <= b.offset && b.offset+v.blockLength(b.offset) <= end {
			s.noteSound(b)
		}
	}
	return nil
}

// zeroData in pieces, for each of which the kept snapshots have room: L9.
func (s *session) zeroData(v *Volume, config *replicapb.Volume, x block.Span) error {
	for at := x.From; at < x.To; {
		length := min(x.To-at, holeUnits*s.unit)
		if s.header.Repair.GetLabel() != "" {
			length = min(length, s.unit)
			if err := s.mendBeforeZeroing(v, at, length); err != nil {
				return fmt.Errorf("volume %s can't be read on the Secondary: %w", config.Name, err)
			}
		}
		goesOn := s.awaitRoom(length, s.alive) && s.await(func() bool { return s.applyPauses == 0 })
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

// holeAt returns the length of the hole at the beginning of a span, if that is longer than a piece that is copied.
func (r *replica) holeAt(x span) int64 {
	v := r.volume(x.volume.Number)
	if v == nil || !v.body.Info().Sparse || v.length() < x.offset+x.length {
		return 0
	}
	holes, end := r.holesNow(v, x.offset, x.offset+x.length)
	if to, hole := holes.Run(x.offset, end); hole && to-x.offset >= r.unit/2 {
		return to - x.offset
	}
	return 0
}

// copyNext piece of an added or grown volume, and return its length.
func (r *replica) copyNext(v *replicapb.Volume, at int64) (int64, error) {
	hole := span{v, at, min(v.Length-at, loggedHoleUnits*r.unit)}
	hole.length = r.holeAt(hole)
	if hole.length > 0 {
		if err := r.copySpan(hole, true); err != errWritten {
			return hole.length, err
		}
	}
	x := span{v, at, min(r.unit/2, v.Length-at)}
	return x.length, r.copySpan(x, false)
}

var errWritten = errors.New("the hole has been written to")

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
		r.acknowledged = max(r.acknowledged, r.durable)
		for _, x := range holes.AtLeast(h.unit).Gaps(at, to) {
			if err == nil {
				err = zero(x.From, x.To)
			}
		}
		at = to
	}
	return err
}
