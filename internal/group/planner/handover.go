package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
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

func (w *work) handsOver() bool {
	return len(w.res) > 0 && w.res[w.mover()].migrates && w.res[w.mover()].handsOver
}

// transit is what the node says of the resource that moves, about its newest order.
func (w *work) transit(sp *spot) v1.Transit {
	if sp == nil || !sp.member || !sp.confirmed() || len(w.res) == 0 {
		return 0
	}
	return w.status(sp, w.mover()).GetTransit()
}

// said is the node's last word about the resource that moves.
func (w *work) said(sp *spot) string {
	if len(w.res) == 0 {
		return ""
	}
	return w.status(sp, w.mover()).GetMessage()
}

// inFlight: the node is still at its step of a migration.
func (w *work) inFlight(sp *spot) bool {
	return !sp.confirmed() || len(w.res) > 0 && w.transit(sp) != declined &&
		w.status(sp, w.mover()).GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
}

// handOver takes the next step of a migration whose source has been told to send.
func (w *work) handOver() {
	b, h := w.book, w.home()
	switch {
	case h == nil || !h.member:
		if b.GetMigratesTo() != "" {
			w.sourceLost()
		}
	case !h.migration().GetHandOver() || !h.confirmed():
	case h.takes(send):
		w.decideHandOver(h)
	case h.takes(receive) && w.transit(h) == declined && w.transit(w.sender(h)) == held:
		w.giveBack(w.sender(h), h, fmt.Sprintf("%s could not take it over: %s", h.node, w.said(h)))
	case h.takes(receive) && (w.transit(h) == declined || w.transit(h) == v1.Transit_TRANSIT_LOST) && b.Stayed == "":
		w.stay(fmt.Sprintf("%s could not take it over, and it starts anew: %s", h.node, w.said(h)))
	}
	w.discardCopies()
}

// afterMoves ends what this pass has left of a migration or a search.
func (w *work) afterMoves() {
	h := w.home()
	if w.held != "" || h != nil && h.order == nil {
		return
	}
	if h == nil && w.book.GetMigratesTo() != "" {
		w.sourceLost()
	}
	w.discardCopies()
	if w.movable() && (h == nil || !h.takes(seek)) {
		w.endSeeking(h)
	}
}

// discardCopies that no migration needs any more.
func (w *work) discardCopies() {
	for _, sp := range w.spots {
		if sp.member && sp.order == nil && sp.want() == wantNothing && !sp.takes(await) && !w.keepsCopy(sp) &&
			(sp.takes(sent) && sp.migration().GetHandOver() || len(sp.moving) > 0 && w.transit(sp) == held) {
			w.order(sp, wantOffline, nil, nil)
			w.ledger.changed(sp)
			w.decided("discard the paused copy of "+w.g.GetName()+" on "+sp.node, sp.node, nil,
				"that copy can no longer resume")
		}
	}
}

// sender is the node that has handed the instance over to h, and has no other order yet; nil: there is none.
func (w *work) sender(h *spot) *spot {
	if sp := w.spot(h.migration().GetPeer()); sp != nil && sp.takes(sent) && sp.migration().GetPeer() == h.node {
		return sp
	}
	return nil
}

// keepsCopy: the target may still decline what this node has sent.
func (w *work) keepsCopy(sp *spot) bool {
	if !sp.takes(sent) || !sp.migration().GetHandOver() {
		return false
	}
	h := w.home()
	return h != nil && h.member && h.takes(receive) && w.sender(h) == sp && w.inFlight(h)
}

// sourceLost ends a migration whose instance is not online any more. The target's copy may be older than the disks.
func (w *work) sourceLost() {
	b := w.book
	if !b.GetIntentOnline() {
		b.MigratesTo = "" // it was taken offline
		return
	}
	why := or(b.GetCause(), "it is not online any more")
	if b.GetCause() == "" && b.GetActive() != "" {
		why = w.loss(b.GetActive())
	}
	if w.handsOver() {
		b.BoundFor = b.GetMigratesTo() // it has room there
	}
	w.stay(why)
}

// decideHandOver commits the move, or ends it on the source.
func (w *work) decideHandOver(h *spot) {
	b, g, peer := w.book, w.g.GetName(), h.migration().GetPeer()
	to := w.spot(peer)
	awaits := to != nil && to.member && to.takes(await)
	why := peer + " was lost"
	if awaits {
		why = or(w.said(to), peer+" has not got all of it")
	}
	switch {
	case w.transit(h) == held && awaits && w.transit(to) == held:
		w.move(h, wantNothing, sent, peer)
		w.ledger.changed(h)
		w.receive(to, h, fmt.Sprintf("%s is paused on %s, and %s has all of its memory", g, h.node, peer))
		b.MigratesTo, b.FailedOver = "", false
	case w.transit(h) == held && awaits && w.inFlight(to): // its report is on its way
	case w.transit(h) == held:
		w.giveBack(h, to, why)
	case w.inFlight(h):
		b.Waiting = w.onItsWay(h.node, peer)
		if text := w.said(h); text != "" {
			b.Waiting += ": " + text
		}
	default:
		switch {
		case len(h.online) == 0:
			why = fmt.Sprintf("it has ended on %s meanwhile", h.node)
		case h.migration().GetCancelled():
			why = w.whyCancelled(h)
		case to != nil && to.member:
			why = or(strings.TrimPrefix(strings.TrimPrefix(w.said(h), "it stays here: "), "migrate failed: "), why)
			if more := w.said(to); w.transit(to) == declined && !strings.Contains(why, more) {
				why += "; " + peer + " says: " + more
			}
		}
		w.stay(why)
		b.Waiting = w.hindrance(h)
		wants, keep := w.lasting(h, h.held())
		w.order(h, wantOnline, wants, keep)
		w.decided("keep "+g+" online on "+h.node, h.node, nil, why)
	}
}

// receive orders a node to let its copy run.
func (w *work) receive(sp, from *spot, why string) {
	w.bring(sp, nil, why)
	sp.order.Migration = &statepb.Migration{Step: receive, HandOver: true}
	if from != nil {
		sp.order.Migration.Peer = from.node
	}
}

// giveBack lets the source's copy run on, as the target's never has.
func (w *work) giveBack(source, target *spot, why string) {
	if target != nil && target.member && target.takes(receive) {
		w.dismiss(target, why)
	}
	w.stay(why)
	w.receive(source, target, why)
}

// stay ends a migration that has failed, and dismisses the node that awaits the instance.
func (w *work) stay(why string) {
	b := w.book
	if to := w.awaited(); to != nil && to.migration().GetHandOver() {
		w.dismiss(to, why)
	}
	b.MigratesTo, b.Stayed, b.Waiting = "", why, ""
	w.migrationFailed(why)
}

func (w *work) migrationFailed(why string) {
	w.event(v1.Severity_SEVERITY_WARNING, "group.migration-failed", "",
		fmt.Sprintf("the migration of %s has failed: %s", w.g.GetName(), why))
}

// operateHandOver follows a migration until both nodes are ready for the next one.
func (w *work) operateHandOver() bool {
	b, g := w.book, w.g.GetName()
	if h := w.home(); b.GetMigratesTo() != "" && h != nil && w.held == "" {
		w.depart(h)
	}
	h := w.home()
	switch {
	case w.held != "":
		w.progress(w.held)
		return false
	case b.GetMigratesTo() != "":
		w.progress(b.GetWaiting())
		return false
	case h == nil || !h.member:
		why := or(b.GetStayed(), or(b.GetCause(), w.loss(w.op.GetNode())))
		w.end(failed, fmt.Sprintf("%s (%s has stopped)", why, g))
	case !w.stalled(h) && (!h.confirmed() || len(h.moving) > 0) || w.tidying(h):
		w.progress(fmt.Sprintf("finishing the migration of %s on %s", g, h.node))
		return false
	case b.GetStayed() != "":
		w.end(failed, fmt.Sprintf("%s (%s is on %s)", b.GetStayed(), g, h.node))
	case h.node == w.op.GetNode() && w.complete(h):
		w.end(done, g+" is online on "+h.node)
	default:
		w.end(failed, fmt.Sprintf("%s is not online on %s: %s", g, w.op.GetNode(), or(w.said(h), "it has stopped")))
	}
	return true
}

// tidying: another node still discards what it has of the instance.
func (w *work) tidying(h *spot) bool {
	return slices.ContainsFunc(w.spots, func(sp *spot) bool {
		return sp != h && sp.member && sp.want() == wantOffline && len(sp.stuck) == 0 &&
			(!sp.confirmed() || len(sp.moving) > 0 || len(sp.unknown) > 0 && !w.outOfPatience())
	})
}
