package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// An instance that migrates moves to another node while it runs. How far it is stands in the orders of the two nodes, so
// that any leader goes on with it:
//
//	await    the target leaves alone what comes                              [work.reserve]
//	send     once that is confirmed: the source moves it there, and starts nothing by itself any more    [work.operateMigrate]
//	sent     the source says that it has gone: nothing is wanted there, and the instance has no home     [work.migrating]
//	receive  once all other nodes are clear of it, the target takes it over                              [work.inherit]
//
// The last step is the same when the source, or the whole plan, is lost on the way: what has arrived goes on, and what has not is
// started there. Where the source says that it has stayed, the target is first taken offline, which cleans what has come of it,
// and the source is ordered online again when that is known. So there is no moment at which two nodes may start it.

const (
	await   = statepb.MigrationStep_MIGRATION_STEP_AWAIT
	send    = statepb.MigrationStep_MIGRATION_STEP_SEND
	receive = statepb.MigrationStep_MIGRATION_STEP_RECEIVE
	sent    = statepb.MigrationStep_MIGRATION_STEP_SENT
	seek    = statepb.MigrationStep_MIGRATION_STEP_SEEK
)

// migration is what the newest order says of a move, this pass included; nil: it is about none.
func (sp *spot) migration() *statepb.Migration {
	if sp.order != nil {
		return sp.order.GetMigration()
	}
	return sp.on.GetMigration()
}

func (sp *spot) takes(s statepb.MigrationStep) bool { return sp.migration().GetStep() == s }

// move orders a node to do its part.
func (w *work) move(sp *spot, want v1.Want, s statepb.MigrationStep, peer string) {
	w.order(sp, want, nil, nil)
	sp.order.Migration = &statepb.Migration{Step: s, Peer: peer, HandOver: w.handsOver(), Paused: w.arrivesPaused()}
}

// arrivesPaused: no copy runs on a target that has no lease, so its loss needs no more proof than any other.
func (w *work) arrivesPaused() bool {
	return len(w.res) > 0 && w.res[w.mover()].bundled && !w.handsOver() && w.s.GetProtocol() >= state.PausedProtocol
}

// immovable says why the instance can't go to that node while it runs; empty: it can. One resource moves; what else
// there is must be online on both nodes.
func (w *work) immovable(to *spot) string {
	g := w.g.GetName()
	var movers []int
	for i := range w.res {
		switch r := &w.res[i]; {
		case r.migrates:
			movers = append(movers, i)
		case r.counts():
			return fmt.Sprintf("%s can't be online on two nodes at once: a group that moves while it runs has one resource that can, and others that are only monitored or stay online everywhere", r.name)
		case !r.persistent() && w.status(to, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE:
			return fmt.Sprintf("%s is not online on %s, and would have to be before %s comes there", r.name, to.node, g)
		}
	}
	switch len(movers) {
	case 0:
		return fmt.Sprintf("%s has no resource of a type that can be moved while it runs (migrate): holdfast group switch %s", g, g)
	case 1:
		return or(w.renamed(movers[0]), w.otherDisk(movers[0], to))
	}
	return fmt.Sprintf("%s would have to be moved at the same moment: give each a group of its own", w.names(movers))
}

// renamed says that a resource runs as another guest than its configuration names now; empty: it does not. The target
// would leave what arrives alone, and start the other one. A guest that is handed over brings its attributes along.
func (w *work) renamed(mover int) string {
	h, name := w.home(), w.res[mover].name
	if h == nil || w.res[mover].handsOver {
		return ""
	}
	inForce := w.status(h, mover).GetAttributes()
	i := slices.IndexFunc(w.g.GetResources(), func(r *v1.Resource) bool { return r.GetName() == name })
	if len(inForce) == 0 || i < 0 {
		return ""
	}
	r := w.g.GetResources()[i]
	t := w.s.GetTypes()[r.GetType()]
	configured := state.Attributes(r, t, h.node)
	for _, a := range t.GetAttributes() {
		if key := a.GetName(); a.GetUnique() && inForce[key] != configured[key] {
			return fmt.Sprintf("%s runs with %s %q, and is configured with %q: run holdfast group switch %s, or "+
				"change that back", name, key, inForce[key], configured[key], w.g.GetName())
		}
	}
	return ""
}

// otherDisk says that a guest would go on with the target's own disk; empty: that is not known. libvirt compares no
// block devices. A guest that is handed over compares its disks itself.
func (w *work) otherDisk(mover int, to *spot) string {
	h := w.home()
	if h == nil || w.res[mover].handsOver {
		return ""
	}
	standby := state.Standby{Group: w.g, Status: w.st, Node: to.node, Active: h.node}
	if path := standby.OwnDisk(w.res[mover].name); path != "" {
		return fmt.Sprintf("%s on %s is not the disk that the guest writes: use a shared volume or shared storage, "+
			"and run holdfast group drill %s --node %[2]s", path, to.node, w.g.GetName())
	}
	return ""
}

func (w *work) refuseMigrate(op *v1.Operation) string {
	if why := w.refuseSwitch(op); why != "" && w.book.GetMigratesTo() == "" {
		return why
	}
	h, to := w.home(), w.spot(op.GetNode())
	switch {
	case to == nil:
		return "name the target with --to"
	case w.book.GetMigratesTo() != "":
		return fmt.Sprintf("%s is being moved to %s: wait until that has ended, or run holdfast group "+
			"cancel-migration %[1]s", w.g.GetName(), w.book.GetMigratesTo())
	case op.GetBandwidth() != 0 && w.immovable(to) == "" && !w.handsOver():
		return fmt.Sprintf("the agent of %s takes no bandwidth: leave out --bandwidth", w.res[w.mover()].name)
	case !w.complete(h) || h.takes(send):
		return fmt.Sprintf("%s is not wholly online on %s: only a running group can migrate", w.g.GetName(), h.node)
	case w.immovable(to) != "":
		return w.immovable(to)
	}
	return w.notClear(to)
}

// reserve begins to migrate.
func (w *work) reserve(h, to *spot) {
	w.move(to, wantNothing, await, h.node)
	w.ledger.enter(w, to)
	if w.traffic != nil {
		w.traffic.add(h.node, to.node)
	}
	why := fmt.Sprintf("an administrator moves %s there from %s while it runs", w.g.GetName(), h.node)
	if w.op == nil {
		why = fmt.Sprintf("%s is being evacuated, and %s can move while it runs", h.node, w.g.GetName())
	}
	w.decided("await "+w.g.GetName()+" on "+to.node, to.node, nil, why)
}

// operateMigrate has the source send it, and says how that has gone.
func (w *work) operateMigrate() bool {
	g, h, to := w.g.GetName(), w.home(), w.spot(w.op.GetNode())
	switch {
	case h != nil && h == to:
		w.operateArrival()
		return w.op == nil
	case to == nil || !to.member:
		w.end(failed, or(w.stayed, fmt.Sprintf("%s was lost before %s had moved there", w.op.GetNode(), g)))
	case w.stayed != "":
		w.end(failed, w.stayed)
	case !to.takes(await):
		w.endArrival(to.node)
	case h == nil && w.book.GetActive() == to.node:
		from := to.migration().GetPeer()
		switch w.inherit(); {
		case w.home() != nil:
			w.operateArrival()
		case w.stayed != "":
			w.end(failed, w.stayed)
			return true
		default:
			w.progress(w.onItsWay(from, to.node))
		}
		return false
	case h == nil && w.book.GetActive() == "" || h != nil && !h.member && !h.takes(send):
		w.land(to, or(w.book.GetCause(), g+" is not online any more"))
		w.end(failed, w.stayed)
	case h == nil || !h.member:
		if w.book.Cause == "" {
			w.book.Cause = w.loss(w.book.GetActive())
		}
		w.end(failed, fmt.Sprintf("%s: what has arrived on %s keeps running, and the rest starts there",
			w.book.GetCause(), to.node))
	case h.takes(send):
		w.progress(w.book.GetWaiting())
		return false
	case !w.complete(h):
		w.land(to, fmt.Sprintf("%s has another order on %s by now", g, h.node))
		w.end(failed, w.stayed)
	case to.confirmed() && w.status(to, w.mover()).GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING: // it has a lease
		w.move(h, wantOnline, send, to.node)
		w.decided(fmt.Sprintf("move %s from %s to %s", g, h.node, to.node), h.node, nil, "an administrator moves it while it runs", to.node+" is ready for it")
		w.book.Waiting = w.onItsWay(h.node, to.node)
		fallthrough
	default:
		w.progress(w.onItsWay(h.node, to.node))
		return false
	}
	return true
}

func (w *work) onItsWay(from, to string) string {
	return fmt.Sprintf("%s is being moved from %s to %s while it runs", w.g.GetName(), from, to)
}

// migrating goes on with what is being moved from h, and says whether anything is. Faults wait until it is known where it is.
func (w *work) migrating(h *spot) bool {
	if !h.takes(send) {
		if to := w.awaited(); to != nil && !w.complete(h) {
			w.land(to, fmt.Sprintf("%s is not wholly online on %s any more", w.g.GetName(), h.node))
		}
		return false
	}
	if h.migration().GetHandOver() {
		return true // handover.go
	}
	b, g, peer := w.book, w.g.GetName(), h.migration().GetPeer()
	to := w.spot(peer)
	sending := !h.confirmed() || len(h.moving) > 0
	gone := !sending && len(h.online)+len(h.unknown)+len(h.stuck)+len(h.faulted) == 0
	if (sending || gone) && to != nil && to.member && to.on != nil && !to.takes(await) {
		w.move(to, wantNothing, await, h.node) // it was started anew, and it may come there all the same
		w.decided("await "+g+" on "+peer, peer, nil, fmt.Sprintf("%s was started anew while %s moves there", peer, g))
	}
	there := to != nil && to.takes(await)
	switch {
	case sending:
		b.Waiting = w.onItsWay(h.node, peer)
	case there && gone:
		b.Active, b.Cause, b.MigratesTo = peer, "", ""
		w.move(h, wantNothing, sent, peer)
		w.ledger.changed(h)
		w.decided("let go of "+g+" on "+h.node, h.node, nil, "it has left for "+peer+" while it ran")
	default:
		w.stayed = fmt.Sprintf("%s stays on %s: %s", g, h.node, or(w.status(h, w.mover()).GetMessage(), "it has not been moved"))
		if h.migration().GetCancelled() {
			w.stayed = fmt.Sprintf("%s stays on %s: %s", g, h.node, w.whyCancelled(h))
		}
		if gone {
			w.stayed = fmt.Sprintf("%s has left %s for %s, which is lost", g, h.node, peer)
		}
		if b.GetMigratesTo() != "" {
			w.stay(w.stayed)
		} else if there && to.member {
			w.migrationFailed(w.stayed) // once, since the target is dismissed now
		}
		if there && to.member {
			w.land(to, w.stayed)
		}
		if to != nil {
			if b.Waiting = w.notClear(to); b.Waiting != "" {
				return true // it may yet be there
			}
		}
		if w.faults(h).group {
			return false // that is dealt with as ever
		}
		b.Waiting = w.hindrance(h)
		wants, held := w.lasting(h, h.held())
		w.order(h, wantOnline, wants, held)
		w.decided("keep "+g+" online on "+h.node, h.node, nil, w.stayed)
	}
	return true
}

// mover is the resource that moves.
func (w *work) mover() int {
	return max(0, slices.IndexFunc(w.res, func(r resource) bool { return r.migrates }))
}

// land ends a move on the node that awaits it.
func (w *work) land(to *spot, why string) {
	w.stayed = why
	w.dismiss(to, why)
}

// dismiss a node that awaits the instance. Agents look there, and clean what is not online.
func (w *work) dismiss(to *spot, why string) {
	w.order(to, wantOffline, nil, nil)
	w.ledger.changed(to)
	w.decided("await "+w.g.GetName()+" on "+to.node+" no longer", to.node, nil, why)
}

// awaited returns the node that awaits the instance; nil: none does. One that was lost with such an order, and is back, comes after
// the one to which it has left.
func (w *work) awaited() *spot {
	if to := w.spot(w.book.GetActive()); to != nil && to.member && to.takes(await) {
		return to
	}
	i := slices.IndexFunc(w.spots, func(sp *spot) bool { return sp.member && sp.takes(await) })
	if i < 0 {
		return nil
	}
	return w.spots[i]
}

// forgo has a node no longer await what does not come.
func (w *work) forgo() {
	h, to, op := w.home(), w.awaited(), w.runningOperation()
	switch {
	case to == nil || w.held != "":
	case h != nil && w.book.GetMigratesTo() == to.node:
	case to.migration().GetHandOver():
		w.land(to, w.g.GetName()+" is not moved there any more")
	case h == nil && w.book.GetIntentOnline() && (op == nil || op.GetKind() == opMigrate):
	case h != nil && h.takes(send) && h.migration().GetPeer() == to.node:
	case h != nil && op.GetKind() == opMigrate && op.GetNode() == to.node:
	default:
		w.land(to, w.g.GetName()+" is not moved there any more")
	}
}

// inherit has an instance without a home taken over where it is awaited. It says whether that is the place for it.
func (w *work) inherit() bool {
	to := w.awaited()
	if to == nil || w.home() != nil || !w.book.GetIntentOnline() || to.migration().GetHandOver() {
		return false
	}
	g := w.g.GetName()
	l, leaving := w.leaving[to.node]
	// The source has let go of it. That node may have left the cluster since.
	from := to.migration().GetPeer()
	src := w.spot(from)
	come := w.book.GetActive() == to.node || src != nil && src.takes(sent)
	stops := leaving && !l.stays
	untenable := stops && !come || !to.listed || w.faults(to).group || w.unmet(to) != ""
	there := len(to.online) > 0 || leaving && come // it then leaves that node like any other guest
	if no := w.reject(to, true); no != nil && !no.room && (untenable || !there) {
		w.land(to, no.text())
		return false
	}
	for _, sp := range w.spots {
		if sp != to && sp.member && sp.takes(await) { // from an earlier move, in which it was lost
			w.dismiss(sp, fmt.Sprintf("%s has moved to %s", w.g.GetName(), to.node))
		}
	}
	if why := w.blocked(to); why != "" {
		w.book.Waiting = why
		return true
	}
	if come {
		w.bring(to, nil, fmt.Sprintf("%s has moved there from %s while it ran", g, from))
		to.order.Migration = &statepb.Migration{Step: receive, Peer: from, Paused: w.arrivesPaused()}
		w.book.FailedOver = false
		return true
	}
	w.bring(to, nil, or(w.book.GetCause(), g+" should be online, and is online nowhere"),
		"it was on its way there from "+from)
	return true
}

// missedArrival says that the target has started anew what has left its source; empty: it has not.
func (w *work) missedArrival(h *spot) string {
	if !h.takes(receive) || h.migration().GetHandOver() || w.transit(h) != v1.Transit_TRANSIT_LOST {
		return ""
	}
	return fmt.Sprintf("%s has ended on its way from %s, and was started anew on %s", w.g.GetName(),
		h.migration().GetPeer(), h.node)
}

// tidyUp stops what a migration has left on its source.
func (w *work) tidyUp(h *spot) {
	for _, sp := range w.spots {
		if sp != h && sp.member && sp.order == nil && sp.takes(sent) {
			w.order(sp, wantOffline, nil, nil)
			w.decided("offline what is left of "+w.g.GetName()+" on "+sp.node, sp.node, nil, w.g.GetName()+" has moved to "+h.node)
		}
	}
}

// canMigrate: resources of the type are moved while they run.
func canMigrate(s *statepb.State, r *v1.Resource) bool {
	t := s.GetTypes()[r.GetType()]
	return t.GetMigrate() && state.Enabled(r) && !r.GetMonitorOnly() && t.GetOperations() != v1.Operations_OPERATIONS_NONE && t.GetOperations() != v1.Operations_OPERATIONS_ON_ONLY
}
