package target

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The copier and the scrub pass over holes, and the settler takes them out of recovery. All rely on surveys: M11.

// A lookout knows the holes ahead of a copier or a scrub.
type lookout struct {
	from, to int64
	holes    block.Spans
	busy     bool
	// forgets counts the calls of forget. A survey that began before one proves nothing.
	forgets int
}

func (l *lookout) knows(at int64) bool { return l.from <= at && at < l.to }

// dataEnd returns where a piece of data ends, at a limit at most.
func (l *lookout) dataEnd(at, limit int64) int64 {
	if !l.knows(at) {
		return limit
	}
	end, _ := l.holes.Run(at, min(limit, l.to))
	return end
}

func (l *lookout) forget() {
	l.from, l.to, l.holes = 0, 0, nil
	l.forgets++
}

// look at a range, and then call then. The lookout may know nothing afterwards.
func (l *lookout) look(m *mirror, from, to int64, rewrites bool, then func()) {
	l.forget()
	l.busy = true
	forgets := l.forgets
	m.survey(from, to, rewrites, func(holes block.Spans, end int64) {
		l.busy = false
		if forgets == l.forgets {
			l.from, l.to, l.holes = from, end, holes.AtLeast(min(block.LeastHole, int64(1)<<m.shift))
		}
		then()
	})
}

// skipsHoles reports whether background work passes over them now.
func (m *mirror) skipsHoles() bool {
	return m.sparse() && block.SkipsHoles(m.size, m.conf.GetCopyRate())
}

// surveyRegions is the most that the copier looks ahead.
const surveyRegions = 1 << 16

// atData reports whether the next piece of the open region is to be copied. If not, the copier has got on, or waits for
// a survey.
func (c *copier) atData() bool {
	m := c.m
	if !m.skipsHoles() {
		c.ahead.forget()
		return true
	}
	if !c.ahead.knows(c.at) {
		c.look()
		return false
	}
	end := min((c.region+1)<<m.shift, m.size)
	at, hole := skipHole(c.ahead.holes, c.at, end)
	c.moved += at - c.at
	c.at = at
	if c.at == end {
		c.region = none
		c.open[len(c.open)-1].all = true
		c.closeRegion(len(c.open) - 1)
	}
	return !hole
}

// look at the rest of the open region, and at those behind it that need a copy, too.
func (c *copier) look() {
	m, end := c.m, c.region+1
	for end < min(m.regions, c.region+surveyRegions) && c.needs(end) {
		end++
	}
	c.ahead.look(m, c.at, end<<m.shift, true, func() {
		before := len(c.copied)
		for _, h := range c.ahead.holes {
			c.covered(h.From, h.To)
		}
		c.moved += int64(len(c.copied)-before) << m.shift
		c.kick()
	})
}

// atData reports whether the scrub's next piece is to be read. If not, it has got on, or waits for a survey.
func (s *scrub) atData() bool {
	m := s.m
	if s.round != m.copy.round || !m.skipsHoles() {
		s.round = m.copy.round
		s.ahead.forget()
	}
	if !block.SkipsHoles(m.size, m.conf.GetCopyRate()) {
		return true
	}
	switch end, hole := skipHole(s.ahead.holes, s.to, m.size); {
	case hole:
		s.to = end
	case m.recovery.has(s.to >> m.shift):
		s.to = min(m.recovery.nextClear(s.to>>m.shift)<<m.shift, m.size)
	case m.sparse() && !s.ahead.knows(s.to):
		s.ahead.look(m, s.to, m.size, false, func() { s.kick(0) })
		return false
	default:
		return true
	}
	s.reviewed, s.settled = false, nil
	s.kick(0)
	return false
}

// A settler takes the unwritten regions out of recovery that are holes on all plexes. Then a read there writes nothing
// back, and the first write needs no copy of its region.
type settler struct {
	m    *mirror
	busy bool
	// round is that of the copier when the settler has last begun. It tries once for each table.
	round int
	found block.Spans
}

func (s *settler) kick(m *mirror) {
	s.m = m
	if !s.busy && s.round != m.copy.round && s.able() {
		s.busy, s.round, s.found = true, m.copy.round, nil
		s.look(0)
	}
}

func (s *settler) able() bool {
	m := s.m
	return !m.suspended && !m.leaving && m.refusal == nil && m.maps.closing == nil && m.countWhole() == len(m.plexes) &&
		m.sparse()
}

func (s *settler) look(from int64) {
	m := s.m
	next := m.unwritten.next(regionsOf(from, 1<<m.shift))
	switch {
	case !s.able() || s.round != m.copy.round || next < 0 && len(s.found) == 0:
		s.end()
	case next < 0:
		m.flushPlexes(s) // a hole may be in a cache
	default:
		m.survey(next<<m.shift, m.size, false, func(holes block.Spans, end int64) {
			for _, h := range holes {
				s.found = s.found.With(h.From, h.To)
			}
			s.look(end)
		})
	}
}

// flushEnded implements flusher.
func (s *settler) flushEnded(err error) {
	m := s.m
	if err == nil && s.able() && s.round == m.copy.round {
		for _, h := range s.found {
			for r := regionsOf(h.From, 1<<m.shift); r < m.regions && min((r+1)<<m.shift, m.size) <= h.To; r++ {
				if m.unwritten.has(r) {
					m.unwritten.clear(r)
					m.recovery.clear(r)
					m.maps.due = true
				}
			}
		}
		m.maps.kick()
	}
	s.end()
}

func (s *settler) end() {
	s.busy, s.found = false, nil
	s.kick(s.m)
}

// A blankSearch finds the pages of checksums that are holes on all plexes in service. A plex that comes into service
// needs only the others.
type blankSearch struct {
	block.Request
	m     *mirror
	round int
	// plexes have yet to tell all. The first one has told up to at.
	plexes []*plex
	at     int64
	until  time.Duration
	// blank has the holes of the plexes before, own those of the first one.
	blank, own block.Spans
	done       func()
}

// findBlankPages, and then call done.
func (m *mirror) findBlankPages(done func()) {
	b := &blankSearch{m: m, round: m.copy.round, at: sumsJournal, done: done}
	b.blank = block.Spans{{From: sumsJournal, To: SumsLength(m.size)}}
	b.plexes = slices.DeleteFunc(slices.Clone(m.plexes), func(p *plex) bool { return !p.inService() })
	b.next()
}

func (b *blankSearch) next() {
	m, end := b.m, SumsLength(b.m.size)
	switch {
	case m.suspended || m.refusal != nil || b.round != m.copy.round || !m.sparse():
		m.blank = blankPages{}
		b.done()
	case len(b.plexes) == 0:
		m.blank = blankPages{b.round, b.blank.Whole(page)}
		b.done()
	case b.at >= end:
		b.blank = b.blank.Intersect(b.own)
		b.plexes, b.at, b.own = b.plexes[1:], sumsJournal, nil
		b.next()
	default:
		b.until = m.deadline()
		b.Request = block.Request{Op: block.Status, Offset: b.at, Length: end - b.at, Until: &b.until, Owner: b}
		m.core.busy++
		b.plexes[0].sums.Submit(&b.Request)
	}
}

// Completed implements [block.Owner].
func (b *blankSearch) Completed(*block.Request) {
	holes, end := block.Holes(b.at, b.Extents)
	if b.Err != nil {
		holes, end = nil, SumsLength(b.m.size)
	}
	for _, h := range holes {
		b.own = b.own.With(h.From, h.To)
	}
	b.at = end
	b.next()
	b.m.core.release()
}

// blankPages are what a blankSearch has found, in bytes of the area. Pages that are written later go to the same
// plexes, so it holds as long as the table.
type blankPages struct {
	round int
	holes block.Spans
}

// markUnblank marks the pages of checksums that some plex in service may have.
func (m *mirror) markUnblank(pages bitmap) {
	if m.blank.round != m.copy.round {
		m.blank = blankPages{}
	}
	for _, x := range m.blank.holes.Gaps(sumsJournal, SumsLength(m.size)) {
		pages.setRange((x.From-sumsJournal)/page, (x.To-sumsJournal)/page)
	}
}
