package target

import (
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The labels are those of the package comment. No check allocates, since requests pass them.

// checkSend runs before a write goes to the plexes.
func (w *write) checkSend() {
	m := w.m
	invariant.Check(!m.suspended, "V2: no write reaches a disk while a table changes")
	invariant.Check(w.inZone || m.dirty.durable(w.first, w.last), "M3: a region is dirty before it is written")
	if invariant.Thorough {
		invariant.Check(m.lock.isFirst(w, w.from, w.to), "M2: overlapping writes are done one after the other")
	}
}

// isFirst reports whether a holder has all of a range, and nobody before it has a part.
func (l *lock) isFirst(holder locker, from, to int64) bool {
	for _, e := range l.entries {
		if e.from < to && from < e.to && !e.shared {
			return e.holder == holder && e.from <= from && to <= e.to
		}
	}
	return false
}

// checkAnswer runs before the layer above gets the answer to a request.
func (m *mirror) checkAnswer(r *block.Request, err error) {
	invariant.Check(m.inFlight > 0, "a mirror answers each request once")
	if invariant.Thorough && err == nil && (r.Op == block.Write || r.Op == block.Flush) {
		invariant.Check(!m.failing(), "M4: nothing is acknowledged until a failed plex is DETACHED")
	}
}

// checkThoroughly walks what a mirror knows of its regions.
func (m *mirror) checkThoroughly() {
	if !invariant.Thorough {
		return
	}
	for i, unwritten := range m.unwritten {
		invariant.Check(unwritten&^m.recovery[i] == 0, "M1: a region that nobody has written is in recovery")
	}
	for _, p := range m.plexes {
		invariant.Check(p.failed == nil || m.missing[p.number] != nil, "M8: what a failed plex lacks is noted")
	}
	d, listed := &m.dirty, 0
	for i := d.oldest; i != none; i = d.slots[i].newer {
		invariant.Check(d.slotOf[d.slots[i].region] == i+1, "a dirty region and its slot name each other")
		listed++
	}
	invariant.Check(listed == d.used && d.used+len(d.unused) == len(d.slots), "each slot is either listed or unused")
	invariant.Check(d.flushed <= d.epoch, "M5: only a flush that has begun covers writes")
}
