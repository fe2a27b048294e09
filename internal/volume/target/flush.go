package target

import (
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// flush makes durable on all plexes what was written before: for a user, or for
// the mirror itself.
type flush struct {
	m *mirror
	// user is nil for a flush of the mirror itself, which reports to own.
	user *block.Request
	own  flusher
	// epoch is the value of dirty.epoch that this flush began. It covers the writes with a lower stamp.
	epoch   uint64
	legs    []flushLeg
	left    int
	reached uint32
	missed  uint32
	err     error
	done    bool
	until   time.Duration
	next    *flush
}

// A flusher has asked for a flush of the mirror's own.
type flusher interface{ flushEnded(err error) }

type flushed func(err error)

func (f flushed) flushEnded(err error) { f(err) }

type flushLeg struct {
	block.Request
	f             *flush
	plex          *plex
	flushFailures int // of the plex when it began
}

func (m *mirror) newFlush() *flush {
	f := m.freeFlushes
	if f == nil {
		f = &flush{m: m}
	} else {
		m.freeFlushes = f.next
	}
	f.next = nil
	f.user = nil
	f.own = nil
	f.done = false
	return f
}

func (m *mirror) flush(r *block.Request) {
	f := m.newFlush()
	f.user = r
	f.resume()
}

// flushPlexes for the mirror itself.
func (m *mirror) flushPlexes(own flusher) {
	f := m.newFlush()
	f.own = own
	f.resume()
}

// resume implements [step].
func (f *flush) resume() {
	m := f.m
	switch {
	case f.done:
		f.end(nil)
	case m.suspended:
		m.wait(&m.deferred, f)
	case m.refusal != nil:
		f.end(m.refusal)
	case !m.readable():
		f.end(errNoPlex)
	default:
		f.send()
	}
}

// abandon implements [step].
func (f *flush) abandon(err error) { f.end(err) }

func (f *flush) send() {
	m := f.m
	m.dirty.epoch++
	f.epoch = m.dirty.epoch
	f.reached = 0
	f.missed = 0
	f.err = nil
	if cap(f.legs) < len(m.plexes) {
		f.legs = make([]flushLeg, len(m.plexes))
	}
	f.legs, f.until = f.legs[:0], 0
	for _, p := range m.plexes {
		if p.inService() {
			f.legs = f.legs[:len(f.legs)+1]
			l := &f.legs[len(f.legs)-1]
			l.plex = p
			l.flushFailures = p.flushFailures
			l.Owner = l
			l.Op = block.Flush
			l.Until = &f.until
			l.f = f
		}
	}
	f.left = len(f.legs)
	m.core.busy += f.left
	for i := range f.legs {
		f.legs[i].plex.data.Submit(&f.legs[i].Request)
	}
}

// Completed implements [block.Owner].
func (l *flushLeg) Completed(*block.Request) {
	f := l.f
	f.m.startDeadline(&f.until, l.plex, l.Err)
	if l.Err == nil {
		f.reached |= 1 << l.plex.number
	} else {
		f.missed |= 1 << l.plex.number
		l.plex.flushFailures++
		l.plex.openFlushFailures++
		if f.err == nil || isFinal(l.Err) {
			f.err = l.Err
		}
	}
	f.left--
	if f.left == 0 {
		f.legsDone()
	}
	f.m.core.release()
}

var errConcurrentFlush = fmt.Errorf("%w: another flush has failed meanwhile", block.ErrIO)

func (f *flush) legsDone() {
	m := f.m
	for i := range f.legs {
		switch l := &f.legs[i]; {
		case l.Err != nil:
			l.plex.openFlushFailures--
		case l.plex.flushFailures != l.flushFailures:
			// another flush has failed there meanwhile: the disk may have forgotten what this one was to keep
			f.reached &^= 1 << l.plex.number
			f.missed |= 1 << l.plex.number
			if f.err == nil {
				f.err = errConcurrentFlush
			}
		}
	}
	if err := m.resolveOutcome(f.reached, f.missed, f.err); err != nil {
		m.markDirtyForRecovery()
		if f.user == nil {
			m.core.recordPossibleLoss(err)
		}
		f.end(err)
		return
	}
	if m.sums != nil && f.own != nil {
		m.sums.journal.persist(f.persisted) // data first, then sums (M9)
		return
	}
	if m.sums == nil {
		m.dirty.flushed = max(m.dirty.flushed, f.epoch)
	}
	f.done = true
	if f.user != nil && m.failing() {
		m.hold(f)
		return
	}
	f.end(nil)
}

// markDirtyForRecovery puts all dirty regions in recovery: no plex is known to have anything since the last good flush,
// nor to have the same (M6).
func (m *mirror) markDirtyForRecovery() {
	written := m.dirty.written()
	for r := written.next(0); r >= 0; r = written.next(r + 1) {
		m.markForRecovery(r, r)
	}
	// What an earlier process wrote is not dirty, but the disks may have forgotten it, too. Recovery may have taken its
	// checksums already.
	m.copy.allAgain()
}

// persisted is called when the checksums of what was flushed are durable, too.
func (f *flush) persisted(err error) {
	if err == nil {
		f.m.dirty.flushed = max(f.m.dirty.flushed, f.epoch)
	}
	f.end(err)
}

func (f *flush) end(err error) {
	m := f.m
	r := f.user
	own := f.own
	f.user = nil
	f.own = nil
	f.err = nil
	f.next = m.freeFlushes
	m.freeFlushes = f
	if own != nil {
		own.flushEnded(err)
		return
	}
	m.finish(r, err)
}
