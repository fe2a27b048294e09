package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A guest that somebody else has moved is found, not fought over. Its two nodes report that in any order. So before the
// planner stops a guest that has turned up, or starts one that has gone, it has the other side look.

// seek says whether it waits for a node to look.
func (w *work) seek() bool {
	if !w.movable() || w.g.GetParallel() {
		return false
	}
	h := w.home()
	if h == nil || !h.member || h.order != nil || h.takes(send) || h.takes(receive) && w.inFlight(h) {
		w.endSeeking(h)
		return false
	}
	found := w.turnedUp(h)
	switch {
	case h.takes(seek) && !h.confirmed():
		return true
	case found != nil && h.confirmed() && len(h.online)+len(h.unknown)+len(h.stuck) == 0 && w.rests(h):
		w.followTo(found, h)
		return false
	case h.takes(seek):
		wants, keep := w.lasting(h, h.held())
		w.order(h, wantOnline, wants, keep)
		w.decided("keep "+w.g.GetName()+" online on "+h.node, h.node, nil, "it has not been moved")
		w.stopTwin(found, h)
	case found != nil && w.complete(h):
		w.order(h, wantOnline, h.resourceWants(), h.held())
		h.order.Migration = &statepb.Migration{Step: seek}
		w.decided("look for "+w.g.GetName()+" on "+h.node, h.node, nil, "it has turned up on "+found.node)
		return true
	case found != nil:
		w.stopTwin(found, h)
	case h.confirmed() && (slices.Contains(w.missed(h), w.mover()) || slices.Contains(h.faulted, w.mover())):
		return w.lookElsewhere(h)
	}
	w.endSeeking(h)
	return false
}

// rests: the node does not start the guest, but perhaps by the next order.
func (w *work) rests(h *spot) bool { return len(h.moving) == 0 || h.takes(seek) }

// turnedUp returns a node on which the guest runs without an order; nil: there is none.
func (w *work) turnedUp(h *spot) *spot {
	for _, sp := range w.spots {
		if sp != h && sp.member && sp.confirmed() && len(sp.online) > 0 && len(sp.moving)+len(sp.stuck) == 0 &&
			(sp.want() == wantNothing && !sp.takes(await) || w.transit(sp) == v1.Transit_TRANSIT_UNASKED) {
			return sp
		}
	}
	return nil
}

// lookElsewhere has the other nodes look for a guest that has left h, and says whether one has yet to answer.
func (w *work) lookElsewhere(h *spot) (waits bool) {
	for _, sp := range w.spots {
		switch {
		case sp == h || !sp.member || !sp.on.GetProbed() || sp.order != nil:
		case sp.takes(seek):
			waits = waits || !sp.confirmed()
		case sp.confirmed() && !sp.runs() && sp.alone() == "" && !sp.takes(await):
			w.order(sp, wantNothing, nil, nil)
			sp.order.Migration, waits = &statepb.Migration{Step: seek}, true
			w.decided("look for "+w.g.GetName()+" on "+sp.node, sp.node, nil, "it is not on "+h.node+" any more")
		}
	}
	return waits
}

// followTo makes the node on which the guest runs its home.
func (w *work) followTo(found, h *spot) {
	why := fmt.Sprintf("somebody has moved %s from %s to %s", w.g.GetName(), h.node, found.node)
	w.order(h, wantNothing, nil, nil)
	h.order.Migration = &statepb.Migration{Step: sent, Peer: found.node}
	w.ledger.changed(h)
	if len(h.faulted) > 0 {
		w.clear(h)
	}
	w.bring(found, nil, why, "a guest that runs is kept where it is")
	w.book.FailedOver = false
	w.event(v1.Severity_SEVERITY_WARNING, "group.followed", found.node, why)
	w.endSeeking(found)
}

// stopTwin stops a second copy.
func (w *work) stopTwin(twin, h *spot) {
	if twin != nil {
		why := fmt.Sprintf("%s running on %s although %s is wanted online on %s only",
			w.areNames(twin.running()), twin.node, w.g.GetName(), h.node)
		w.takeOff(twin, why)
		w.violated(twin, why)
	}
}

// endSeeking gives the other nodes ordinary orders again. What turns up there while the instance has no home is adopted
// like anything that is found online.
func (w *work) endSeeking(h *spot) {
	for _, sp := range w.spots {
		unasked := w.transit(sp) == v1.Transit_TRANSIT_UNASKED
		switch {
		case sp == h || !sp.member || sp.order != nil:
		case sp.takes(seek), unasked && h == nil:
			w.order(sp, wantNothing, nil, nil)
			w.decided("watch "+w.g.GetName()+" on "+sp.node, sp.node, nil, "the search for it has ended")
		case unasked && h.takes(send):
			w.stopTwin(sp, h)
		}
	}
}
