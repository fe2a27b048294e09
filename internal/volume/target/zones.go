package target

import (
	"math/bits"
	"time"
)

// zones make the dirty map coarser under load.
//
// A write to a clean region makes two trips to the disks, one after the other. Fast random writes over more regions
// than may be dirty would nearly all do that. So the maps then call whole zones of neighbouring regions dirty, and a
// write in an open zone needs no slot. A crash costs more while that lasts, so a zone closes when its load is over.
type zones struct {
	d *dirty
	// all is nil until a load first needs zones. It never shrinks, because a table that shrinks the mirror may be
	// aborted.
	all []zone
	// shift is the binary logarithm of the number of regions in a zone.
	shift int
	// count has the number of zones in each state.
	count [zoneStates]int
	// written has the regions of dirty zones that somebody has written. Only these can differ while this process lives.
	written bitmap

	// jumps counts the writes that made a region dirty and did not continue the one before it. The count began at
	// since.
	jumps int
	since time.Duration
	// widening is true from a fast random load until the next sweep. Zones open only meanwhile.
	widening bool
	// sweepAt is when the zones with little load close.
	sweepAt time.Duration
}

type zone struct {
	state zoneState
	// writes counts the requests that use the zone now. It stays dirty while there are any.
	writes int32
	// load counts the writes since the last sweep: all of them while the zone is open, and else those that waited.
	load int
	// stamp is the epoch in which the zone's last write ended.
	stamp uint64
}

type zoneState uint8

const (
	zoneClean zoneState = iota
	// zoneWanted means that the next image of the maps calls the zone dirty.
	zoneWanted
	// zoneSent means that such an image is on its way.
	zoneSent
	// zoneOpen means that all maps in force call the zone dirty (M3).
	zoneOpen
	// zoneClosed means that new writes take slots again, and the zone waits for a flush (M5).
	zoneClosed
	// zoneLeaving means that the next image leaves the zone out.
	zoneLeaving
	zoneStates
)

const (
	// widenWithin is the time in which the load must use up a whole budget. A slower one has time for its second trips.
	widenWithin = 5 * time.Second
	// usualSweep is the time between sweeps.
	usualSweep = 30 * time.Second
	// zoneProof writes wait for the maps in a zone before it opens.
	zoneProof = 3
	// zoneLoad writes between two sweeps keep a zone open.
	zoneLoad = 12
	// leastZones lets a small budget have several zones, too.
	leastZones = 12
)

func (z *zones) set(x *zone, state zoneState) {
	z.count[x.state]--
	z.count[state]++
	x.state = state
}

// dirty counts the zones that the maps call dirty, or will.
func (z *zones) dirty() int { return len(z.all) - z.count[zoneClean] }

// opening reports whether an image of the maps is about to open zones.
func (z *zones) opening() bool { return z.count[zoneWanted]+z.count[zoneSent] > 0 }

// regions returns the first region of a zone, and the one behind its last.
func (z *zones) regions(number int) (from, to int64) {
	return int64(number) << z.shift, min(int64(number+1)<<z.shift, z.d.m.regions)
}

// cover reports whether open zones hold all regions of a write.
func (z *zones) cover(first, last int64) bool {
	if z.count[zoneOpen] == 0 {
		return false
	}
	for n := first >> z.shift; n <= last>>z.shift; n++ {
		if z.all[n].state != zoneOpen {
			return false
		}
	}
	return true
}

// take the zones that cover a write.
func (z *zones) take(first, last int64) {
	for n := first >> z.shift; n <= last>>z.shift; n++ {
		z.all[n].writes++
		z.all[n].load++
	}
	for r := first; r <= last; r++ {
		z.written.set(r)
	}
}

// put back the zones of a write. They stay dirty.
func (z *zones) put(first, last int64) {
	for n := first >> z.shift; n <= last>>z.shift; n++ {
		z.all[n].writes--
		z.all[n].stamp = z.d.epoch
	}
	z.d.wrote()
	if z.sweepDue() {
		z.d.clean()
	}
}

// missed is called when a write that begins in this region has to wait for the maps.
func (z *zones) missed(region int64) {
	if region > 0 && z.d.slotOf[region-1] == 0 {
		z.jumps++
	}
	if z.widening {
		z.prove(region)
	}
}

// prove counts a region as a reason to open its zone.
func (z *zones) prove(region int64) {
	x := &z.all[region>>z.shift]
	x.load++
	if x.load >= zoneProof && (x.state == zoneClean || x.state == zoneClosed) && z.belowLimit() {
		z.set(x, zoneWanted)
		z.d.m.maps.due = true
		z.d.m.maps.kick()
	}
}

// belowLimit reports whether the administrator allows another dirty zone.
func (z *zones) belowLimit() bool {
	m := z.d.m
	limit := m.conf.GetDirtyLimit()
	return limit == 0 || int64(z.dirty()+1)<<(z.shift+m.shift) <= limit
}

// widen is called when the slots are nearly used up. If fast random writes did that, it opens the zones in which they
// lie. That frees their slots.
func (z *zones) widen() {
	d := z.d
	now := d.m.core.Loop.Now()
	if z.jumps < d.usual/16 {
		return // the load is not random
	}
	isFast := now-z.since <= widenWithin*time.Duration(z.jumps)/time.Duration(d.usual)
	z.jumps, z.since = 0, now
	if !isFast || d.m.core.fineOnly {
		return
	}
	if z.dirty() == 0 {
		z.divide()
		z.sweepAt = now + d.m.core.sweep
	}
	z.widening = true
	for i := d.oldest; i != none; i = d.slots[i].newer {
		z.prove(d.slots[i].region)
	}
}

// divide the mirror into zones: usually of 64 regions, or of more if it would have over 1,024 zones.
func (z *zones) divide() {
	d := z.d
	z.shift = bits.Len(uint(max(d.usual/64, zoneProof+1) - 1))
	for (d.m.regions-1)>>z.shift >= int64(max(d.usual/4, leastZones)) {
		z.shift++
	}
	z.all = z.all[:0]
	z.count = [zoneStates]int{}
	z.written = nil
	z.extend(d.m.regions)
}

func (z *zones) extend(regions int64) {
	for int64(len(z.all))<<z.shift < regions {
		z.all = append(z.all, zone{})
		z.count[zoneClean]++
	}
	z.written = z.written.resized(int64(len(z.all)) << z.shift)
}

// resize closes all zones, because the images of the two sizes do not cover the same regions.
func (z *zones) resize(regions int64) {
	if z.all != nil {
		z.closeAll()
		z.extend(regions)
	}
}

func (z *zones) closeAll() {
	z.widening = false
	for i := range z.all {
		z.close(&z.all[i])
	}
}

func (z *zones) close(x *zone) {
	if x.state == zoneWanted || x.state == zoneSent || x.state == zoneOpen {
		z.set(x, zoneClosed)
	}
}

// send marks the dirty zones in an image of the maps.
func (z *zones) send(active bitmap) {
	for i := range z.all {
		x := &z.all[i]
		if x.state == zoneWanted {
			z.set(x, zoneSent)
		}
		if x.state != zoneClean && x.state != zoneLeaving {
			active.setRange(z.regions(i))
		}
	}
}

// open is called when all maps in force have the image. The zones take over the regions that nobody uses now.
func (z *zones) open() {
	if z.count[zoneSent] == 0 {
		return
	}
	d := z.d
	for i := range z.all {
		if x := &z.all[i]; x.state == zoneSent {
			z.set(x, zoneOpen)
		}
	}
	for i := d.oldest; i != none; {
		s := d.slots[i]
		if x := &z.all[s.region>>z.shift]; x.state == zoneOpen && s.writes == 0 && !s.leaving {
			if !s.expected {
				z.written.set(s.region)
			}
			x.stamp = max(x.stamp, s.stamp)
			d.remove(i)
		}
		i = s.newer
	}
}

func (z *zones) sweepDue() bool { return z.dirty() > 0 && z.d.m.core.Loop.Now() >= z.sweepAt }

// sweep closes the zones that had little load.
func (z *zones) sweep() {
	for i := range z.all {
		x := &z.all[i]
		if x.load < zoneLoad {
			z.close(x)
		}
		x.load = 0
	}
	z.widening = false
	z.sweepAt = z.d.m.core.Loop.Now() + z.d.m.core.sweep
}

// leave is called after a flush. The closed zones that it has covered become clean with the next image (M5).
func (z *zones) leave() {
	for i := range z.all {
		x := &z.all[i]
		if x.state != zoneClosed || x.writes > 0 || x.stamp >= z.d.flushed {
			continue
		}
		z.set(x, zoneLeaving)
		from, to := z.regions(i)
		for r := from; r < to; r++ {
			if z.written.has(r) {
				z.d.leaveMissing(r)
			}
		}
	}
}

// cleaned is called when the maps have forgotten the zones that were leaving.
func (z *zones) cleaned() {
	for i := range z.all {
		if x := &z.all[i]; x.state == zoneLeaving {
			z.set(x, zoneClean)
			z.written.clearRange(int64(i)<<z.shift, int64(i+1)<<z.shift)
		}
	}
}
