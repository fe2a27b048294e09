package target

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
			i := d.add(r)
			d.slots[i].expected = true
			d.slots[i].stamp = d.epoch
			d.link(i)
		}
	}
	d.m.maps.kick()
	if d.m.sums != nil {
		d.m.sums.prefetch((last+1)<<d.m.shift, min(end<<d.m.shift, d.m.size))
	}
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
