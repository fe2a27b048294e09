package migration

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// A guest that somebody else has moved is found, not fought over. Its two nodes report that in any order. So before the
// planner stops a guest that has turned up, or starts one that has gone, it has the other side look.

// Seek says whether it waits for a node to look.
func Seek(w *model.Instance) bool {
	if !movable(w) || w.Config.GetParallel() {
		return false
	}
	h := w.Home()
	if h == nil || !h.Member || h.Order != nil || h.Takes(model.Send) || h.Takes(model.Receive) && inFlight(w, h) {
		endSeeking(w, h)
		return false
	}
	found := turnedUp(w, h)
	switch {
	case h.Takes(model.Seek) && !h.Confirmed():
		return true
	case found != nil && h.Confirmed() && len(h.Online)+len(h.Unknown)+len(h.Stuck) == 0 && rests(w, h):
		followTo(w, found, h)
		return false
	case h.Takes(model.Seek):
		wants, keep := w.Lasting(h, h.Held())
		orders.Order(w, h, model.WantOnline, wants, keep)
		orders.Decided(w.Group, "keep "+w.Config.GetName()+" online on "+h.Node, h.Node, nil, "it has not been moved")
		stopTwin(w, found, h)
	case found != nil && w.Complete(h):
		orders.Order(w, h, model.WantOnline, h.ResourceWants(), h.Held())
		h.Order.Migration = &statepb.Migration{Step: model.Seek}
		orders.Decided(w.Group, "look for "+w.Config.GetName()+" on "+h.Node, h.Node, nil,
			"it has turned up on "+found.Node)
		return true
	case found != nil:
		stopTwin(w, found, h)
	case h.Confirmed() && (slices.Contains(w.Missed(h), w.Mover()) || slices.Contains(h.Faulted, w.Mover())):
		return lookElsewhere(w, h)
	}
	endSeeking(w, h)
	return false
}

// rests: the node does not start the guest, but perhaps by the next order.
func rests(w *model.Instance, h *model.Spot) bool { return len(h.Moving) == 0 || h.Takes(model.Seek) }

// turnedUp returns a node on which the guest runs without an order; nil: there is none.
func turnedUp(w *model.Instance, h *model.Spot) *model.Spot {
	for _, sp := range w.Spots {
		if sp != h && sp.Member && sp.Confirmed() && len(sp.Online) > 0 && len(sp.Moving)+len(sp.Stuck) == 0 &&
			(sp.Want() == model.WantNothing && !sp.Takes(model.Await) || w.Transit(sp) == v1.Transit_TRANSIT_UNASKED) {
			return sp
		}
	}
	return nil
}

// lookElsewhere has the other nodes look for a guest that has left h, and says whether one has yet to answer.
func lookElsewhere(w *model.Instance, h *model.Spot) (waits bool) {
	for _, sp := range w.Spots {
		switch {
		case sp == h || !sp.Member || !sp.On.GetProbed() || sp.Order != nil:
		case sp.Takes(model.Seek):
			waits = waits || !sp.Confirmed()
		case sp.Confirmed() && !sp.Runs() && sp.Alone() == "" && !sp.Takes(model.Await):
			orders.Order(w, sp, model.WantNothing, nil, nil)
			sp.Order.Migration, waits = &statepb.Migration{Step: model.Seek}, true
			orders.Decided(w.Group, "look for "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				"it is not on "+h.Node+" any more")
		}
	}
	return waits
}

// followTo makes the node on which the guest runs its home.
func followTo(w *model.Instance, found, h *model.Spot) {
	why := fmt.Sprintf("somebody has moved %s from %s to %s", w.Config.GetName(), h.Node, found.Node)
	orders.Order(w, h, model.WantNothing, nil, nil)
	h.Order.Migration = &statepb.Migration{Step: model.Sent, Peer: found.Node}
	w.Ledger.Changed(h.Node)
	if len(h.Faulted) > 0 {
		w.Clear(h)
	}
	orders.Bring(w, found, nil, why, "a guest that runs is kept where it is")
	w.Book.FailedOver = false
	w.Event(v1.Severity_SEVERITY_WARNING, "group.followed", found.Node, why)
	endSeeking(w, found)
}

// stopTwin stops a second copy.
func stopTwin(w *model.Instance, twin, h *model.Spot) {
	if twin != nil {
		why := fmt.Sprintf("%s running on %s although %s is wanted online on %s only",
			w.AreNames(twin.Running()), twin.Node, w.Config.GetName(), h.Node)
		orders.TakeOff(w, twin, why)
		orders.Violated(w, twin, why)
	}
}

// endSeeking gives the other nodes ordinary orders again. What turns up there while the instance has no home is adopted
// like anything that is found online.
func endSeeking(w *model.Instance, h *model.Spot) {
	for _, sp := range w.Spots {
		unasked := w.Transit(sp) == v1.Transit_TRANSIT_UNASKED
		switch {
		case sp == h || !sp.Member || sp.Order != nil:
		case sp.Takes(model.Seek), unasked && h == nil:
			orders.EndSearch(w, sp)
		case unasked && h.Takes(model.Send):
			stopTwin(w, sp, h)
		}
	}
}
