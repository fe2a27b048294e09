package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// A guest that is handed over arrives paused, and no copy of it runs without an order to receive it. One plan moves
// that order, and with it the right to run and to write (docs/design/migration.md):
//
//	source                    target
//	runs                      await               departures.go
//	send                      await               until both hold a copy, or one has failed
//	sent                      receive             the commit
//	offline                   runs                the source discards its copy
//
// The source gets its copy back as long as the target's has certainly not run. After that, a lost target costs a start
// from the disks: the source's memory would be older than they are.

const (
	held     = v1.Transit_TRANSIT_HELD
	declined = v1.Transit_TRANSIT_DECLINED
)

// inFlight: the node is still at its step of a migration.
func inFlight(w *model.Instance, sp *model.Spot) bool {
	return !sp.Confirmed() || len(w.Resources) > 0 && w.Transit(sp) != declined &&
		w.Status(sp, w.Mover()).GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
}

// HandOver takes the next step of a migration whose source has been told to send.
func HandOver(w *model.Instance) {
	b, h := w.Book, w.Home()
	switch {
	case h == nil || !h.Member:
		if b.GetMigratesTo() != "" {
			sourceLost(w)
		}
	case !h.Migration().GetHandOver() || !h.Confirmed():
	case h.Takes(model.Send):
		decideHandOver(w, h)
	case h.Takes(model.Receive) && w.Transit(h) == declined && w.Transit(sender(w, h)) == held:
		giveBack(w, sender(w, h), h, fmt.Sprintf("%s could not take it over: %s", h.Node, w.Said(h)))
	case h.Takes(model.Receive) && (w.Transit(h) == declined || w.Transit(h) == v1.Transit_TRANSIT_LOST) &&
		b.Stayed == "":
		stay(w, fmt.Sprintf("%s could not take it over, and it starts anew: %s", h.Node, w.Said(h)))
	}
	discardCopies(w)
}

// AfterMoves ends what this pass has left of a migration or a search. The orders to await, keep or seek a guest serve
// the order of its home, so they end in the plan that replaces that one (P4).
func AfterMoves(w *model.Instance) {
	h := w.Home()
	if w.Held != "" || h != nil && h.Order == nil {
		return
	}
	if h == nil && w.Book.GetMigratesTo() != "" {
		sourceLost(w)
	}
	Forgo(w)
	discardCopies(w)
	if movable(w) && (h == nil || !h.Takes(model.Seek)) {
		endSeeking(w, h)
	}
}

// discardCopies that no migration needs any more.
func discardCopies(w *model.Instance) {
	for _, sp := range w.Spots {
		if sp.Member && sp.Order == nil && sp.Want() == model.WantNothing && !sp.Takes(model.Await) &&
			!KeepsCopy(w, sp) &&
			(sp.Takes(model.Sent) && sp.Migration().GetHandOver() || len(sp.Moving) > 0 && w.Transit(sp) == held) {
			orders.Order(w, sp, model.WantOffline, nil, nil)
			w.Ledger.Changed(sp.Node)
			orders.Decided(w.Group, "discard the paused copy of "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				"that copy can no longer resume")
		}
	}
}

// sender is the node that has handed the instance over to h, and has no other order yet; nil: there is none.
func sender(w *model.Instance, h *model.Spot) *model.Spot {
	if sp := w.Spot(h.Migration().GetPeer()); sp != nil && sp.Takes(model.Sent) && sp.Migration().GetPeer() == h.Node {
		return sp
	}
	return nil
}

// KeepsCopy: the target may still decline what this node has sent.
func KeepsCopy(w *model.Instance, sp *model.Spot) bool {
	if !sp.Takes(model.Sent) || !sp.Migration().GetHandOver() {
		return false
	}
	h := w.Home()
	return h != nil && h.Member && h.Takes(model.Receive) && sender(w, h) == sp && inFlight(w, h)
}

// sourceLost ends a migration whose instance is not online any more. The target's copy may be older than the disks.
func sourceLost(w *model.Instance) {
	b := w.Book
	if !b.GetIntentOnline() {
		b.MigratesTo = "" // it was taken offline
		return
	}
	why := cmp.Or(b.GetCause(), "it is not online any more")
	if b.GetCause() == "" && b.GetActive() != "" {
		why = w.Loss(b.GetActive())
	}
	if w.HandsOver() {
		b.BoundFor = b.GetMigratesTo() // it has room there
	}
	stay(w, why)
}

// decideHandOver commits the move, or ends it on the source.
func decideHandOver(w *model.Instance, h *model.Spot) {
	b, g, peer := w.Book, w.Config.GetName(), h.Migration().GetPeer()
	to := w.Spot(peer)
	awaits := to != nil && to.Member && to.Takes(model.Await)
	why := peer + " was lost"
	if awaits {
		why = cmp.Or(w.Said(to), peer+" has not got all of it")
	}
	switch {
	case w.Transit(h) == held && awaits && w.Transit(to) == held:
		move(w, h, model.WantNothing, model.Sent, peer)
		w.Ledger.Changed(h.Node)
		receive(w, to, h, fmt.Sprintf("%s is paused on %s, and %s has all of its memory", g, h.Node, peer))
		b.MigratesTo, b.FailedOver = "", false
	case w.Transit(h) == held && awaits && inFlight(w, to): // its report is on its way
	case w.Transit(h) == held:
		giveBack(w, h, to, why)
	case inFlight(w, h):
		b.Waiting = onItsWay(w, h.Node, peer)
		if text := w.Said(h); text != "" {
			b.Waiting += ": " + text
		}
	default:
		switch {
		case len(h.Online) == 0:
			why = fmt.Sprintf("it has ended on %s meanwhile", h.Node)
		case h.Migration().GetCancelled():
			why = whyCancelled(w, h)
		case to != nil && to.Member:
			why = whyStayed(w, h, to, why)
		}
		stay(w, why)
		b.Waiting = w.Hindrance(h)
		wants, keep := w.Lasting(h, h.Held())
		orders.Order(w, h, model.WantOnline, wants, keep)
		orders.Decided(w.Group, "keep "+g+" online on "+h.Node, h.Node, nil, why)
	}
}

// whyStayed is what the two nodes of a failed migration say, or else what was known.
func whyStayed(w *model.Instance, from, to *model.Spot, known string) string {
	cause, _ := state.PartsOf(w.Status(from, w.Mover()))
	why := cmp.Or(cause, known)
	if more := w.Said(to); w.Transit(to) == declined && !strings.Contains(why, more) {
		why += "; " + to.Node + " says: " + more
	}
	return why
}

// receive orders a node to let its copy run.
func receive(w *model.Instance, sp, from *model.Spot, why string) {
	orders.Bring(w, sp, nil, why)
	sp.Order.Migration = &statepb.Migration{Step: model.Receive, HandOver: true}
	if from != nil {
		sp.Order.Migration.Peer = from.Node
	}
}

// giveBack lets the source's copy run on, as the target's never has.
func giveBack(w *model.Instance, source, target *model.Spot, why string) {
	if target != nil && target.Member && target.Takes(model.Receive) {
		orders.Dismiss(w, target, why)
	}
	stay(w, why)
	receive(w, source, target, why)
}

// stay ends a migration that has failed, and dismisses the node that awaits the instance.
func stay(w *model.Instance, why string) {
	b := w.Book
	if to := w.Awaited(); to != nil && to.Migration().GetHandOver() {
		orders.Dismiss(w, to, why)
	}
	b.MigratesTo, b.Stayed, b.Waiting = "", why, ""
	MigrationFailed(w, why)
}

func MigrationFailed(w *model.Instance, why string) {
	w.Event(v1.Severity_SEVERITY_WARNING, "group.migration-failed", "",
		fmt.Sprintf("the migration of %s has failed: %s", w.Config.GetName(), why))
}

// OperateHandOver follows a migration until both nodes are ready for the next one.
func OperateHandOver(w *model.Instance) bool {
	b, g := w.Book, w.Config.GetName()
	if h := w.Home(); b.GetMigratesTo() != "" && h != nil && w.Held == "" {
		Depart(w, h)
	}
	h := w.Home()
	switch {
	case w.Held != "":
		orders.Progress(w, w.Held)
		return false
	case b.GetMigratesTo() != "":
		orders.Progress(w, b.GetWaiting())
		return false
	case h == nil || !h.Member:
		why := cmp.Or(b.GetStayed(), cmp.Or(b.GetCause(), w.Loss(w.Op.GetNode())))
		orders.End(w, model.Failed, fmt.Sprintf("%s (%s has stopped)", why, g))
	case !w.Stalled(h) && (!h.Confirmed() || len(h.Moving) > 0) || tidying(w, h):
		orders.Progress(w, fmt.Sprintf("finishing the migration of %s on %s", g, h.Node))
		return false
	case b.GetStayed() != "":
		orders.End(w, model.Failed, fmt.Sprintf("%s (%s is on %s)", b.GetStayed(), g, h.Node))
	case h.Node == w.Op.GetNode() && w.Complete(h):
		orders.End(w, model.Done, g+" is online on "+h.Node)
	default:
		orders.End(w, model.Failed, fmt.Sprintf("%s is not online on %s: %s",
			g, w.Op.GetNode(), cmp.Or(w.Said(h), "it has stopped")))
	}
	return true
}

// tidying: another node still discards what it has of the instance.
func tidying(w *model.Instance, h *model.Spot) bool {
	return slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool {
		return sp != h && sp.Member && sp.Want() == model.WantOffline && len(sp.Stuck) == 0 &&
			(!sp.Confirmed() || len(sp.Moving) > 0 || len(sp.Unknown) > 0 && !w.OutOfPatience())
	})
}
