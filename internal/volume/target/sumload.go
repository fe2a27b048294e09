package target

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// sumLoad reads a page from the plexes whose sums are whole, one after the other, until one can be read. While it is
// not sure who has them all, it asks everybody, and has their data decide.
type sumLoad struct {
	block.Request
	s *sums
	p *sumPage
	// run reads for this load and its neighbours, or is nil.
	run     *sumRun
	plex    *plex
	tried   uint32
	until   time.Duration
	damaged bool // somewhere: it is written again
	found   bool // the page has the first answer

	// While it is not sure: all answers, and the blocks that were written meanwhile. blind: an answer that matters
	// is missing, so only what the data confirm counts.
	said    []sumSaid
	blind   bool
	written [(sumsPerPage + 63) / 64]uint64
}

// sumSaid is what one plex says of a page.
type sumSaid = [sumsPerPage]uint32

// recheck a page in memory against a plex that has come since it was read.
func (s *sums) recheck(p *sumPage) {
	p.unchecked = false
	p.load = &sumLoad{s: s, p: p, found: true, said: []sumSaid{*p.sums}}
	p.load.next()
}

// source is the next plex to ask, one with all checksums first, or nil if there is none.
func (l *sumLoad) source() (other *plex) {
	for _, p := range l.s.m.plexes {
		switch bit := uint32(1) << p.number; {
		case !p.inService() || l.tried&bit != 0:
		case l.s.m.summed&bit != 0:
			return p
		case l.s.unsure:
			other = p
		}
	}
	return other
}

func (l *sumLoad) next() {
	m := l.s.m
	l.plex = l.source()
	if l.plex != nil {
		l.tried |= 1 << l.plex.number
		l.until = 0
		if l.found || l.source() != nil {
			l.until = m.deadline()
		}
		if l.run != nil {
			l.run.waiting = append(l.run.waiting, l)
		} else {
			l.readAlone()
		}
		return
	}
	if l.found {
		l.resolve()
		return
	}
	clear(l.p.sums[:]) // nobody knows
	if !l.s.unsure {
		l.replay(l.p, ^uint32(0))
	}
	l.p.unread = l.tried != 0 && !l.damaged && !l.p.stale
	l.damaged = l.blind // what could not be compared must not count later
	l.end()
}

// readAlone reads the page from l.plex with a request of its own.
func (l *sumLoad) readAlone() {
	m := l.s.m
	l.run = nil
	if l.Data == nil {
		l.Data = m.core.Loop.Alloc(page)
	}
	l.Op = block.Read
	l.Offset = sumsJournal + l.p.number*page
	l.Length = page
	l.Owner = l
	l.Until = &l.until
	m.core.busy++
	l.plex.sums.Submit(&l.Request)
}

// Completed implements [block.Owner].
func (l *sumLoad) Completed(*block.Request) {
	l.answered(l.Data, l.Err)
	l.s.m.core.release()
}

// answered is called with what l.plex has in the page's place.
func (l *sumLoad) answered(data []byte, err error) {
	m := l.s.m
	bit := uint32(1) << l.plex.number
	into := l.p
	if l.found {
		into = &sumPage{number: l.p.number, sums: new(sumSaid)}
	}
	switch {
	case err != nil:
		m.failIfGone(l.plex, err)
	case !into.decode(data, m.id):
		l.damaged = true
		own := func(e sumEntry) bool { return e.from&bit != 0 }
		if !l.s.unsure || !slices.ContainsFunc(l.s.overlay[l.p.number], own) {
			break
		}
		clear(into.sums[:]) // so far its sums stand in the journal only
		fallthrough
	default:
		l.replay(into, bit)
		if !l.s.unsure && !l.found {
			l.end()
			return
		}
		l.blind = l.blind || !l.found && m.summed&bit == 0
		l.found, l.said = true, append(l.said, *into.sums)
	}
	l.blind = l.blind || l.s.unsure && l.plex.inService() && (err != nil || l.s.unread&bit != 0)
	l.next()
}

// replay what the journals of some plexes say over a page of one of them.
func (l *sumLoad) replay(p *sumPage, from uint32) {
	for _, e := range l.s.overlay[p.number] {
		if e.from&from != 0 {
			p.sums[e.block%sumsPerPage] = e.sum
		}
	}
}

func (l *sumLoad) end() {
	s, p := l.s, l.p
	if l.Data != nil {
		s.m.core.Loop.Free(l.Data)
	}
	s.postponed.show(p)
	if l.damaged || len(s.overlay[p.number]) > 0 {
		p.changed()
	}
	s.cache.waiting -= len(s.overlay[p.number])
	delete(s.overlay, p.number)
	p.load = nil
	p.waiting.resume()
}

// resolve decides between plexes that have different checksums for some blocks: the data on the plexes show which is
// right.
func (l *sumLoad) resolve() {
	j := &sumResolver{l: l}
	for i, first := range &l.said[0] {
		differs := l.blind && first != 0
		for k := range l.said {
			differs = differs || l.said[k][i] != first
		}
		if differs {
			j.open = append(j.open, int64(i))
		}
	}
	l.damaged = l.damaged || l.blind || len(j.open) > 0
	j.Data = l.Data
	j.next()
}

// sumResolver reads one block after the other from one plex after the other.
type sumResolver struct {
	block.Request
	l      *sumLoad
	open   []int64 // blocks of the page
	plex   *plex
	tried  uint32
	unread bool // on some plex
	until  time.Duration
}

// at is the offset of the block in work.
func (j *sumResolver) at() int64 { return (j.l.p.number*sumsPerPage + j.open[0]) * page }

func (j *sumResolver) next() {
	m := j.l.s.m
	for len(j.open) > 0 {
		if at := j.at(); at+page <= m.size {
			j.plex = m.choose(at, page, j.tried)
			if j.plex != nil {
				j.tried |= 1 << j.plex.number
				j.until = 0
				if m.countWhole() > 1 {
					j.until = m.deadline()
				}
				j.Op = block.Read
				j.Offset = at
				j.Length = page
				j.Owner = j
				j.Until = &j.until
				m.core.busy++
				j.plex.data.Submit(&j.Request)
				return
			}
		}
		if j.unread || j.l.blind {
			j.decide(0) // the proof may be what could not be read, and an old checksum would cost a good block
		} else {
			j.decide(j.l.said[0][j.open[0]]) // the block is damaged
		}
	}
	j.l.end()
}

// decide the checksum of the block in work.
func (j *sumResolver) decide(sum uint32) {
	if i := j.open[0]; !bitmap(j.l.written[:]).has(i) {
		j.l.p.sums[i] = sum
	}
	j.open = j.open[1:]
	j.tried = 0
	j.unread = false
}

// Completed implements [block.Owner].
func (j *sumResolver) Completed(*block.Request) {
	m := j.l.s.m
	switch sum, i := sumOf(j.Data), j.open[0]; {
	case j.Err != nil:
		j.unread = true
		m.failIfGone(j.plex, j.Err)
	case slices.ContainsFunc(j.l.said, func(s sumSaid) bool { return s[i] == sum }):
		m.clearDamage(j.at(), j.at()+page)
		j.decide(sum)
	}
	j.next()
	m.core.release()
}
