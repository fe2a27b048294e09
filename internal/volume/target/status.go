package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// A mirrorStatus is a user's request for the holes of a mirror.
type mirrorStatus struct {
	m    *mirror
	user *block.Request
}

// resume implements [step].
func (s *mirrorStatus) resume() {
	switch m, r := s.m, s.user; {
	case m.refusal != nil:
		s.abandon(m.refusal)
	case m.suspended:
		m.wait(&m.deferred, s)
	case !m.sparse():
		s.surveyed(nil, r.End())
	default:
		m.survey(r.Offset, r.End(), false, s.surveyed)
	}
}

// abandon implements [step].
func (s *mirrorStatus) abandon(err error) { s.m.finish(s.user, err) }

func (s *mirrorStatus) surveyed(holes block.Spans, end int64) {
	m, r := s.m, s.user
	switch {
	case end == 0:
		s.resume()
		return
	case m.failing(): // after a crash the failed plex would be read again
		holes, end = nil, min(end, r.Offset+block.Unsure)
	case m.degraded(): // a plex that is away may return with leftovers where nobody has written
		holes = holes.Without(m.spans(m.unwritten, r.Offset, end))
	}
	r.Extents = block.Describe(r.Extents, holes, r.Offset, min(end, r.End()))
	m.finish(r, nil)
}

// A stripeStatus asks all columns, and lays their answers side by side.
type stripeStatus struct {
	s    *stripe
	user *block.Request
	// columns has an entry for each column, with the length 0 if the range does not touch that.
	columns []block.Request
	left    int
	err     error
}

func (s *stripe) status(r *block.Request) {
	q := &stripeStatus{s: s, user: r, columns: make([]block.Request, len(s.columns))}
	for i := range q.columns {
		from, to := s.inColumn(i, r.Offset), s.inColumn(i, r.End())
		q.columns[i] = block.Request{Op: block.Status, Offset: from, Length: to - from, Until: r.Until, Owner: q}
		if from < to {
			q.left++
		}
	}
	s.core.busy += q.left - 1
	for i := range q.columns {
		if q.columns[i].Length > 0 {
			s.columns[i].Submit(&q.columns[i])
		}
	}
}

// inColumn returns the first offset of a column that does not lie before an offset of the stripe.
func (s *stripe) inColumn(column int, offset int64) int64 {
	own, at := locateInStripe(offset, len(s.columns), s.shift)
	switch row := at >> s.shift; {
	case column < own:
		return (row + 1) << s.shift
	case column > own:
		return row << s.shift
	}
	return at
}

// inStripe returns where an offset of a column lies in the stripe.
func (s *stripe) inStripe(column int, at int64) int64 {
	return (at>>s.shift*int64(len(s.columns))+int64(column))<<s.shift + at&(1<<s.shift-1)
}

// Completed implements [block.Owner].
func (q *stripeStatus) Completed(r *block.Request) {
	if q.err == nil {
		q.err = r.Err
	}
	q.left--
	if q.left > 0 {
		q.s.core.release()
		return
	}
	if q.err == nil {
		q.merge()
	}
	q.s.core.Loop.Complete(q.user, q.err)
}

func (q *stripeStatus) merge() {
	s, r := q.s, q.user
	holes := make([]block.Spans, len(q.columns))
	ends := make([]int64, len(q.columns))
	for i := range q.columns {
		holes[i], ends[i] = block.Holes(s.inColumn(i, r.Offset), q.columns[i].Extents)
	}
	for at := r.Offset; at < r.End() && len(r.Extents) < block.MostExtents; {
		own, inner := locateInStripe(at, len(s.columns), s.shift)
		if inner >= ends[own] {
			return
		}
		// The extent ends where the first column turns to the other kind, or has not told more.
		_, hole := holes[own].Run(inner, ends[own])
		next := r.End()
		for i := range holes {
			turns := s.inColumn(i, at)
			if end, same := holes[i].Run(turns, ends[i]); same == hole {
				turns = max(turns, end)
			}
			next = min(next, s.inStripe(i, turns))
		}
		r.Extents = append(r.Extents, block.Extent{Length: next - at, Hole: hole, Zero: hole})
		at = next
	}
}
