package target

import (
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
	wanted bitmap
	// at is the first page that the run has not come to.
	at int64
	// urgent lists pages that go first, because the cache is short of room.
	urgent []int64
	// sent lists the pages that the pass has begun, and that are not durable yet. They stay pinned in memory.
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

// journalBuffer is how much of the journal is written at a time.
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
	if !j.whole && !j.all && j.next+pages <= sumsJournal/page && !s.cache.halfStale() {
		j.entries, s.changed = s.changed, j.entries[:0]
		j.append(end)
		return
	}
	all := j.all
	j.whole, j.all = false, false
	s.changed = s.changed[:0]
	j.want(all)
	j.pages(func(err error) {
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

// interrupted reports whether a change of tables has ended the run.
func (j *journal) interrupted() bool { return j.s.m.suspended || j.round != j.s.m.copy.round }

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
	if j.interrupted() {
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
