package target

import (
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// write is a write or a zeroing on its way to all plexes. The numbers are those of
// docs/design/volumes-data.md. What spans very many regions is done in pieces.
type write struct {
	m    *mirror
	user *block.Request
	// from is the beginning of the piece that is in work.
	from int64
	// to is the end of that piece.
	to int64
	// first is the piece's first region.
	first int64
	// last is its last region.
	last  int64
	stage stage
	// inZone is true if the piece holds zones instead of slots.
	inZone bool
	// postponed is true if the piece leaves notes of its checksums, and so holds no pages of them.
	postponed bool
	legs      []writeLeg
	left      int
	// reached has a bit for each plex that has taken the piece.
	reached uint32
	// missed has a bit for each plex that has failed it.
	missed uint32
	err    error
	until  time.Duration
	sent   time.Duration
	// repairs is the count of repaired blocks that the maps must have before the write is acknowledged.
	repairs uint64
	// asked is true once the write has asked for the blocks at its ends, of which it covers only a part.
	asked   bool
	ends    [2]rest
	summing summing
	next    *write
}

type stage uint8

const (
	wantsSlots stage = iota
	wantsMap
	wantsSums
	wantsRest
	wantsDisks
	wantsDetach
)

type writeLeg struct {
	block.Request
	w    *write
	plex *plex
	// flushFailures is the plex's flushFailures when the write was sent.
	flushFailures int
}

func (m *mirror) write(r *block.Request) {
	w := m.freeWrites
	if w == nil {
		w = &write{m: m}
		w.summing.init(w.partDone)
	} else {
		m.freeWrites = w.next
	}
	w.next, w.user = nil, r
	if r.Flags&block.Fast != 0 && !m.fastZero() {
		w.end(block.ErrNotFast)
		return
	}
	w.piece(r.Offset)
}

func (m *mirror) fastZero() bool {
	for _, p := range m.plexes {
		if p.inService() && !p.data.Info().FastZero {
			return false
		}
	}
	return true
}

// piece of the write from an offset on, of not too many regions.
func (w *write) piece(from int64) {
	m := w.m
	w.from, w.first = from, from>>m.shift
	w.to = min(w.user.End(), (w.first+m.maxRequestRegions())<<m.shift)
	w.last = (w.to - 1) >> m.shift
	w.reached = 0
	w.missed = 0
	w.err = nil
	from, to := w.from, w.to
	if m.sums != nil { // whole blocks have a checksum
		from, to = from&^(page-1), (to+page-1)&^(page-1)
	}
	if m.lock.acquire(from, to, w, false) { // 2
		w.locked()
	}
}

// maxRequestRegions returns how many regions one request may span.
func (m *mirror) maxRequestRegions() int64 { return int64(m.dirty.usual) / 4 }

func (w *write) locked() {
	w.stage = wantsSlots
	if w.m.dirty.slotWaiters.any() && !w.m.dirty.zones.cover(w.first, w.last) { // nobody takes their slots
		w.m.wait(&w.m.dirty.slotWaiters, w)
		return
	}
	w.resume()
}

// resume implements [step].
func (w *write) resume() {
	m := w.m
	switch w.stage {
	case wantsSlots:
		w.inZone = m.dirty.zones.cover(w.first, w.last)
		if w.inZone {
			m.dirty.zones.take(w.first, w.last)
		} else if !m.dirty.take(w.first, w.last) {
			m.wait(&m.dirty.slotWaiters, w)
			m.dirty.clean()
			return
		}
		w.stage = wantsMap
		fallthrough
	case wantsMap:
		if !w.inZone && !m.dirty.durable(w.first, w.last) { // 4
			m.wait(&m.maps.waiting, w)
			m.maps.kick()
			return
		}
		w.stage = wantsSums
		fallthrough
	case wantsSums:
		w.postponed = w.inZone && m.sums != nil && m.sums.mayPostpone(w.from, w.to)
		if m.sums != nil && !w.postponed && !m.sums.ensure(w.from, w.to, w) {
			return
		}
		w.stage = wantsRest
		fallthrough
	case wantsRest:
		if m.partial(w.from, w.to) && !w.rests() {
			return
		}
		for i := range w.ends {
			if err := w.ends[i].Err; errors.Is(err, errChecksum) {
				w.done(err) // else the rest of it would be taken for right from now on
				return
			}
		}
		if w.from%page != 0 && m.damage.has(w.from) || w.to%page != 0 && m.damage.has(w.to) {
			w.done(errChecksum) // the same, where the rest was not read
			return
		}
		w.stage = wantsDisks
		fallthrough
	case wantsDisks:
		if m.suspended {
			m.wait(&m.deferred, w)
			return
		}
		w.send()
	case wantsDetach:
		switch {
		case m.failing():
			m.hold(w)
		case m.maps.repairs.noted < w.repairs: // after a crash its blocks could count as damaged
			m.wait(&m.maps.waiting, w)
		default:
			w.done(nil)
		}
	}
}

// abandon implements [step].
func (w *write) abandon(err error) {
	if w.stage == wantsSlots {
		w.m.lock.release(w)
		w.end(err)
		return
	}
	w.done(err)
}

// send it to all plexes in service (6).
func (w *write) send() {
	m := w.m
	if m.refusal != nil {
		w.done(m.refusal)
		return
	}
	if !m.readable() {
		w.done(errNoPlex)
		return
	}
	w.checkSend()
	m.markWritten(w.first, w.last)
	flags := w.user.Flags &^ block.Hint // copies and checksums need the zeroes
	if len(m.damage.within(w.from, w.to)) > 0 {
		flags |= block.FUA // the maps forget the damage next
	}
	if cap(w.legs) < len(m.plexes) {
		w.legs = make([]writeLeg, len(m.plexes))
	}
	w.legs = w.legs[:0]
	w.until = 0
	w.sent = m.core.Loop.Now()
	for _, p := range m.plexes {
		if !p.inService() {
			continue
		}
		w.legs = w.legs[:len(w.legs)+1]
		l := &w.legs[len(w.legs)-1]
		l.plex = p
		l.flushFailures = p.flushFailures
		l.Owner = l
		l.Until = &w.until
		l.w = w
		l.Op = w.user.Op
		l.Flags = flags
		l.Offset = w.from
		l.Length = w.to - w.from
		l.Data = w.data()
	}
	w.left = len(w.legs)
	if data := w.data(); !w.postponed && m.worthSumming(w.from, data) {
		w.left++
		w.summing.begin(m.core.Loop, data)
	}
	m.core.busy += w.left
	for i := range w.legs {
		w.legs[i].plex.data.Submit(&w.legs[i].Request)
	}
	m.probe()
}

// Completed implements [block.Owner].
func (l *writeLeg) Completed(*block.Request) {
	w := l.w
	w.m.startDeadline(&w.until, l.plex, l.Err)
	if l.Err == nil {
		w.reached |= 1 << l.plex.number
		if len(w.legs) > 1 && !w.m.core.share.WaitedSince(w.sent) {
			took := w.m.core.Loop.Now() - w.sent
			smooth(&l.plex.pace.write, took)
			w.m.updateSlow(l.plex, took)
		}
	} else {
		w.missed |= 1 << l.plex.number
		if w.err == nil || isFinal(l.Err) {
			w.err = l.Err
		}
	}
	l.Data = nil
	w.partDone()
}

// data of the piece; nil: it is zeroes.
func (w *write) data() []byte {
	if w.user.Data == nil {
		return nil
	}
	return w.user.Data[w.from-w.user.Offset : w.to-w.user.Offset : w.to-w.user.Offset]
}

// partDone is called when a plex has answered, or the checksums are there.
func (w *write) partDone() {
	w.left--
	if w.left == 0 { // 7
		w.legsDone()
	}
	w.m.core.release()
}

// legsDone handles the answers of all plexes (step 8).
func (w *write) legsDone() {
	m, sums := w.m, w.summing.take()
	if err := m.resolveOutcome(w.reached, w.missed, w.err); err != nil {
		// The range is undecided on all of them: it stays dirty, and is made alike (M6).
		m.markForRecovery(w.first, w.last)
		w.done(err)
		return
	}
	switch data := w.data(); {
	case m.sums == nil:
	case w.postponed:
		m.sums.postpone(w.from, w.to, data)
	case len(sums) > 0:
		m.sums.setAll(w.from, sums)
	default:
		m.sums.write(w.from, w.to, data)
		w.sumEnds(data)
	}
	// A flush can fail between the disks' answers and the checksums. Its regions must then stay in recovery.
	if w.missed == 0 && !w.mayBeForgotten() {
		m.copy.covered(w.from, w.to)
	}
	w.stage = wantsDetach
	w.repairs = m.maps.repairs.made
	w.resume()
}

// mayBeForgotten reports whether a flush has failed on a plex since the piece was sent. Its disk may have dropped it.
func (w *write) mayBeForgotten() bool {
	for i := range w.legs {
		if l := &w.legs[i]; l.flushFailures != l.plex.flushFailures {
			return true
		}
	}
	return false
}

// resolveOutcome decides an operation that only some plexes may have done. If a whole plex has done it, those that
// missed it fail. Otherwise, or after a final error, it returns the error of the operation.
func (m *mirror) resolveOutcome(reached, missed uint32, err error) error {
	whole := false
	reached &^= missed // it may have been read, and not be writable
	for _, p := range m.plexes {
		whole = whole || p.whole() && reached&(1<<p.number) != 0
	}
	if !whole || missed != 0 && isFinal(err) {
		if err == nil {
			err = errNoPlex // what has it has failed meanwhile
		}
		return err
	}
	for _, p := range m.plexes {
		if missed&(1<<p.number) != 0 {
			m.fail(p, err)
		}
	}
	return nil
}

// markForRecovery notes that the plexes may differ in some regions.
func (m *mirror) markForRecovery(first, last int64) {
	m.unsettle()
	for r := first; r <= last; r++ {
		m.recovery.set(r)
		m.unwritten.clear(r)
		m.copy.again(r)
	}
	m.copy.kick()
}

// done with this piece (9, 10).
func (w *write) done(err error) {
	m := w.m
	if m.sums != nil && w.stage > wantsSums && !w.postponed {
		m.sums.release(w.from, w.to)
	}
	w.forgetEnds()
	if w.inZone {
		m.dirty.zones.put(w.first, w.last)
	} else {
		m.dirty.put(w.first, w.last)
	}
	m.lock.release(w)
	if err == nil && w.to < w.user.End() {
		w.piece(w.to)
		return
	}
	w.end(err)
}

func (w *write) end(err error) {
	m, r := w.m, w.user
	w.user, w.err = nil, nil
	w.next = m.freeWrites
	m.freeWrites = w
	m.finish(r, err)
}
