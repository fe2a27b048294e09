package migration

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// An instance that migrates moves to another node while it runs. How far it is stands in the orders of the two nodes,
// so that any leader goes on with it:
//
//	await    the target leaves alone what comes                              [Reserve]
//	send     once that is confirmed: the source moves it there, and starts nothing any more [OperateMigrate]
//	sent     the source says that it has gone: nothing is wanted there, and the instance has no home     [Migrating]
//	receive  once all other nodes are clear of it, the target takes it over                              [Inherit]
//
// The last step is the same when the source, or the whole plan, is lost on the way: what has arrived goes on, and what
// has not is started there. Where the source says that it has stayed, the target is first taken offline, which cleans
// what has come of it, and the source is ordered online again when that is known. So there is no moment at which two
// nodes may start it.

// move orders a node to do its part.
func move(w *model.Instance, sp *model.Spot, want v1.Want, s statepb.MigrationStep, peer string) {
	orders.Order(w, sp, want, nil, nil)
	sp.Order.Migration = &statepb.Migration{Step: s, Peer: peer, HandOver: w.HandsOver(), Paused: arrivesPaused(w)}
}

// arrivesPaused: no copy runs on a target that has no lease, so its loss needs no more proof than any other.
func arrivesPaused(w *model.Instance) bool {
	return len(w.Resources) > 0 && w.Resources[w.Mover()].Bundled && !w.HandsOver() &&
		w.State.GetProtocol() >= state.PausedProtocol
}

// Reserve begins to migrate.
func Reserve(w *model.Instance, h, to *model.Spot) {
	move(w, to, model.WantNothing, model.Await, h.Node)
	w.Ledger.Enter(to.Node, model.Holder{W: w, Sp: to})
	if w.Traffic != nil {
		countTraffic(w.Traffic, h.Node, to.Node)
	}
	why := fmt.Sprintf("an administrator moves %s there from %s while it runs", w.Config.GetName(), h.Node)
	if w.Op == nil {
		why = fmt.Sprintf("%s is being evacuated, and %s can move while it runs", h.Node, w.Config.GetName())
	}
	orders.Decided(w.Group, "await "+w.Config.GetName()+" on "+to.Node, to.Node, nil, why)
}

// OperateMigrate has the source send it, and says how that has gone.
func OperateMigrate(w *model.Instance) bool {
	g, h, to := w.Config.GetName(), w.Home(), w.Spot(w.Op.GetNode())
	switch {
	case h != nil && h == to:
		OperateArrival(w)
		return w.Op == nil
	case to == nil || !to.Member:
		orders.End(w, model.Failed,
			cmp.Or(w.Stayed, fmt.Sprintf("%s was lost before %s had moved there", w.Op.GetNode(), g)))
	case w.Stayed != "":
		orders.End(w, model.Failed, w.Stayed)
	case !to.Takes(model.Await):
		EndArrival(w, to.Node)
	case h == nil && w.Book.GetActive() == to.Node:
		from := to.Migration().GetPeer()
		switch Inherit(w); {
		case w.Home() != nil:
			OperateArrival(w)
		case w.Stayed != "":
			orders.End(w, model.Failed, w.Stayed)
			return true
		default:
			orders.Progress(w, onItsWay(w, from, to.Node))
		}
		return false
	case h == nil && w.Book.GetActive() == "" || h != nil && !h.Member && !h.Takes(model.Send):
		orders.Land(w, to, cmp.Or(w.Book.GetCause(), g+" is not online any more"))
		orders.End(w, model.Failed, w.Stayed)
	case h == nil || !h.Member:
		if w.Book.Cause == "" {
			w.Book.Cause = w.Loss(w.Book.GetActive())
		}
		orders.End(w, model.Failed, fmt.Sprintf("%s: what has arrived on %s keeps running, and the rest starts there",
			w.Book.GetCause(), to.Node))
	case h.Takes(model.Send):
		orders.Progress(w, w.Book.GetWaiting())
		return false
	case !w.Complete(h):
		orders.Land(w, to, fmt.Sprintf("%s has another order on %s by now", g, h.Node))
		orders.End(w, model.Failed, w.Stayed)
	// it has a lease
	case to.Confirmed() && w.Status(to, w.Mover()).GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING:
		move(w, h, model.WantOnline, model.Send, to.Node)
		orders.Decided(w.Group, fmt.Sprintf("move %s from %s to %s", g, h.Node, to.Node), h.Node, nil,
			"an administrator moves it while it runs", to.Node+" is ready for it")
		w.Book.Waiting = onItsWay(w, h.Node, to.Node)
		fallthrough
	default:
		orders.Progress(w, onItsWay(w, h.Node, to.Node))
		return false
	}
	return true
}

func onItsWay(w *model.Instance, from, to string) string {
	return fmt.Sprintf("%s is being moved from %s to %s while it runs", w.Config.GetName(), from, to)
}

// Migrating goes on with what is being moved from h, and says whether anything is. Faults wait until it is known where
// it is.
func Migrating(w *model.Instance, h *model.Spot) bool {
	if !h.Takes(model.Send) {
		if to := w.Awaited(); to != nil && !w.Complete(h) {
			orders.Land(w, to, fmt.Sprintf("%s is not wholly online on %s any more", w.Config.GetName(), h.Node))
		}
		return false
	}
	if h.Migration().GetHandOver() {
		return true // handover.go
	}
	b, g, peer := w.Book, w.Config.GetName(), h.Migration().GetPeer()
	to := w.Spot(peer)
	sending := !h.Confirmed() || len(h.Moving) > 0
	gone := !sending && len(h.Online)+len(h.Unknown)+len(h.Stuck)+len(h.Faulted) == 0
	if (sending || gone) && to != nil && to.Member && to.On != nil && !to.Takes(model.Await) {
		move(w, to, model.WantNothing, model.Await, h.Node) // it was started anew, and it may come there all the same
		orders.Decided(w.Group, "await "+g+" on "+peer, peer, nil,
			fmt.Sprintf("%s was started anew while %s moves there", peer, g))
	}
	there := to != nil && to.Takes(model.Await)
	switch {
	case sending:
		b.Waiting = onItsWay(w, h.Node, peer)
	case there && gone:
		b.Active, b.Cause, b.MigratesTo = peer, "", ""
		move(w, h, model.WantNothing, model.Sent, peer)
		w.Ledger.Changed(h.Node)
		orders.Decided(w.Group, "let go of "+g+" on "+h.Node, h.Node, nil, "it has left for "+peer+" while it ran")
	default:
		w.Stayed = fmt.Sprintf("%s stays on %s: %s",
			g, h.Node, cmp.Or(w.Status(h, w.Mover()).GetMessage(), "it has not been moved"))
		if h.Migration().GetCancelled() {
			w.Stayed = fmt.Sprintf("%s stays on %s: %s", g, h.Node, whyCancelled(w, h))
		}
		if gone {
			w.Stayed = fmt.Sprintf("%s has left %s for %s, which is lost", g, h.Node, peer)
		}
		if b.GetMigratesTo() != "" {
			stay(w, w.Stayed)
		} else if there && to.Member {
			MigrationFailed(w, w.Stayed) // once, since the target is dismissed now
		}
		if there && to.Member {
			orders.Land(w, to, w.Stayed)
		}
		if to != nil {
			if b.Waiting = w.NotClear(to); b.Waiting != "" {
				return true // it may yet be there
			}
		}
		if w.Faults(h).Group {
			return false // that is dealt with as ever
		}
		b.Waiting = w.Hindrance(h)
		wants, held := w.Lasting(h, h.Held())
		orders.Order(w, h, model.WantOnline, wants, held)
		orders.Decided(w.Group, "keep "+g+" online on "+h.Node, h.Node, nil, w.Stayed)
		return false // whatever has waited for the migration goes on in this plan (P4)
	}
	return true
}

// Forgo has nodes no longer await what does not come. One that was lost with such an order may be back while the
// instance moves to another. That move goes on.
func Forgo(w *model.Instance) {
	if w.Held != "" {
		return
	}
	var needless []*model.Spot
	goesOn := false
	for _, sp := range w.Spots {
		switch {
		case !sp.Member || !sp.Takes(model.Await):
		case mayCome(w, sp):
			goesOn = true
		default:
			needless = append(needless, sp)
		}
	}
	for _, sp := range needless {
		why := w.Config.GetName() + " is not moved there any more"
		if goesOn {
			orders.Dismiss(w, sp, why)
		} else {
			orders.Land(w, sp, why)
		}
	}
}

// mayCome reports whether the instance may still come to a node that awaits it.
func mayCome(w *model.Instance, to *model.Spot) bool {
	h, op := w.Home(), w.RunningOperation()
	switch {
	case h != nil && w.Book.GetMigratesTo() == to.Node:
		return true
	case to.Migration().GetHandOver():
		return false
	case h == nil:
		return w.Book.GetIntentOnline() && (op == nil || op.GetKind() == model.OpMigrate)
	case h.Takes(model.Send) && h.Migration().GetPeer() == to.Node:
		return true
	}
	return op.GetKind() == model.OpMigrate && op.GetNode() == to.Node
}

// Inherit has an instance without a home taken over where it is awaited. It says whether that is the place for it.
func Inherit(w *model.Instance) bool {
	to := w.Awaited()
	if to == nil || w.Home() != nil || !w.Book.GetIntentOnline() || to.Migration().GetHandOver() {
		return false
	}
	g := w.Config.GetName()
	l, leaving := w.Leaving[to.Node]
	// The source has let go of it. That node may have left the cluster since.
	from := to.Migration().GetPeer()
	src := w.Spot(from)
	come := w.Book.GetActive() == to.Node || src != nil && src.Takes(model.Sent)
	stops := leaving && !l.Stays
	untenable := stops && !come || !to.Listed || w.Faults(to).Group || w.Unmet(to) != ""
	there := len(to.Online) > 0 || leaving && come // it then leaves that node like any other guest
	if no := placement.Reject(w, to, true); no != nil && !no.Room && (untenable || !there) {
		orders.Land(w, to, no.Text())
		return false
	}
	for _, sp := range w.Spots {
		if sp != to && sp.Member && sp.Takes(model.Await) { // from an earlier move, in which it was lost
			orders.Dismiss(w, sp, fmt.Sprintf("%s has moved to %s", w.Config.GetName(), to.Node))
		}
	}
	if why := w.Blocked(to); why != "" {
		w.Book.Waiting = why
		return true
	}
	if to.On.GetDetached() { // what it has reported is from before it was lost
		w.Book.Waiting = w.Detached(to)
		return true
	}
	if come {
		orders.Bring(w, to, nil, fmt.Sprintf("%s has moved there from %s while it ran", g, from))
		to.Order.Migration = &statepb.Migration{Step: model.Receive, Peer: from, Paused: arrivesPaused(w)}
		w.Book.FailedOver = false
		return true
	}
	orders.Bring(w, to, nil, cmp.Or(w.Book.GetCause(), g+" should be online, and is online nowhere"),
		"it was on its way there from "+from)
	return true
}

// MissedArrival says that the target has started anew what has left its source; empty: it has not.
func MissedArrival(w *model.Instance, h *model.Spot) string {
	if !h.Takes(model.Receive) || h.Migration().GetHandOver() || w.Transit(h) != v1.Transit_TRANSIT_LOST {
		return ""
	}
	return fmt.Sprintf("%s has ended on its way from %s, and was started anew on %s", w.Config.GetName(),
		h.Migration().GetPeer(), h.Node)
}

// TidyUp stops what a migration has left on its source.
func TidyUp(w *model.Instance, h *model.Spot) {
	for _, sp := range w.Spots {
		if sp != h && sp.Member && sp.Order == nil && sp.Takes(model.Sent) {
			orders.Order(w, sp, model.WantOffline, nil, nil)
			orders.Decided(w.Group, "offline what is left of "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				w.Config.GetName()+" has moved to "+h.Node)
		}
	}
}

// EndArrival ends an online or switch whose target could not be held.
func EndArrival(w *model.Instance, node string) {
	why := w.Book.Cause
	if why == "" {
		why = w.Book.Waiting
	}
	if w.Op.GetKind() == model.OpSwitch && (w.Run != nil || w.Book.GetBoundFor() != "") {
		w.Book.BoundFor = ""
		orders.End(w, model.Failed, fmt.Sprintf("%s left %s before it could be switched: %s",
			w.Config.GetName(), node, why))
		return
	}
	orders.End(w, model.Failed, fmt.Sprintf("%s could not be brought online on %s: %s", w.Config.GetName(), node, why))
}

// OperateArrival watches the target of online and switch.
func OperateArrival(w *model.Instance) {
	g, h := w.Config.GetName(), w.Home()
	switch {
	case !h.Member || h.Fence != nil:
		orders.End(w, model.Failed, fmt.Sprintf("%s was lost while %s was being brought online there", h.Node, g))
	case w.Complete(h) && w.Op.GetKind() == model.OpMigrate && MissedArrival(w, h) != "":
		orders.End(w, model.Failed, MissedArrival(w, h))
	case w.Complete(h):
		orders.End(w, model.Done, arrival(w, h))
	case h.Confirmed() && state.Untold(w.Config, h.On, h.Node) != "" && w.OutOfPatience():
		orders.End(w, model.Failed, fmt.Sprintf("%s can't tell whether %s has started: correct the monitor of %s",
			h.Node, g, w.Names(h.Unknown)))
	case w.Book.Waiting != "":
		orders.Progress(w, w.Book.Waiting)
	default:
		orders.Progress(w, fmt.Sprintf("bringing %s online on %s", g, h.Node))
	}
}
