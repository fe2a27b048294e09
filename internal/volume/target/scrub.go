package target

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// scrub reads everything on all plexes of a mirror, and compares: with the
// checksums, and where there are none with each other. What is known to be wrong is
// written again (M10). Regions in recovery are left to the copier.
type scrub struct {
	m       *mirror
	state   ScrubState
	stopped bool
	// rate in bytes a second, unless the mirror has one for copies; 0: none.
	rate int64
	// asked is true if another scrub is to begin at next when the piece in work is done.
	asked bool
	next  int64
	busy  bool
	timer block.Timer
	begun time.Duration
	// since when, and from where, the rate is measured
	since time.Duration
	mark  int64

	// ahead holds for the round of the copier that is noted here.
	ahead lookout
	round int

	from, to int64
	pinned   bool
	wrong    []wrongBlock
	legs     []scrubLeg
	left     int
	bad      uint32
	spared   uint32 // plexes that could not be read, and may have a block that no other one has
	good     *scrubLeg
	until    time.Duration

	// reviewing is true while the layer above has the piece. Afterwards reviewed is set, and any copy of the settled
	// pages will do.
	reviewing, reviewed bool
	settled             []int64
}

type scrubLeg struct {
	block.Request
	s             *scrub
	plex          *plex
	flushFailures int // of the plex when its read began, without those that were open
	buffer        []byte
}

// scrubPiece is read at a time, from every plex.
const scrubPiece = 512 << 10

// ErrNothingToCompare refuses a scrub.
var ErrNothingToCompare = errors.New(
	"the volume has neither mirrors nor checksums: there is nothing to compare it with")

// Scrub all mirrors of the volume in the background, each from a byte on, or stop that. State tells how far it is.
func (v *Volume) Scrub(stop bool, from int64) error {
	if len(v.mirrors) == 0 {
		return ErrNothingToCompare
	}
	for _, m := range v.mirrors {
		s := &m.scrub
		if stop {
			s.stopped, s.asked = true, false
			continue
		}
		if s.state.Running && !s.stopped && s.to < m.size {
			continue // it is in the middle
		}
		s.asked = true
		s.next = min(max(from, 0), m.size) &^ (page - 1)
		s.m = m
		s.state = ScrubState{Running: true, Done: s.next, Total: m.size}
		s.timer.Fire = s.start
		s.kick(0)
	}
	return nil
}

// PaceScrub limits scrubs to so many bytes of the volume a second; 0: to what the load leaves.
func (v *Volume) PaceScrub(rate int64) {
	for _, m := range v.mirrors {
		m.scrub.rate = rate / int64(len(v.mirrors))
	}
}

// begin the one that was asked for.
func (s *scrub) begin() {
	s.asked = false
	s.stopped = false
	s.to = s.next
	s.ahead.forget()
	s.reviewed, s.settled = false, nil
	s.since, s.mark = s.m.core.Loop.Now(), s.to
	s.state = ScrubState{Running: true}
}

func (s *scrub) kick(after time.Duration) {
	if s.state.Running && !s.busy && s.timer.Index == 0 {
		s.m.core.Loop.Set(&s.timer, s.m.core.Loop.Now()+after)
	}
}

// start with the next piece.
func (s *scrub) start() {
	m := s.m
	if s.busy || s.reviewing || s.ahead.busy || m.suspended {
		return // resume kicks
	}
	if s.asked {
		s.begin()
	}
	s.state.Done, s.state.Total = min(s.to, m.size), m.size
	if now := m.core.Loop.Now(); now-s.since >= time.Second {
		s.state.Rate = int64(float64(s.state.Done-s.mark) / (now - s.since).Seconds())
		s.since, s.mark = now, s.state.Done
	}
	if s.stopped || m.refusal != nil || s.to >= m.size {
		s.state.Running = false
		for i := range s.legs {
			m.core.Loop.Free(s.legs[i].buffer)
		}
		s.legs = nil
		return
	}
	if !s.atData() {
		return
	}
	s.busy, s.begun = true, m.core.Loop.Now()
	s.from = s.to
	// To the end of the region, because of what is said of it; with whole blocks, for the checksums.
	s.to = s.ahead.dataEnd(s.from, min(s.from+scrubPiece, (s.from>>m.shift+1)<<m.shift, m.size))
	if m.lock.acquire(s.from, s.to, s, false) {
		s.locked()
	}
}

func (s *scrub) locked() { s.resume() }

// resume implements [step].
func (s *scrub) resume() {
	m := s.m
	if s.to > m.size || m.suspended {
		s.again()
		return
	}
	if m.recovery.has(s.from >> m.shift) {
		s.end()
		return
	}
	if m.sums != nil && !s.pinned {
		if !m.sums.ensure(s.from, s.to, s) {
			return
		}
		s.pinned = true
	}
	n := 0
	for _, p := range m.plexes {
		if !p.active() || m.lacking(p, s.from, s.to) {
			continue
		}
		if n == len(s.legs) {
			s.legs = append(s.legs, scrubLeg{s: s, buffer: m.core.Loop.Alloc(scrubPiece)})
		}
		s.legs[n].plex, s.legs[n].flushFailures = p, p.flushFailures-p.openFlushFailures
		n++
	}
	s.left = n
	if n == 0 {
		s.end()
		return
	}
	s.bad = 0
	s.spared = 0
	s.good = nil
	s.until = 0
	s.wrong = nil
	m.core.busy += n
	for i := range s.legs[:n] {
		l := &s.legs[i]
		l.Op = block.Read
		l.Flags = block.Background
		l.Offset = s.from
		l.Length = s.to - s.from
		l.Data = l.buffer[:s.to-s.from]
		l.Owner = l
		l.Until = &s.until
		l.plex.data.Submit(&l.Request)
	}
	for i := n; i < len(s.legs); i++ {
		s.legs[i].plex = nil
	}
}

// abandon implements [step].
func (s *scrub) abandon(error) { s.end() }

// Completed implements [block.Owner].
func (l *scrubLeg) Completed(*block.Request) {
	s := l.s
	s.m.startDeadline(&s.until, l.plex, l.Err)
	s.left--
	if s.left == 0 {
		if l.Op == block.Read {
			s.compare()
		} else {
			s.written()
		}
	}
	s.m.core.release()
}

// compare block by block, and put what is right into the buffers.
func (s *scrub) compare() {
	m := s.m
	for i := range s.legs {
		l := &s.legs[i]
		switch {
		case l.plex == nil:
		case l.Err != nil:
			s.bad |= 1 << l.plex.number
			s.count()
			m.failIfGone(l.plex, l.Err)
		case s.good == nil:
			s.good = l
		}
	}
	// A disk that has failed a flush meanwhile may have forgotten what the others have.
	outdated := func(l scrubLeg) bool {
		return l.plex != nil && (l.plex.flushFailures != l.flushFailures || !l.plex.active())
	}
	if m.suspended || m.refusal != nil || m.inRecovery(s.from, s.to) || slices.ContainsFunc(s.legs, outdated) {
		s.again()
		return
	}
	if s.good == nil {
		s.end()
		return
	}
	if pages := s.disputed(); pages != nil {
		s.review(pages)
		return
	}
	for at := s.from; at < s.to; at += page {
		s.compareBlock(at, min(at+page, s.to))
	}
	s.bad &^= s.spared
	if s.bad == 0 {
		s.end()
		return
	}
	for i := range s.legs {
		if l := &s.legs[i]; l.plex != nil && s.bad&(1<<l.plex.number) != 0 && l.plex.inService() {
			s.left++
			if l.Err != nil {
				copy(l.buffer, s.good.buffer)
			}
			l.Op = block.Write
			l.Flags = block.FUA
			l.Data = l.buffer[:s.to-s.from]
		} else {
			l.Op = 0
		}
	}
	m.core.busy += s.left
	s.until = m.deadline()
	if s.left == 0 {
		s.end()
		return
	}
	for i := range s.legs {
		if l := &s.legs[i]; l.Op == block.Write {
			l.Offset = s.from
			l.plex.data.Submit(&l.Request)
		}
	}
}

func (s *scrub) compareBlock(at, to int64) {
	m, n := s.m, at-s.from
	whole := m.sums != nil && to-at == page
	right := func(b []byte) bool { return !whole || m.sums.wrong(at, at, b) < 0 }
	want := s.good.buffer[n : n+to-at]
	if !s.summed(at) && !s.decide(at, to) {
		s.undecided(at)
		return
	}
	if !right(want) {
		for i := range s.legs {
			if l := &s.legs[i]; l.plex != nil && l.Err == nil && right(l.buffer[n:n+to-at]) {
				s.differs(s.good.plex, at)
				copy(want, l.buffer[n:])
				break
			}
		}
		if !right(want) {
			s.state.Mismatches++
			all := uint32(0)
			for i := range s.legs {
				switch l := &s.legs[i]; {
				case l.plex == nil:
				case l.Err != nil:
					s.spared |= 1 << l.plex.number
				default:
					all |= 1 << l.plex.number
				}
			}
			if s.spared == 0 {
				m.recordDamage(at, all)
			}
			return // nobody has it: whoever reads it is told
		}
	}
	for i := range s.legs {
		l := &s.legs[i]
		wasRead := l.plex != nil && l.Err == nil
		if l != s.good && wasRead && !bytes.Equal(l.buffer[n:n+to-at], want) {
			s.differs(l.plex, at)
			copy(l.buffer[n:], want)
		}
	}
	if whole {
		m.sums.set(at/page, sumOf(want)) // if nothing was known
	}
}

// summed reports whether the mirror has the checksum of a block.
func (s *scrub) summed(at int64) bool {
	m := s.m
	return m.sums != nil && at+page <= m.size && m.sums.pages[at/page/sumsPerPage].sums[at/page%sumsPerPage] != 0
}

// agreeing counts the plexes that have what one of them has in a block, and all that were read.
func (s *scrub) agreeing(with *scrubLeg, at, to int64) (agreeing, read int) {
	from, end := at-s.from, to-s.from
	for i := range s.legs {
		if l := &s.legs[i]; l.plex != nil && l.Err == nil {
			read++
			if bytes.Equal(l.buffer[from:end], with.buffer[from:end]) {
				agreeing++
			}
		}
	}
	return agreeing, read
}

// disputed are the pages that the layer above has yet to review.
func (s *scrub) disputed() (pages []int64) {
	if s.reviewed || !s.m.core.reviewable() {
		return nil
	}
	for at := s.from; at < s.to; at += page {
		if s.summed(at) {
			continue
		}
		agreeing, read := s.agreeing(s.good, at, min(at+page, s.to))
		if agreeing < read {
			s.count()
		}
		if agreeing < read || s.bad != 0 { // a plex that can't be read may have the only sound copy
			pages = append(pages, at)
		}
	}
	return pages
}

// review has the layer repair what it needs of the piece, and reads that again.
func (s *scrub) review(pages []int64) {
	s.again()
	s.reviewing = true
	s.m.review(pages, func(settled []int64, _ error) {
		s.reviewing = false
		s.reviewed = true
		s.settled = settled
		s.kick(0)
	})
}

// decide puts the right content of a block without a checksum in the first buffer. It returns false if nothing tells
// what that is.
func (s *scrub) decide(at, to int64) bool {
	if s.reviewed {
		agreeing, read := s.agreeing(s.good, at, to)
		unread := slices.ContainsFunc(s.legs, func(l scrubLeg) bool { return l.plex != nil && l.Err != nil })
		return agreeing == read && !unread || slices.Contains(s.settled, at)
	}
	for i := range s.legs {
		l := &s.legs[i]
		if l.plex == nil || l.Err != nil {
			continue
		}
		if agreeing, read := s.agreeing(l, at, to); 2*agreeing > read {
			if l != s.good {
				s.differs(s.good.plex, at)
				copy(s.good.buffer[at-s.from:to-s.from], l.buffer[at-s.from:])
			}
			return true
		}
	}
	return false
}

// undecided counts a block for which nothing tells the right copy. Every plex keeps its own.
func (s *scrub) undecided(at int64) {
	if s.state.Undecided == 0 {
		s.state.FirstUndecided, _ = outerOffset(s.m.core.table.GetRoot(), s.m.id, at)
	}
	s.state.Undecided++
	s.count()
	for i := range s.legs {
		if l := &s.legs[i]; l.plex != nil && l.Err != nil {
			s.spared |= 1 << l.plex.number
		}
	}
}

// count a mismatch, unless that was done before the review.
func (s *scrub) count() {
	if !s.reviewed {
		s.state.Mismatches++
	}
}

// differs records that a plex has a wrong block.
func (s *scrub) differs(p *plex, at int64) {
	s.bad |= 1 << p.number
	s.count()
	s.wrong = addWrongBlock(s.wrong, at, p.number)
}

func (s *scrub) written() {
	m := s.m
	reached := uint32(0)
	missed := uint32(0)
	err := error(nil)
	for i := range s.legs {
		l := &s.legs[i]
		switch {
		case l.plex == nil:
		case l.Op == block.Write && l.Err != nil:
			missed |= 1 << l.plex.number
			err = l.Err
		default:
			reached |= 1 << l.plex.number
			if l.Op == block.Write {
				m.mended(l.plex, s.wrong, s.from, s.to-s.from)
			}
		}
	}
	_ = m.resolveOutcome(reached, missed, err) // if nobody else is whole, it stays as it is
	s.end()
}

// again has the piece read once more.
func (s *scrub) again() {
	s.end()
	s.to = s.from
}

func (s *scrub) end() {
	m := s.m
	if s.pinned {
		s.pinned = false
		m.sums.release(s.from, s.to)
	}
	s.busy = false
	s.reviewed = false
	s.settled = nil
	m.lock.release(s)
	pause := time.Duration(0)
	if m.inFlight > 0 {
		pause = m.core.Loop.Now() - s.begun // users first
	}
	if rate := cmp.Or(m.conf.GetCopyRate(), s.rate); rate > 0 {
		allotted := time.Duration(float64(s.to-s.from) / float64(rate) * float64(time.Second))
		pause = max(pause, s.begun-m.core.Loop.Now()+allotted)
	}
	s.kick(pause)
}
