package target

import "time"

// A write to a clean region makes two trips to the disks, one after the other. Fast random writes over more regions
// than may be dirty would nearly all do that. If they stay within [Config.SpreadRegions], the budget widens to hold
// them. A crash costs more while that lasts, so the budget narrows as soon as the load is over or outgrows it.
type spread struct {
	wide bool
	// jumps counts the writes that made a region dirty and did not continue the one before it. The count began at
	// since.
	jumps int
	since time.Duration
	// While the budget is wide, the regions that were not written since the flush swept become clean at sweepAt.
	sweepAt time.Duration
	swept   uint64
}

const (
	// widenWithin is the time in which the load must use up a whole budget. A slower one has time for its second trips.
	widenWithin = 5 * time.Second
	// usualSweep is the time between sweeps.
	usualSweep = 30 * time.Second
	// zoneProof is how many regions of a zone are dirty before the rest of it is expected.
	zoneProof = 3
)

// zone is how many neighbouring regions become dirty together while the budget is wide: usually 64.
func (d *dirty) zone() int64 { return int64(max(d.usual/64, zoneProof+1)) }

// limit is how many regions may be dirty now.
func (d *dirty) limit() int {
	if d.wide {
		return d.usual + d.m.core.SpreadRegions
	}
	return d.usual
}

// adapt widens or narrows a budget that is nearly used up. It returns true if the budget is wide now, so that nothing
// has to be cleaned.
func (d *dirty) adapt() bool {
	now := d.m.core.Loop.Now()
	brisk := d.jumps >= d.usual/16 && now-d.since <= widenWithin*time.Duration(d.jumps)/time.Duration(d.usual)
	d.spread = spread{wide: !d.wide && brisk && d.fits(), since: now, sweepAt: now + d.m.core.sweep, swept: d.epoch}
	d.grow()
	return d.wide
}

// fits reports whether a wide budget would hold all zones that have a dirty region.
func (d *dirty) fits() bool {
	clear(d.zones)
	for i := d.oldest; i != none; i = d.slots[i].newer {
		d.zones.set(d.slots[i].region / d.zone())
	}
	return d.zones.count()*d.zone() <= int64(d.m.core.SpreadRegions)
}

// missed is called when a write that begins in this region has to wait for the maps.
func (d *dirty) missed(region int64) {
	if region > 0 && d.slotOf[region-1] == 0 {
		d.jumps++
	}
	if !d.wide || d.m.degraded() { // a plex that is away would lack what nobody has written
		return
	}
	from := region - region%d.zone()
	to, dirty := min(from+d.zone(), d.m.regions), 0
	for _, slot := range d.slotOf[from:to] {
		if slot != 0 {
			dirty++
		}
	}
	for r := from; r < to && dirty >= zoneProof && !d.nearlyFull(); r++ {
		if d.slotOf[r] == 0 && !d.m.unwritten.has(r) {
			d.link(d.add(r))
		}
	}
}

func (d *dirty) sweepDue() bool { return d.wide && d.m.core.Loop.Now() >= d.sweepAt }

// forgettable after a flush are the regions last written before some flush, until so many are left.
func (d *dirty) forgettable() (before uint64, keep int) {
	switch {
	case d.m.maps.closing != nil, !d.wide && d.quiet():
		return d.flushed, 0
	case d.sweepDue():
		before = min(d.swept, d.flushed)
		d.swept = d.epoch
		d.sweepAt = d.m.core.Loop.Now() + d.m.core.sweep
		return before, 0
	case d.wide:
		return 0, d.used
	}
	return d.flushed, d.usual / 2
}
