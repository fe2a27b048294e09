package target

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// journal makes sums durable. Random writes change single sums in very many pages:
// so they are appended to a journal at the beginning of the area, and the pages
// themselves are written only when it is full, in order.
type journal struct {
	s *sums
	// epoch is the number that the journal's valid pages carry.
	epoch uint64
	// next is the page of the journal that is written next.
	next int
	// whole makes the next run write all changed pages, because the journal does not have everything.
	whole bool
	// all makes the next run write every page, for plexes that may lack some.
	all     bool
	running bool
	waiting []func(error)

	// A run over the pages.
	wanted []int64
	at     int64
	// sent lists the pages that are written and not durable yet. They stay pinned in memory.
	sent []int64
	// flushFailures has each plex's flushFailures from before these pages were sent.
	flushFailures [maxPlexes]int
	entries       []sumEntry
	buffer        []byte
	legs          []journalLeg
	until         time.Duration
	left          int
	reached       uint32
	missed        uint32
	err           error
	then          func()
	round         int
}

type journalLeg struct {
	block.Request
	j    *journal
	plex *plex
}

// journalBuffer is what is written at a time.
const journalBuffer = 64 * page

func (j *journal) init(s *sums) {
	j.s = s
	j.whole = true
}

// persist all sums that are known now, and call done.
func (j *journal) persist(done func(error)) {
	j.waiting = append(j.waiting, done)
	if !j.running {
		j.run()
	}
}

func (j *journal) run() {
	s := j.s
	served := j.waiting
	j.waiting = nil
	j.running, j.round = true, s.m.copy.round
	end := func(err error) {
		j.running = false
		if err != nil {
			j.whole = true
		}
		for _, done := range served {
			done(err)
		}
		if len(j.waiting) > 0 && !j.running {
			j.run()
		}
	}
	j.then = nil
	pages := (len(s.changed) + journalPage - 1) / journalPage
	if !j.whole && !j.all && j.next+pages <= sumsJournal/page && s.cache.stale < s.cache.limit/2 {
		j.entries, s.changed = s.changed, j.entries[:0]
		j.append(end)
		return
	}
	all := j.all
	j.whole, j.all = false, false
	s.changed = s.changed[:0]
	j.at = 0
	j.pages(all, func(err error) {
		if err != nil {
			j.all = j.all || all
			end(err)
			return
		}
		// The pages have all that the journal had, and more: it must not be believed any longer.
		// Its number was never used: behind the end there may be pages of any earlier one. Each start has another
		// sequence number of the maps.
		j.epoch = max(j.epoch+1, s.m.maps.seq<<16)
		j.room()
		encodeJournal(j.buffer, s.m.id, j.epoch, 0, nil)
		j.send(true, func(p *plex) { j.leg(p, 0, j.buffer[:page]) }, func(err error) {
			j.next = 1
			if err == nil && all {
				for _, p := range s.m.plexes {
					if p.inService() && p.sums != nil {
						s.m.summed |= 1 << p.number
					}
				}
				s.unsure = s.unsure && s.m.degraded()
				s.compared = true
				s.unread = 0
				s.m.copy.news = true
				s.m.copy.kick()
			}
			end(err)
		})
	})
}

func (j *journal) room() {
	if j.buffer == nil {
		j.buffer = j.s.m.core.Loop.Alloc(journalBuffer)
	}
}

// append entries, as many pages at a time as have room in the buffer.
func (j *journal) append(end func(error)) {
	if len(j.entries) == 0 {
		end(nil)
		return
	}
	j.room()
	n, first := 0, j.next
	for ; n < journalBuffer && len(j.entries) > 0; n += page {
		some := min(len(j.entries), journalPage)
		encodeJournal(j.buffer[n:], j.s.m.id, j.epoch, j.next, j.entries[:some])
		j.entries = j.entries[some:]
		j.next++
	}
	j.send(true, func(p *plex) { j.leg(p, int64(first)*page, j.buffer[:n]) }, func(err error) {
		if err != nil {
			end(err)
			return
		}
		j.append(end)
	})
}

// pages from j.at on that have changed are written in their places. Until a flush has made them durable they stay in
// memory, and count as changed.
func (j *journal) pages(all bool, end func(error)) {
	s := j.s
	if j.at == 0 {
		j.wanted = j.wanted[:0]
		for n := range s.overlay {
			j.wanted = append(j.wanted, n)
		}
		for n, p := range s.pages {
			if p.stale {
				j.wanted = append(j.wanted, n)
			}
		}
		if all {
			j.wanted = j.wanted[:0]
			for n := range (s.m.size + page*sumsPerPage - 1) / (page * sumsPerPage) {
				j.wanted = append(j.wanted, n)
			}
		}
		slices.Sort(j.wanted)
		j.wanted = slices.Compact(j.wanted)
		j.mark()
	}
	if int(j.at) == len(j.wanted) || len(j.sent) >= max(journalBuffer/page, s.cache.limit/8) {
		j.send(false, func(p *plex) {
			j.leg(p, 0, nil)
			j.legs[len(j.legs)-1].Op = block.Flush
		}, func(err error) {
			j.unpin(err == nil)
			if err != nil || int(j.at) == len(j.wanted) {
				end(err)
				return
			}
			j.mark()
			j.pages(all, end)
		})
		return
	}
	some := j.wanted[j.at:min(int(j.at)+journalBuffer/page, len(j.wanted))]
	t := &pageWait{j: j, pages: some}
	t.proceed = func() {
		j.at += int64(len(some))
		j.room()
		for i, n := range some {
			p := s.pages[n]
			p.encode(j.buffer[i*page:], s.m.id)
			p.sent = true
		}
		j.sent = append(j.sent, some...)
		j.send(false, func(p *plex) { j.places(p, some) }, func(err error) {
			if err != nil {
				j.unpin(false)
				end(err)
				return
			}
			j.pages(all, end)
		})
	}
	t.fail = func(err error) {
		j.unpin(false)
		end(err)
	}
	t.resume()
}

// places of pages on a plex: of those that it lacks.
func (j *journal) places(p *plex, some []int64) {
	lacks := func(n int64) bool { return j.s.pages[n].stale || j.s.m.summed&(1<<p.number) == 0 }
	for i := 0; i < len(some); {
		if !lacks(some[i]) {
			i++
			continue
		}
		k := i + 1
		for k < len(some) && some[k] == some[k-1]+1 && lacks(some[k]) {
			k++
		}
		j.leg(p, sumsJournal+some[i]*page, j.buffer[i*page:k*page])
		i = k
	}
}

// mark the plexes before pages are sent: if one fails a flush until they are durable, it may have forgotten them.
func (j *journal) mark() {
	for _, p := range j.s.m.plexes {
		j.flushFailures[p.number] = p.flushFailures
	}
}

// unpin the pages that were sent. If they are durable the disks have them, as far as they have not changed since.
func (j *journal) unpin(durable bool) {
	for _, n := range j.sent {
		p := j.s.pages[n]
		p.pins--
		if durable && p.sent {
			p.markClean()
		}
	}
	j.sent = j.sent[:0]
}

// pageWait waits until some pages are in memory.
type pageWait struct {
	j       *journal
	pages   []int64
	proceed func()
	fail    func(error)
}

func (t *pageWait) resume() {
	s := t.j.s
	if s.m.suspended || t.j.round != s.m.copy.round {
		t.fail(errSuspended)
		return
	}
	for i, n := range t.pages {
		p := s.pages[n]
		if p == nil || p.unchecked {
			p = s.fetch(n)
		}
		if p.load != nil {
			for _, ahead := range t.pages[i+1:] {
				if s.pages[ahead] == nil {
					s.fetch(ahead)
				}
			}
			p.waiting.add(t)
			return
		}
	}
	for _, n := range t.pages {
		s.pages[n].pins++
	}
	t.proceed()
}

func (t *pageWait) abandon(err error) { t.fail(err) }

func (j *journal) leg(p *plex, at int64, data []byte) {
	j.legs = append(j.legs, journalLeg{j: j, plex: p})
	l := &j.legs[len(j.legs)-1]
	l.Op = block.Write
	l.Offset = at
	l.Length = int64(len(data))
	l.Data = data
	l.Until = &j.until
}

// send what each adds for a plex to all plexes in service, and go on with then.
func (j *journal) send(fua bool, each func(p *plex), then func(error)) {
	m := j.s.m
	if m.suspended || j.round != m.copy.round {
		then(errSuspended)
		return
	}
	if m.refusal != nil {
		then(m.refusal)
		return
	}
	j.legs = j.legs[:0]
	j.reached = 0
	j.missed = 0
	j.err = nil
	j.until = 0
	for _, p := range m.plexes {
		if p.inService() && p.sums != nil {
			each(p)
			j.reached |= 1 << p.number
		}
	}
	j.then = func() {
		forgot := false
		for i := range j.legs {
			switch l := &j.legs[i]; {
			case l.Op != block.Flush:
			case l.Err != nil:
				l.plex.openFlushFailures--
				forgot = true
			case l.plex.flushFailures != j.flushFailures[l.plex.number]:
				// Another flush has failed there since the pages were sent.
				j.missed |= 1 << l.plex.number
				j.err = errConcurrentFlush
			}
		}
		err := m.resolveOutcome(j.reached, j.missed, j.err)
		if err != nil && forgot { // data, too, perhaps
			m.markDirtyForRecovery()
			m.core.recordPossibleLoss(err)
		}
		if err == nil && m.suspended {
			err = errSuspended
		}
		then(err)
	}
	j.left = len(j.legs)
	if j.left == 0 {
		if j.reached == 0 {
			then(errNoPlex)
		} else {
			then(nil) // nobody lacks anything
		}
		return
	}
	m.core.busy += j.left
	for i := range j.legs {
		l := &j.legs[i]
		l.Owner = l
		if fua {
			l.Flags = block.FUA
		}
		l.plex.sums.Submit(&l.Request)
	}
}

func (l *journalLeg) Completed(*block.Request) {
	j := l.j
	j.s.m.startDeadline(&j.until, l.plex, l.Err)
	if l.Err != nil {
		j.missed |= 1 << l.plex.number
		j.err = l.Err
		if l.Op == block.Flush { // its disk may have forgotten data, too
			l.plex.flushFailures++
			l.plex.openFlushFailures++
		}
	}
	j.left--
	if j.left == 0 {
		j.then()
	}
	j.s.m.core.release()
}

// replay what the journal of a plex says over its pages when they are read.
func (s *sums) replay(plex uint32, entries []sumEntry) {
	for _, e := range entries {
		e.from = plex
		s.overlay[e.block/sumsPerPage] = append(s.overlay[e.block/sumsPerPage], e)
	}
	s.cache.waiting += len(entries)
}

// repeat for a plex what another one has said.
func (s *sums) repeat(plex, other uint32) {
	for _, entries := range s.overlay {
		for i := range entries {
			if entries[i].from&other != 0 {
				entries[i].from |= plex
			}
		}
	}
}
