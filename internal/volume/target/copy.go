package target

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// copier makes plexes alike in the background: where they may differ since a
// crash, and where a returning one lacks something. It goes region by region, a few
// pieces at a time, and forgets a region only after a flush of all plexes.
type copier struct {
	m    *mirror
	jobs [copyJobs]copyJob
	busy int
	// round counts the resets. A job of an earlier round proves nothing.
	round int
	timer block.Timer
	// next is the time before which no job begins.
	next time.Duration

	// region is the one whose pieces are being begun, or none.
	region int64
	// at is the offset of its next piece.
	at int64
	// open lists the regions that have pieces under way or still to begin.
	open []openRegion
	// copied lists the regions that are copied, and wait for a flush.
	copied []copiedRegion
	// given has the regions of open, copied and failed. The copier does not choose them again.
	given bitmap
	// failed lists the regions that are tried again later.
	failed []int64
	// bytes counts what was copied since the last flush.
	bytes int64
	// flushed is when that flush began.
	flushed time.Duration
	// flush is true while a flush of the copier is under way.
	flush bool
	// summing is true while all checksums are written to plexes that may have old ones.
	summing bool
	// news is true if the maps lack progress of the copier. No plex is reported ready meanwhile.
	news bool

	disputes disputes
	ahead    lookout

	// rests is true if there was nothing to copy.
	rests bool
	meter
}

const (
	copyJobs  = 4
	copyPiece = 512 << 10
	// copyFlush bytes are copied between flushes, or what is copied in copyOften: a crash costs no more.
	copyFlush = 256 << 20
	copyOften = 10 * time.Second
	// copyRetry is the pause before regions that could not be copied.
	copyRetry = 5 * time.Second
)

type openRegion struct {
	region int64
	left   int
	all    bool // its pieces have all been begun
	failed bool
}

type copiedRegion struct {
	region int64
	stamp  uint64
}

// copyJob copies one piece: it has the range for itself meanwhile.
type copyJob struct {
	c             *copier
	round         int
	region        int64
	from, to      int64
	buffer        []byte
	source        block.Request
	plex          *plex
	flushFailures int // of the source's plex then
	tried         uint32
	backs         []copyLeg
	left          int
	reached       uint32
	missed        uint32
	err           error
	busy          bool
	pinned        bool // its checksums stay in memory
	rotten        uint32
	wrong         []wrongBlock
	until         time.Duration
	began         time.Duration
}

type copyLeg struct {
	block.Request
	j    *copyJob
	plex *plex
}

func (c *copier) init(m *mirror) {
	c.m = m
	c.timer.Fire = c.start
	c.region, c.rests = none, true
	c.given = newBitmap(m.regions)
	for i := range c.jobs {
		c.jobs[i].c = c
	}
}

// reset after a change of the table: what failed before may do now.
func (c *copier) reset() {
	c.region = none
	c.round++
	c.m.unsettle()
	c.ahead.forget()
	c.open = c.open[:0]
	c.copied = c.copied[:0]
	c.failed = c.failed[:0]
	c.given = newBitmap(c.m.regions)
	c.news = true
	for _, p := range c.m.plexes {
		p.ready = false
	}
}

func (c *copier) kick() {
	if c.timer.Index == 0 {
		c.m.core.Loop.Set(&c.timer, max(c.next, c.m.core.Loop.Now()))
	}
}

// endPause that a rate has caused which no longer holds. At a low rate it may last minutes.
func (c *copier) endPause() {
	c.next = 0
	if c.timer.Index != 0 {
		c.m.core.Loop.Set(&c.timer, c.m.core.Loop.Now())
	}
}

// needs says whether a region is to be copied.
func (c *copier) needs(r int64) bool {
	if c.given.has(r) {
		return false
	}
	if c.m.recovery.has(r) && !c.m.unwritten.has(r) {
		return true
	}
	for _, p := range c.m.plexes {
		if lack := c.m.missing[p.number]; p.inService() && lack != nil && lack.has(r) {
			return true
		}
	}
	return false
}

// find the next region that needs it, from the one before on and around.
func (c *copier) find() int64 {
	best := int64(none)
	look := func(from int64) {
		better := func(b bitmap, not bitmap) {
			for r := b.next(from); r >= 0 && (best == none || r < best); r = b.next(r + 1) {
				if !c.given.has(r) && (not == nil || !not.has(r)) {
					best = r
					return
				}
			}
		}
		better(c.m.recovery, c.m.unwritten)
		for _, p := range c.m.plexes {
			if lack := c.m.missing[p.number]; p.inService() && lack != nil {
				better(lack, nil)
			}
		}
	}
	look(max(0, c.at>>c.m.shift))
	if best == none && c.at > 0 {
		look(0)
	}
	return best
}

func (c *copier) start() {
	m := c.m
	now := m.core.Loop.Now()
	if m.suspended || m.refusal != nil || m.maps.closing != nil || m.conf.GetCopyPaused() || !m.readable() {
		return
	}
	if c.disputes.open > 0 || c.ahead.busy {
		return // its end kicks
	}
	if now < c.next {
		c.kick()
		return
	}
	most := copyJobs
	if m.inFlight > 0 || m.conf.GetCopyGently() && m.core.inUse() {
		most = 1 // users first
	}
	for c.busy < most {
		if c.region == none {
			r := c.find()
			if r == none {
				c.rests = c.busy == 0
				c.ahead.forget()
				break
			}
			if c.rests {
				c.rests = false
				c.since = now
				c.moved = 0
				c.lately = 0
			}
			c.region, c.at = r, r<<m.shift
			c.given.set(r)
			c.open = append(c.open, openRegion{region: r})
		}
		if !c.atData() {
			if c.ahead.busy {
				return
			}
			continue
		}
		i := slices.IndexFunc(c.jobs[:], func(j copyJob) bool { return !j.busy })
		j := &c.jobs[i]
		end := min((c.region+1)<<m.shift, m.size)
		j.round, j.began = c.round, now
		j.region = c.region
		j.from = c.at
		j.to = c.ahead.dataEnd(c.at, min(c.at+copyPiece, end))
		o := &c.open[len(c.open)-1]
		o.left++
		c.at = j.to
		if c.at == end {
			o.all = true
			c.region = none
		}
		c.busy++
		j.busy = true
		j.tried = 0
		j.err = nil
		if rate := m.conf.GetCopyRate(); rate > 0 {
			c.next = max(c.next, now) + time.Duration(float64(j.to-j.from)/float64(rate)*float64(time.Second))
		}
		if m.lock.acquire(j.from, j.to, j, false) {
			j.locked()
		}
		if now < c.next {
			c.kick()
			return
		}
	}
	if c.busy == 0 {
		c.persistProgress()
		if len(c.failed) > 0 {
			c.retryFailed()
			c.next = now + copyRetry
			c.kick()
		} else if c.rests && c.find() == none {
			c.disputes.forget()
		}
	}
}

func (c *copier) retryFailed() {
	for _, r := range c.failed {
		c.given.clear(r)
	}
	c.failed = c.failed[:0]
}

func (j *copyJob) locked() {
	m := j.c.m
	if m.suspended || m.refusal != nil || j.to > m.size {
		j.end(false)
		return
	}
	targets := 0
	for _, p := range m.plexes {
		if j.wants(p) {
			targets++
		}
	}
	j.plex = m.choose(j.from, j.to-j.from, j.tried)
	if j.plex == nil || m.mayHaveLostWrites(j.plex, j.from, j.to) {
		j.end(false)
		return
	}
	if m.sums == nil && (targets == 0 || targets == 1 && j.wants(j.plex)) {
		j.end(true)
		return
	}
	if m.sums != nil && !j.pinned {
		if !m.sums.ensure(j.from, j.to, j) {
			return
		}
		j.pinned = true
	}
	if j.buffer == nil {
		j.buffer = m.core.Loop.Alloc(copyPiece)
	}
	j.plex.reading++
	j.flushFailures = j.plex.flushFailures
	j.until = 0
	if m.choose(j.from, j.to-j.from, j.tried|1<<j.plex.number) != nil {
		j.until = m.deadline()
	}
	s := &j.source
	s.Op = block.Read
	s.Flags = block.Background
	s.Offset = j.from
	s.Length = j.to - j.from
	s.Data = j.buffer[:j.to-j.from]
	s.Owner = j
	s.Until = &j.until
	m.core.busy++
	j.plex.data.Submit(s)
}

// wants says whether a plex is to get the piece.
func (j *copyJob) wants(p *plex) bool {
	m := j.c.m
	lack := m.missing[p.number]
	return p.inService() && (m.recovery.has(j.region) || lack != nil && lack.has(j.region))
}

// Completed implements [block.Owner] for the source.
func (j *copyJob) Completed(*block.Request) {
	m := j.c.m
	j.plex.reading--
	switch {
	case j.source.Err == nil && j.flushFailures != j.plex.flushFailures:
		j.locked() // it may have forgotten meanwhile what others have
	case j.source.Err == nil && !m.suspended:
		m.mend(j.from, j.source.Data, j.plex, m.recovery.has(j.region), j.mended)
	case j.source.Err != nil && !isFinal(j.source.Err):
		j.tried |= 1 << j.plex.number
		m.failIfGone(j.plex, j.source.Err)
		j.locked()
	default:
		j.end(false)
	}
	m.core.release()
}

// resume implements [step]: its checksums are in memory.
func (j *copyJob) resume() { j.locked() }

// abandon implements [step].
func (j *copyJob) abandon(error) { j.end(false) }

// mended is called when the piece matches its checksums, as far as any plex has such data. What none has is copied as
// it is, so that plexes are alike; whoever reads it is told.
func (j *copyJob) mended(rotten uint32, wrong []wrongBlock, _ error) {
	j.rotten, j.wrong = rotten, wrong
	if j.c.m.suspended {
		j.end(false)
		return
	}
	if m := j.c.m; rotten == 0 && m.comparable(j.from, j.to) {
		m.compareOthers(j.plex, j.from, j.source.Data, j.compared)
		return
	}
	j.compared(false)
}

// compared is called when it is known whether all plexes have the piece already.
func (j *copyJob) compared(alike bool) {
	switch m := j.c.m; {
	case m.suspended || m.refusal != nil:
		j.end(false)
	case alike:
		j.copied()
	case !j.crosscheck():
		j.send()
	}
}

func (j *copyJob) send() {
	m := j.c.m
	if cap(j.backs) < len(m.plexes) {
		j.backs = make([]copyLeg, len(m.plexes))
	}
	j.backs = j.backs[:0]
	j.reached = 1<<j.plex.number | m.plexesWith(j.from, j.to)
	j.missed = 0
	j.until = m.deadline()
	for _, p := range m.plexes {
		lacksPiece := p != j.plex && j.wants(p)
		hasWrongData := j.rotten&(1<<p.number) != 0 && p.inService()
		if lacksPiece || hasWrongData {
			j.backs = j.backs[:len(j.backs)+1]
			l := &j.backs[len(j.backs)-1]
			l.j = j
			l.plex = p
			l.Owner = l
			l.Offset = j.from
			l.Length = j.to - j.from
			l.Until = &j.until
			fill(&l.Request, block.Background, j.source.Data, p.data)
		}
	}
	j.left = len(j.backs)
	if j.left == 0 {
		j.copied()
		return
	}
	m.core.busy += j.left
	for i := range j.backs {
		j.backs[i].plex.data.Submit(&j.backs[i].Request)
	}
}

// Completed implements [block.Owner].
func (l *copyLeg) Completed(*block.Request) {
	j := l.j
	if l.Err != nil {
		j.missed |= 1 << l.plex.number
		j.err = l.Err
	} else {
		j.reached |= 1 << l.plex.number
		// A plex that has failed meanwhile wants nothing, but it may only have been behind.
		if j.rotten&(1<<l.plex.number) != 0 && l.plex.inService() && !j.wants(l.plex) {
			j.c.m.mended(l.plex, j.wrong, j.from, j.to-j.from)
		}
	}
	j.left--
	if j.left == 0 {
		if err := j.c.m.resolveOutcome(j.reached, j.missed, j.err); err == nil && j.missed == 0 {
			j.copied()
		} else {
			j.end(false)
		}
	}
	j.c.m.core.release()
}

// copied is called when all plexes have the piece. Where they differed, the checksums are made anew, but damaged blocks
// stay damaged.
func (j *copyJob) copied() {
	if m := j.c.m; m.sums != nil && m.recovery.has(j.region) {
		for at := j.from; at < j.to; at += page {
			to := min(at+page, j.to)
			if !m.damage.has(at) || m.sums.wrong(at, at, j.source.Data[at-j.from:to-j.from]) < 0 {
				m.sums.write(at, to, j.source.Data[at-j.from:])
			}
		}
	}
	j.end(true)
}

func (j *copyJob) end(ok bool) {
	c := j.c
	if !ok {
		c.m.unsettle()
	}
	j.busy = false
	if j.pinned {
		j.pinned = false
		c.m.sums.release(j.from, j.to)
	}
	c.busy--
	c.bytes += j.to - j.from
	c.moved += j.to - j.from
	if c.m.conf.GetCopyGently() {
		c.next = max(c.next, c.m.core.rested(j.began))
	}
	c.m.lock.release(j)
	i := slices.IndexFunc(c.open, func(o openRegion) bool { return o.region == j.region })
	if i >= 0 && j.round == c.round {
		o := &c.open[i]
		o.left--
		o.failed = o.failed || !ok
		c.closeRegion(i)
	}
	if len(c.copied) > 0 && (c.bytes >= copyFlush || c.m.core.Loop.Now() >= c.flushed+copyOften) {
		c.persistProgress()
	}
	c.kick()
}

// closeRegion takes an entry out of open, if all its pieces have ended.
func (c *copier) closeRegion(i int) {
	o := c.open[i]
	if o.left > 0 || !o.all {
		return
	}
	if o.failed {
		c.failed = append(c.failed, o.region)
	} else {
		c.copied = append(c.copied, copiedRegion{o.region, c.m.dirty.epoch})
	}
	c.open = slices.Delete(c.open, i, i+1)
}

// persistProgress makes durable what was copied: first the data, then the checksums, then the maps.
func (c *copier) persistProgress() {
	if len(c.copied) > 0 && !c.flush && !c.m.suspended {
		c.flush = true
		c.bytes = 0
		c.flushed = c.m.core.Loop.Now()
		c.m.flushPlexes(c)
		return
	}
	if len(c.copied) == 0 && !c.flush && !c.summing && c.m.unsummed() {
		// A plex that has come back has old checksums.
		c.summing = true
		c.m.findBlankPages(c.writeAllSums)
		return
	}
	if c.news && !c.flush && len(c.copied) == 0 {
		c.m.maps.due = true
		c.m.maps.kick()
	}
}

func (c *copier) writeAllSums() {
	c.m.sums.journal.all = true
	c.m.sums.journal.persist(func(err error) {
		c.summing = false
		c.later(err)
		c.kick()
	})
}

// unsummed reports whether some plex in service does not have all checksums, or it is not sure that all have the same.
func (m *mirror) unsummed() bool {
	lacks := func(p *plex) bool { return p.inService() && m.summed&(1<<p.number) == 0 }
	return m.uncompared() || m.sums != nil && slices.ContainsFunc(m.plexes, lacks)
}

// uncompared reports whether several plexes are in service whose checksums may differ.
func (m *mirror) uncompared() bool {
	some := 0
	for _, p := range m.plexes {
		if p.inService() {
			some++
		}
	}
	return some > 1 && m.sums != nil && m.sums.unsure && !m.sums.compared
}

func (c *copier) flushEnded(err error) {
	c.flush = false
	if err == nil {
		c.durable()
		if c.news {
			c.m.maps.due = true
			c.m.maps.kick()
		}
	} else {
		c.later(err)
	}
	c.kick()
}

// later is early enough after an error of a disk.
func (c *copier) later(err error) {
	if err != nil && !errors.Is(err, errSuspended) {
		c.next = c.m.core.Loop.Now() + copyRetry
	}
}

// durable records that the regions copied before the last flush are alike on the media.
func (c *copier) durable() {
	m, some := c.m, false
	c.copied = slices.DeleteFunc(c.copied, func(r copiedRegion) bool {
		if r.stamp >= m.dirty.flushed {
			return false
		}
		m.recovery.clear(r.region)
		for _, p := range m.plexes {
			if lack := m.missing[p.number]; p.inService() && lack != nil {
				lack.clear(r.region)
			}
		}
		c.given.clear(r.region)
		c.news, some = true, true
		return true
	})
	for _, p := range m.plexes {
		if lack := m.missing[p.number]; some && p.active() && lack != nil && lack.empty() {
			m.missing[p.number] = nil
		}
	}
}

// noted is called when the maps have a new image. It reports the plexes that are ready.
func (c *copier) noted() {
	m := c.m
	if c.news {
		c.kick()
		return
	}
	for _, p := range m.plexes {
		catchingUp := p.state != tablepb.PlexState_PLEX_STATE_ACTIVE && p.inService() && !p.ready
		lacksSums := m.sums != nil && m.summed&(1<<p.number) == 0
		if !catchingUp || lacksSums {
			continue
		}
		if lack := m.missing[p.number]; lack == nil || lack.empty() {
			p.ready = true
			m.core.Event(PlexReady{m.id, p.number})
		}
	}
}

// covered counts as copied the whole regions for which a write has given all plexes the same data.
func (c *copier) covered(from, to int64) {
	m := c.m
	if to-from < 1<<m.shift && to != m.size {
		return
	}
	for r := (from + 1<<m.shift - 1) >> m.shift; r<<m.shift < to && min((r+1)<<m.shift, m.size) <= to; r++ {
		if c.needs(r) {
			c.given.set(r)
			c.copied = append(c.copied, copiedRegion{r, m.dirty.epoch})
		}
	}
}

// again has a region copied once more: its plexes may differ, whatever was copied there.
func (c *copier) again(region int64) {
	c.ahead.forget()
	if !c.given.has(region) {
		return
	}
	c.copied = slices.DeleteFunc(c.copied, func(r copiedRegion) bool { return r.region == region })
	// Else the retry would later take it out of given while it waits for a flush, and hide it from this function.
	c.failed = slices.DeleteFunc(c.failed, func(r int64) bool { return r == region })
	i := slices.IndexFunc(c.open, func(o openRegion) bool { return o.region == region })
	if i >= 0 {
		c.open[i].failed = true // it is done again after its end
		return
	}
	c.given.clear(region)
}

// allAgain has all regions copied once more whose copies are not durable yet.
func (c *copier) allAgain() {
	c.ahead.forget()
	for _, r := range c.copied {
		c.given.clear(r.region)
	}
	c.copied = c.copied[:0]
	for i := range c.open {
		c.open[i].failed = true // it is done again after its end
	}
	c.kick()
}

// rate in bytes per second, lately.
func (c *copier) rate() int64 { return c.meter.rate(c.m.core.Loop.Now()) }
