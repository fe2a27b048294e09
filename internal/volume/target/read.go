package target

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// read of one plex. Where plexes may differ, or one could not be read, it takes
// the range for itself and writes back what it has read before it answers (M1).
type read struct {
	m    *mirror
	user *block.Request
	// leg reads; backs write back.
	leg   block.Request
	plex  *plex
	begun time.Duration
	// flushFailures is the plex's flushFailures when the read began.
	flushFailures int
	backs         []backLeg
	left          int
	stage         readStage
	// tried has a bit for each plex that could not be read or had wrong data. These plexes get the right data back.
	tried uint32
	// failed has a bit for each plex that could not be written back to.
	failed uint32
	// marked is true if the read has made its regions dirty.
	marked bool
	// pinned is true while the read keeps its checksums in memory.
	pinned bool
	// held is true if the caller has locked the range, so that the read neither takes nor releases the lock.
	held bool
	// mixed is true if the data may not be that of the plex which was read, so that this plex needs it, too.
	mixed   bool
	wrong   []wrongBlock
	err     error
	until   time.Duration
	next    *read
	summing summing

	// choice is the user's choice among the copies, or nil if the mirror chooses.
	choice *block.Choice
	comparison
}

type readStage uint8

const (
	// plain means that any whole plex will do.
	plain readStage = iota
	// claims means that the read has locked the range, but a plex that is away must learn that the range is in use.
	claims
	// alone means that the read has locked the range, and need not wait for anything else.
	alone
	// back means that the data was read, and is written back to the plexes that need it.
	back
)

type backLeg struct {
	block.Request
	r    *read
	plex *plex
}

func (m *mirror) newRead(user *block.Request) *read {
	r := m.freeReads
	if r == nil {
		r = &read{m: m}
		r.summing.init(r.arrived)
	} else {
		m.freeReads = r.next
	}
	r.next = nil
	r.user = user
	r.stage = plain
	r.tried = 0
	r.err = nil
	r.marked = false
	r.held = false
	r.noteChoice()
	return r
}

// readHeld is a read by somebody who has its range for himself, and has made its regions dirty.
func (m *mirror) readHeld(user *block.Request) {
	r := m.newRead(user)
	r.stage, r.held = alone, true
	m.inFlight++
	if m.leaving {
		m.core.busy++
	}
	r.resume()
}

func (m *mirror) read(user *block.Request) {
	r := m.newRead(user)
	if r.compares() || user.Flags&block.Offered != 0 || m.inRecovery(user.Offset, user.End()) && !r.raw() {
		r.exclude()
		return
	}
	if m.lock.acquire(user.Offset, user.End(), r, true) {
		r.resume()
	}
}

// exclude everybody else from the range.
func (r *read) exclude() {
	r.stage = claims
	if r.m.lock.acquire(r.user.Offset, r.user.End(), r, false) {
		r.resume()
	}
}

func (r *read) locked() {
	if r.stage == plain && r.m.inRecovery(r.user.Offset, r.user.End()) && !r.raw() {
		r.exclude()
		return
	}
	r.resume()
}

// resume implements [step].
func (r *read) resume() {
	m := r.m
	if r.stage == back {
		r.done(nil)
		return
	}
	if r.stage == claims && !r.claim() {
		return
	}
	if m.suspended {
		m.wait(&m.deferred, r)
		return
	}
	if m.refusal != nil {
		r.done(m.refusal)
		return
	}
	if m.sums != nil && !r.pinned {
		if !m.sums.ensure(r.user.Offset, r.user.End(), r) {
			return
		}
		r.pinned = true
	}
	if r.user.Flags&block.Offered != 0 && r.takeOffer() {
		return
	}
	r.plex = m.choose(r.user.Offset, r.user.Length, r.excluded())
	if r.plex == nil || m.mayHaveLostWrites(r.plex, r.user.Offset, r.user.End()) {
		if r.asked != 0 {
			r.compared()
			return
		}
		if r.err == nil {
			r.err = errNoPlex
		}
		r.done(r.err)
		return
	}
	r.begun = m.core.Loop.Now()
	m.turns++
	r.plex.turn = m.turns
	r.flushFailures = r.plex.flushFailures
	r.plex.reading++
	r.plex.nearEnd = r.user.End()
	r.until = 0
	if len(m.plexes) > 1 && m.choose(r.user.Offset, r.user.Length, r.tried|1<<r.plex.number) != nil {
		r.until = m.deadline()
	}
	l := &r.leg
	l.Op = block.Read
	l.Flags = r.user.Flags & block.Background
	l.Offset = r.user.Offset
	l.Length = r.user.Length
	l.Data = r.destination()
	l.Owner = r
	l.Until = &r.until
	m.core.busy++
	r.plex.data.Submit(l)
	m.probe()
}

// claim regions that nobody has written. What is read there now must be read there
// for good, so a plex that is out of service must get it when it returns: as if
// it had been written.
func (r *read) claim() bool {
	m := r.m
	first := r.user.Offset >> m.shift
	last := (r.user.End() - 1) >> m.shift
	if !r.marked {
		if !r.unclaimed() {
			r.stage = alone
			return true
		}
		if !m.dirty.take(first, last) {
			m.wait(&m.dirty.slotWaiters, r)
			m.dirty.clean()
			return false
		}
		r.marked = true
	}
	if !m.dirty.durable(first, last) {
		m.wait(&m.maps.waiting, r)
		m.maps.kick()
		return false
	}
	r.stage = alone
	m.markWritten(first, last)
	return true
}

// unclaimed reports whether nobody has written in a part of the range, and some plex is away.
func (r *read) unclaimed() bool {
	next := r.m.unwritten.next(r.user.Offset >> r.m.shift)
	return next >= 0 && next <= (r.user.End()-1)>>r.m.shift && r.m.degraded()
}

// degraded reports whether some plex is out of service.
func (m *mirror) degraded() bool {
	for _, p := range m.plexes {
		if !p.inService() {
			return true
		}
	}
	return false
}

// markWritten notes that some regions are no longer unwritten.
func (m *mirror) markWritten(first, last int64) {
	for r := first; r <= last; r++ {
		if m.unwritten.has(r) {
			m.unwritten.clear(r)
			m.copy.kick()
		}
	}
}

// abandon implements [step].
func (r *read) abandon(err error) { r.done(err) }

// Completed implements [block.Owner] for the leg that reads.
func (r *read) Completed(*block.Request) {
	r.plex.reading--
	r.plex.latency += (int64(r.m.core.Loop.Now()-r.begun) - r.plex.latency) / 8
	if r.leg.Err == nil && r.stage == plain && r.choice == nil && r.m.worthSumming(r.user.Offset, r.user.Data) {
		r.summing.begin(r.m.core.Loop, r.user.Data)
		return
	}
	r.arrived()
}

// arrived is called when the plex has answered, and the checksums of a long read are there.
func (r *read) arrived() {
	err, sums := r.leg.Err, r.summing.take()
	flushFailedSince := r.flushFailures != r.plex.flushFailures
	if err == nil && flushFailedSince && r.m.choose(r.user.Offset, r.user.Length, 1<<r.plex.number) != nil {
		r.resume() // it may have forgotten meanwhile what others have
	} else {
		r.answered(err, sums)
	}
	r.m.core.release()
}

func (r *read) answered(err error, sums []uint32) {
	m := r.m
	switch {
	case r.compares() && !isFinal(err):
		r.compare(err)
	case err == nil && r.raw():
		r.done(nil)
	case err == nil && r.stage == plain:
		if !r.matches(sums) {
			r.exclude() // a write may have changed it meanwhile: look again
			return
		}
		r.done(nil)
	case err == nil:
		m.mend(r.user.Offset, r.user.Data, r.plex, m.inRecovery(r.user.Offset, r.user.End()), r.mended)
	case isFinal(err):
		r.done(err)
	default:
		r.tried |= 1 << r.plex.number
		r.err = err
		m.failIfGone(r.plex, err)
		if r.stage == plain && !r.raw() && m.choose(r.user.Offset, r.user.Length, r.tried) != nil {
			r.exclude()
			return
		}
		r.resume()
	}
}

// matches says whether the data is what the checksums say. sums are its own, if they have been taken already.
func (r *read) matches(sums []uint32) bool {
	switch known := r.m.sums; {
	case known == nil:
		return true
	case len(sums) > 0:
		return known.match(r.user.Offset, sums)
	default:
		return known.wrong(r.user.Offset, r.user.Offset, r.user.Data) < 0
	}
}

// mended is called when what was read is what the checksums say, as far as any plex has it.
func (r *read) mended(rotten uint32, wrong []wrongBlock, err error) {
	if err == errSuspended { // it is read again under the next table
		r.resume()
		return
	}
	r.mixed, r.wrong = rotten != 0, wrong
	// In recovery a checksum may be older than the data, and all plexes get the data anyway.
	if !r.m.inRecovery(r.user.Offset, r.user.End()) {
		r.tried |= rotten
	}
	if err != nil {
		r.done(err)
		return
	}
	m, from, to := r.m, r.user.Offset, r.user.End()
	if r.mixed || r.tried != 0 || !m.comparable(from, to) || !m.settled(from, to) {
		r.writeBack()
		return
	}
	m.compareOthers(r.plex, from, r.user.Data, func(alike bool) {
		if alike && !m.suspended {
			r.stage = back
			r.agreed(true)
		} else {
			r.writeBack()
		}
	})
}

// writeBack what was read: where plexes may differ to all of them, else to those
// that could not be read.
func (r *read) writeBack() {
	m := r.m
	if m.suspended { // the next table may have other plexes
		m.wait(&m.deferred, r)
		return
	}
	inRecovery := m.inRecovery(r.user.Offset, r.user.End())
	if cap(r.backs) < len(m.plexes) {
		r.backs = make([]backLeg, len(m.plexes))
	}
	r.backs, r.failed = r.backs[:0], 0
	for _, p := range m.plexes {
		if !p.inService() || !inRecovery && r.tried&(1<<p.number) == 0 {
			continue
		}
		r.backs = r.backs[:len(r.backs)+1]
		l := &r.backs[len(r.backs)-1]
		l.r = r
		l.plex = p
		l.Owner = l
		l.Offset = r.user.Offset
		l.Length = r.user.Length
		l.Until = &r.until
		fill(&l.Request, block.FUA, r.user.Data, p.data)
	}
	r.stage, r.until = back, m.deadline() // what was read is on a plex
	r.left = len(r.backs)
	onlyToItsSource := inRecovery && r.left == 1 && r.backs[0].plex == r.plex && !r.mixed
	if r.left == 0 || onlyToItsSource {
		r.agreed(inRecovery)
		return
	}
	m.core.busy += r.left
	for i := range r.backs {
		r.backs[i].plex.data.Submit(&r.backs[i].Request)
	}
}

// Completed implements [block.Owner].
func (l *backLeg) Completed(*block.Request) {
	r := l.r
	if l.Err != nil {
		r.m.unsettle()
		r.failed |= 1 << l.plex.number
		r.err = l.Err
	}
	l.Data = nil
	r.left--
	if r.left == 0 {
		r.returned()
	}
	r.m.core.release()
}

func (r *read) returned() {
	m := r.m
	reached := uint32(0)
	for i := range r.backs {
		if p := r.backs[i].plex; r.failed&(1<<p.number) == 0 {
			reached |= 1 << p.number
			if r.tried&(1<<p.number) != 0 {
				m.mended(p, r.wrong, r.user.Offset, r.user.Length)
			}
		}
	}
	if err := m.resolveOutcome(reached|m.plexesWith(r.user.Offset, r.user.End()), r.failed, r.err); err != nil {
		r.done(err)
		return
	}
	r.agreed(m.inRecovery(r.user.Offset, r.user.End()))
}

// agreed on what was read. While the detach of a plex is not durable, a crash would
// make another answer possible.
func (r *read) agreed(inRecovery bool) {
	if !r.marked && r.unclaimed() { // somebody has left since it was read
		r.stage = claims
		r.resume()
		return
	}
	if inRecovery && r.m.failing() {
		r.m.hold(r)
		return
	}
	r.done(nil)
}

func (r *read) done(err error) {
	m, user := r.m, r.user
	if r.marked {
		m.dirty.put(user.Offset>>m.shift, (user.End()-1)>>m.shift)
	}
	if r.pinned {
		r.pinned = false
		m.sums.release(user.Offset, user.End())
	}
	if r.stage != plain && !r.held {
		m.lock.release(r)
	}
	if err == nil && m.sums != nil && r.choice == nil {
		m.clearDamage(user.Offset, user.End())
	}
	r.endComparison()
	r.leg.Data = nil
	r.user = nil
	r.err = nil
	r.plex = nil
	r.wrong = nil
	r.next = m.freeReads
	m.freeReads = r
	m.finish(user, err)
}

// readPieces of a read that spans very many regions.
func (m *mirror) readPieces(user *block.Request, piece int64) {
	first := user.Offset / piece
	s := m.core.split(user, int((user.End()-1)/piece-first+1))
	for i := range s.parts {
		from := max(user.Offset, (first+int64(i))*piece)
		s.cut(i, from-user.Offset, min(user.End(), (first+int64(i)+1)*piece)-from)
		s.parts[i].Offset = from
	}
	for i := range s.parts {
		m.submit(&s.parts[i])
	}
}
