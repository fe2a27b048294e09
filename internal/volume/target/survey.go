package target

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A survey finds the holes of a mirror: whole blocks that are holes on all plexes in service, and whose checksums do
// not say otherwise (M11). It takes no lock. A write that comes meanwhile goes to all these plexes, so they stay alike.
type survey struct {
	m *mirror
	// from is a multiple of page. to comes closer with each answer that ends early.
	from, to int64
	round    int
	// rewrites is true if the checksums of holes in recovery are to be made alike on all plexes.
	rewrites bool
	done     func(holes block.Spans, end int64)

	legs  []surveyLeg
	left  int
	until time.Duration
	holes block.Spans
	// summed is where checksums may be known, as far as they are still to be looked at.
	summed block.Spans
	// data is what counts as data, whatever the disks say.
	data []block.Span
	// pages counts the pages of checksums that were looked at.
	pages int64
}

type surveyLeg struct {
	block.Request
	s             *survey
	plex          *plex
	flushFailures int
	// area is true if it asks about the plex's checksums.
	area bool
}

const (
	// summedByPage is how many bytes one page of checksums covers.
	summedByPage = sumsPerPage * page
	// A survey looks at surveyPages of checksums at most, and at surveyRun of them at a time.
	surveyPages = 256
	surveyRun   = 16
)

// sparse reports whether all plexes in service can tell their holes.
func (m *mirror) sparse() bool {
	blind := func(p *plex) bool { return p.inService() && !p.data.Info().Sparse }
	return m.countWhole() > 0 && !slices.ContainsFunc(m.plexes, blind)
}

// survey a range of a sparse mirror that is not suspended. done gets the holes, and the offset up to which all else is
// data. That is 0 if the table is changing.
func (m *mirror) survey(from, to int64, rewrites bool, done func(holes block.Spans, end int64)) {
	s := &survey{m: m, round: m.copy.round, rewrites: rewrites, done: done}
	s.from, s.to = from&^(page-1), min((to+page-1)&^(page-1), m.size)
	s.holes = block.Spans{{From: s.from, To: s.to}}
	s.noteWrites()
	if m.sums != nil {
		// This comes first: a page leaves the memory only when the disks have it.
		s.summed, s.to = m.sums.inMemory(s.from, s.to)
	}
	for _, p := range m.plexes {
		if !p.inService() {
			continue
		}
		s.add(p, false, s.from, s.to)
		if m.sums != nil {
			s.add(p, true, sumsJournal+s.from/summedByPage*page, sumsJournal+regionsOf(s.to, summedByPage)*page)
		}
	}
	s.left = len(s.legs)
	m.core.busy += s.left
	for i := range s.legs {
		l := &s.legs[i]
		l.Owner = l
		if l.area {
			l.plex.sums.Submit(&l.Request)
		} else {
			l.plex.data.Submit(&l.Request)
		}
	}
}

func (s *survey) add(p *plex, area bool, from, to int64) {
	s.legs = append(s.legs, surveyLeg{
		Request: block.Request{Op: block.Status, Offset: from, Length: to - from, Until: &s.until},
		s:       s, plex: p, area: area, flushFailures: p.flushFailures - p.openFlushFailures,
	})
}

// noteWrites has the writes under way count as data. A read would wait for them (M2).
func (s *survey) noteWrites() {
	for _, e := range s.m.lock.entries {
		switch e.holder.(type) {
		case *write, *read:
			s.data = append(s.data, block.Span{From: e.from, To: e.to})
		}
	}
}

// Completed implements [block.Owner].
func (l *surveyLeg) Completed(*block.Request) {
	s, m := l.s, l.s.m
	m.startDeadline(&s.until, l.plex, l.Err)
	switch {
	case l.Err != nil:
		m.failIfGone(l.plex, l.Err)
		s.giveUp()
	case l.area:
		first := s.from / summedByPage * page
		blank, end := block.Holes(first, l.Extents)
		end = (end + page - 1) &^ (page - 1)
		s.to = min(s.to, end/page*summedByPage)
		for _, x := range blank.Whole(page).Gaps(first, end) {
			s.summed = append(s.summed, block.Span{From: x.From / page * summedByPage, To: x.To / page * summedByPage})
		}
	default:
		holes, end := block.Holes(s.from, l.Extents)
		s.to = min(s.to, (end+page-1)&^(page-1))
		s.holes = s.holes.Intersect(holes)
	}
	s.left--
	if s.left == 0 {
		s.holes = s.holes.Within(s.from, s.to).Whole(page)
		s.summed = block.Joined(s.summed).Intersect(s.holes)
		s.resume()
	}
	m.core.release()
}

// giveUp on the beginning of the range.
func (s *survey) giveUp() { s.holes, s.to = nil, min(s.to, s.from+block.Unsure) }

// resume implements [step]. It compares the holes with the checksums.
func (s *survey) resume() {
	m := s.m
	for ; ; s.summed = s.summed.Within(s.summed[0].From, s.to) {
		if m.suspended || m.refusal != nil || s.round != m.copy.round {
			s.done(nil, 0)
			return
		}
		if len(s.summed) == 0 {
			break
		}
		x := &s.summed[0]
		if s.pages >= surveyPages {
			s.to = x.From
			break
		}
		to := min(x.To, (x.From/summedByPage+surveyRun)*summedByPage)
		if !m.sums.ensure(x.From, to, s) {
			return
		}
		s.check(x.From, to)
		m.sums.release(x.From, to)
		s.pages += regionsOf(to-x.From, summedByPage)
		x.From = to
	}
	s.end()
}

// abandon implements [step].
func (s *survey) abandon(error) { s.done(nil, 0) }

// check the checksums of holes. A hole whose checksum names other content is a lost block.
func (s *survey) check(from, to int64) {
	m, sums := s.m, s.m.sums
	var lost block.Spans
	for at := from; at < to; at += page {
		p := sums.pages[at/summedByPage]
		region := at >> m.shift
		switch sum := p.sums[at/page%sumsPerPage]; {
		case p.unread || sum != 0 && sum != sums.zero || len(m.damage) > 0 && m.damage.has(at):
			lost = lost.With(at, at+page)
		case s.rewrites && m.recovery.has(region) && !m.unwritten.has(region):
			sums.set(at/page, sum)
		}
	}
	s.data = append(s.data, lost...)
}

func (s *survey) end() {
	m := s.m
	forgot := func(l surveyLeg) bool { return l.plex.flushFailures != l.flushFailures }
	if slices.ContainsFunc(s.legs, forgot) {
		s.giveUp()
	}
	s.noteWrites()
	for _, b := range m.damage.within(s.from, s.to) {
		s.data = append(s.data, block.Span{From: b * page, To: (b + 1) * page})
	}
	s.done(s.holes.Within(s.from, s.to).Without(block.Joined(s.data)).Whole(page), s.to)
}

// inMemory returns where checksums may be known that the pages on the disks lack, in any order. It may look only
// at the beginning of the range, and returns where that ends.
func (s *sums) inMemory(from, to int64) (known []block.Span, _ int64) {
	first, end := from/summedByPage, regionsOf(to, summedByPage)
	noted := s.postponed.pages[:min(int64(len(s.postponed.pages)), (end+63)/64)]
	for n := noted.next(first); n >= 0 && n < end; n = noted.next(n + 1) {
		known = append(known, block.Span{From: n * summedByPage, To: (n + 1) * summedByPage})
		if len(known) == surveyPages {
			end, to = n+1, min(to, (n+1)*summedByPage)
		}
	}
	look := func(n int64) {
		p := s.pages[n]
		says := len(s.overlay[n]) > 0 || p != nil && (p.stale || p.load != nil || *p.sums != sumSaid{})
		if first <= n && n < end && says {
			known = append(known, block.Span{From: n * summedByPage, To: (n + 1) * summedByPage})
		}
	}
	if end-first <= int64(len(s.pages)+len(s.overlay)) {
		for n := first; n < end; n++ {
			look(n)
		}
		return known, to
	}
	for n := range s.pages {
		look(n)
	}
	for n := range s.overlay {
		look(n)
	}
	return known, to
}

// spans returns the regions of a bitmap that reach into a range.
func (m *mirror) spans(b bitmap, from, to int64) (all block.Spans) {
	end := regionsOf(to, 1<<m.shift)
	b = b[:(end+63)/64]
	for r := b.next(from >> m.shift); r >= 0 && r < end; {
		after := b.nextClear(r)
		all = all.With(r<<m.shift, after<<m.shift)
		r = b.next(after)
	}
	return all
}
