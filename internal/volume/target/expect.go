package target

import "time"

// A writer in order would wait for the maps at each new region, and for a page of checksums at every fourth. So the
// mirror prepares the regions ahead of it: as many as it has just written, within a bound.

// leastRun is how many dirty regions in a row show a writer in order.
const leastRun = 4

// expectMore is called when a write is the first in its regions since they were clean.
func (d *dirty) expectMore(first, last int64) {
	run := d.runBefore(first)
	if run < leastRun || d.m.suspended {
		return
	}
	halfway := min(last+1+run/2, d.m.regions-1)
	if d.slotOf[halfway] != 0 {
		return // the last call has prepared enough
	}
	end := min(last+1+run, d.m.regions)
	for r := last + 1; r < end && !d.nearlyFull(); r++ {
		if d.slotOf[r] == 0 {
			d.expect(r)
		}
	}
	d.m.maps.kick()
	if d.m.sums != nil {
		d.m.sums.prefetch((last+1)<<d.m.shift, min(end<<d.m.shift, d.m.size))
	}
}

// expect a write to a clean region. The next image of the maps calls it dirty.
func (d *dirty) expect(region int64) {
	i := d.add(region)
	d.slots[i].expected = true
	d.slots[i].stamp = d.epoch
	d.link(i)
}

// runBefore counts the written regions in a row that end before this one, up to the most that may be expected.
func (d *dirty) runBefore(region int64) (run int64) {
	most := int64(max(d.usual/16, leastRun))
	for r := region - 1; r >= 0 && run < most; r-- {
		if i := d.slotOf[r] - 1; i < 0 || d.slots[i].expected {
			break
		}
		run++
	}
	return run
}

// After a second of rest all regions are clean. A burst of random writes would then wait for the maps once in each
// region, which takes several times as long as the write. So the mirror prepares the whole neighbourhood of a few such
// writes, while half of the budget is free.

const (
	// burstMisses writes that wait for the maps within a second show a burst. A slower writer has time for them.
	burstMisses = 16
	// neighbourProof written regions show that a burst uses their neighbourhood.
	neighbourProof = 3
)

// misses counts the writes that have waited for the maps, since a time.
type misses struct {
	count int
	since time.Duration
}

// expectAround is called when a write has made this region dirty, and waits for the maps.
func (d *dirty) expectAround(region int64) {
	if now := d.m.core.Loop.Now(); now-d.misses.since > time.Second {
		d.misses = misses{since: now}
	}
	d.misses.count++
	size := max(d.usual/64, neighbourProof+1)
	if d.misses.count < burstMisses || d.used+size > d.usual/2 || d.m.suspended {
		return
	}
	from := region - region%int64(size)
	to := min(from+int64(size), d.m.regions)
	written := 0
	for _, i := range d.slotOf[from:to] {
		if i != 0 && !d.slots[i-1].expected {
			written++
		}
	}
	if written < neighbourProof {
		return
	}
	for r := from; r < to; r++ {
		if d.slotOf[r] == 0 {
			d.expect(r)
		}
	}
}

// prefetch the first pages of a range with one read.
func (s *sums) prefetch(from, to int64) {
	if s.unsure || from >= to || s.m.refusal != nil {
		return
	}
	first := from / page / sumsPerPage
	most := int64(min(runPages, s.cache.limit/8))
	run := &sumRun{s: s}
	for n := first; n <= (to-1)/page/sumsPerPage && n < first+most; n++ {
		if s.pages[n] == nil {
			p := s.admit(n)
			p.load.run = run
			p.load.next()
		}
	}
	run.read()
}
