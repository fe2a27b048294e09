package planner

import (
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

const (
	opOnline          = v1.OperationKind_OPERATION_KIND_GROUP_ONLINE
	opOffline         = v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE
	opSwitch          = v1.OperationKind_OPERATION_KIND_GROUP_SWITCH
	opMigrate         = v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE
	opResourceOnline  = v1.OperationKind_OPERATION_KIND_RESOURCE_ONLINE
	opResourceOffline = v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE
)

// describe names an operation for people.
func (gr *group) describe(op *v1.Operation) string {
	g := op.GetGroup()
	at := ""
	if op.GetNode() != "" {
		at = " on " + op.GetNode()
	}
	switch op.GetKind() {
	case opOnline:
		return "online " + g + at
	case opOffline:
		return "offline " + g + at
	case opSwitch:
		if op.GetNode() == "" {
			return "switch " + g
		}
		return "switch " + g + " to " + op.GetNode()
	case opMigrate:
		return "migrate " + g + " to " + op.GetNode()
	case opResourceOnline:
		return "online " + op.GetResource() + at
	case opResourceOffline:
		return "offline " + op.GetResource() + at
	}
	return "operation on " + g
}

// refuse says why an operation cannot be begun, and what to do; empty: it can.
func (w *work) refuse(op *v1.Operation) string {
	w.bringsChildren, w.acceptsLoss = op.GetPropagate(), acceptsLoss(op)
	defer func() { w.bringsChildren, w.acceptsLoss = w.op.GetPropagate(), false }()
	switch op.GetKind() {
	case opOnline:
		return w.refuseOnline(op)
	case opSwitch:
		return w.refuseSwitch(op)
	case opMigrate:
		return w.refuseMigrate(op)
	case opOffline:
		return w.refuseOffline(op)
	case opResourceOnline, opResourceOffline:
		return w.refuseResource(op)
	}
	return fmt.Sprintf("operation kind %d is not known to this version", op.GetKind())
}

// refuseManual: what no operation on the group gets past.
func (w *work) refuseManual(op *v1.Operation) string {
	if g := w.g.GetName(); !w.attr.manualOps {
		return fmt.Sprintf("manualOps of %s is off: only the cluster brings it online and offline", g)
	}
	if op.GetKind() == opOffline && !w.personWaits() { // a halt that stopped half-way is repeated
		return ""
	}
	return w.waitsForPerson()
}

// personWaits: a resource of the instance waits for an administrator, which no order overrides.
func (w *work) personWaits() bool {
	return slices.ContainsFunc(w.spots, func(sp *spot) bool { return sp.member && len(sp.waiting) > 0 })
}

func (w *work) refuseOnline(op *v1.Operation) string {
	g, h := w.g.GetName(), w.home()
	if why := or(w.refuseManual(op), w.refuseWithoutTicket()); why != "" {
		return why
	}
	if h != nil && (op.GetNode() == "" || op.GetNode() == h.node) {
		if !h.member {
			return fmt.Sprintf("%s: %s moves by itself when that is proven", w.notClear(h), g)
		}
		if _, leaving := w.leaving[h.node]; leaving {
			return h.node + " is being stopped, and " + g + " runs there"
		}
		return w.rival(h)
	}
	if h != nil {
		return fmt.Sprintf("%s is wanted online on %s already: to move it, holdfast group switch %s --to %s", g, h.node, g, op.GetNode())
	}
	for _, sp := range w.spots {
		if len(sp.stuck) > 0 {
			return w.stuckSentence(sp)
		}
		if sp.member && len(sp.online) > 0 && sp.want() != wantOffline && op.GetNode() != "" && sp.node != op.GetNode() {
			return fmt.Sprintf("%s online on %s: take that offline first with holdfast group offline %s", w.areNames(sp.online), sp.node, g)
		}
		if r := sp.alone(); sp.member && r != "" && op.GetNode() != "" && sp.node != op.GetNode() {
			return fmt.Sprintf("%s is wanted online on %s by itself: take it offline first with holdfast resource offline %s --node %s", r, sp.node, r, sp.node)
		}
	}
	return or(w.refuseForFrozen(op), w.refuseTarget(op, ""))
}

func (w *work) refuseSwitch(op *v1.Operation) string {
	g, h := w.g.GetName(), w.home()
	if why := or(w.refuseManual(op), w.permit.Lacks); why != "" {
		return why
	}
	switch {
	case w.g.GetParallel():
		return fmt.Sprintf("%s runs on all of its nodes at once: it cannot be switched", g)
	case h == nil:
		return fmt.Sprintf("%s is not online: holdfast group online %s", g, g)
	case !h.member || h.fence != nil:
		return fmt.Sprintf("%s: %s moves by itself when that is proven", w.notClear(h), g)
	case op.GetNode() == h.node:
		return fmt.Sprintf("%s is wanted online on %s already", g, h.node)
	case op.GetPropagate() && op.GetNode() == "":
		return "name the target with --to"
	case len(h.stuck) > 0:
		return w.stuckSentence(h)
	}
	if why := w.refuseForDependents(op); why != "" {
		return why
	}
	return or(w.refuseTarget(op, h.node), w.untoldAnywhere())
}

// refuseTarget: no node, or not the one that was asked for, can take the group.
func (w *work) refuseTarget(op *v1.Operation, source string) string {
	if f := w.bestFound(); f != nil && source == "" && (op.GetNode() == "" || op.GetNode() == f.node) {
		if no := w.reject(f, true); no == nil || no.room {
			return "" // it runs there in part
		}
	}
	targets := w.targets(op, source)
	if why := w.awaitsChildren(targets); why != "" && !op.GetPropagate() {
		return why + w.bringThem()
	}
	if c := w.choose(targets, true); c.to == nil {
		if op.GetNode() != "" {
			return c.rejected[0].text()
		}
		if len(c.rejected) == 0 {
			return fmt.Sprintf("%s has no other node on its system list", w.g.GetName())
		}
		return fmt.Sprintf("no node can run %s: %s", w.g.GetName(), c.sentence())
	}
	return ""
}

// targets are the nodes to which an operation may bring the group.
func (w *work) targets(op *v1.Operation, source string) ranking {
	const list = "system list"
	if op.GetNode() != "" {
		return w.inOrder([]string{op.GetNode()}, list)
	}
	for _, sp := range w.spots {
		if sp.member && sp.alone() != "" {
			return w.inOrder([]string{sp.node}, list) // where some of it is online by itself
		}
	}
	return w.byFailOver(slices.DeleteFunc(slices.Clone(w.systemList()), func(n string) bool { return n == source }), list)
}

func (w *work) refuseOffline(op *v1.Operation) string {
	g := w.g.GetName()
	if why := w.refuseManual(op); why != "" {
		return why
	}
	if op.GetNode() == "" {
		return w.refuseForDependents(op)
	}
	sp := w.spot(op.GetNode())
	if sp == nil {
		return w.notListed(op.GetNode())
	}
	if h := w.home(); h != nil && h != sp && !sp.runs() {
		return fmt.Sprintf("%s is not online on %s: it is wanted online on %s", g, sp.node, h.node)
	}
	return w.refuseForDependents(op)
}

// patienceMs is how long an operation waits for what could not be taken offline, and is tried again and again.
const patienceMs = 10_000

// stalled: something could not be taken offline there, and nothing else is on its way that could change that soon. An
// operation ends then, with what a person has to do; agents go on trying.
func (w *work) stalled(sp *spot) bool {
	if sp.fence != nil || !sp.member || len(sp.stuck) == 0 || !sp.confirmed() {
		return false
	}
	repeated := false
	for _, i := range sp.moving {
		again := slices.Contains(sp.stuck, i)
		if !again && w.status(sp, i).GetActivity() != v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE {
			return false
		}
		repeated = repeated || again
	}
	return !repeated || w.outOfPatience()
}

// outOfPatience begins the operation's wait for something that may never end, and says when that is over.
func (w *work) outOfPatience() bool {
	if w.book.WaitsSinceMs == 0 {
		w.book.WaitsSinceMs = max(w.nowMs, 1)
	}
	return w.due(w.book.WaitsSinceMs + patienceMs)
}

// begin does what an operation does once.
func (w *work) begin() {
	b := w.book
	b.Operation, b.Outcome, b.OutcomeFailed, b.WaitsSinceMs = w.op.GetId(), "", false, 0
	b.Vetoes = nil
	h := w.home()
	switch w.op.GetKind() {
	case opOffline:
		if h == nil || w.op.GetForce() || !w.enables(preOffline) {
			w.wantOffline()
		}
		if w.g.GetPackage() != nil && (h == nil || w.concerns(h)) {
			w.switchOff(byHand)
		}
		for _, sp := range w.spots {
			if !sp.member || len(sp.aborted) == 0 || !w.concerns(sp) {
				continue
			}
			what := "repeated"
			if w.op.GetForce() {
				what = "go on, whatever fails"
				w.clear(sp) // its agents repeat what is only ordered
			}
			w.takeOff(sp, "an administrator let the interrupted halt "+what)
		}
	case opSwitch:
		b.Tried = nil
		w.leaveSource(h)
	case opOnline:
		b.Tried, b.Retries, b.Clears = nil, 0, 0
		if h != nil {
			w.complement(h)
		}
	case opMigrate:
		b.Tried = nil
		if w.handsOver() {
			b.MigratesTo, b.Stayed = w.op.GetNode(), ""
		} else {
			w.reserve(h, w.spot(w.op.GetNode()))
		}
	case opResourceOnline, opResourceOffline:
		w.orderResource()
	}
	w.propagate()
}

const byHand = "an administrator took it offline"

// concerns: the operation is about that node, too.
func (w *work) concerns(sp *spot) bool { return w.op.GetNode() == "" || w.op.GetNode() == sp.node }

// wantOffline: an administrator takes the instance offline where it is.
func (w *work) wantOffline() {
	if h := w.home(); h != nil && !w.concerns(h) {
		return // it is online elsewhere, and stays there
	}
	b := w.book
	w.unwant(byHand)
	b.Tried, b.WaitsForNode, b.Waiting = nil, "", ""
}

// leaveSource takes the instance off the node that it is switched away from,
// after preswitch has been run on the one that it goes to, and preoffline here. The
// source is known by book.active until a target has been ordered.
func (w *work) leaveSource(h *spot) {
	b, g := w.book, w.g.GetName()
	if w.staysAfterCancel(h) {
		return
	}
	if w.enables(preSwitch) && w.run.GetTrigger() != preOffline {
		target := b.BoundFor
		if target == "" {
			c := w.choose(w.targets(w.op, h.node), true)
			if c.to == nil {
				w.giveUp(c.sentence())
				return
			}
			target = c.to.node
			b.BoundFor = target
		}
		gate := w.before(preSwitch, target, map[string]string{state.FactTo: target})
		switch {
		case gate.waits != "":
			w.progress(gate.waits)
			return
		case !gate.passed:
			b.BoundFor = ""
			w.end(failed, fmt.Sprintf("%s stays on %s: %s", g, h.node, gate.why))
			return
		}
	}
	if !w.mayGoOff(h, "manual") {
		w.progress(b.Waiting)
		return
	}
	source := h.node
	b.Cause = fmt.Sprintf("an administrator switched %s away from %s", g, source)
	w.takeOff(h, b.Cause)
	b.Active = source
	w.progress(w.notClear(h))
}

// complement brings online what was left out where the group runs already.
func (w *work) complement(h *spot) {
	wants, held := w.exceptions(h, w.notStarted(h))
	if maps.Equal(wants, h.on.GetResourceWants()) && slices.Equal(held, h.on.GetHeldResources()) {
		return
	}
	w.order(h, wantOnline, wants, held)
	w.decided("online "+w.g.GetName()+" on "+h.node, h.node, nil, "an administrator brought it online, with all that had been left out")
}

// operate carries the operation on, and says whether what happens by itself
// may happen too.
func (w *work) operate() bool {
	if w.op == nil {
		return true
	}
	switch w.op.GetKind() {
	case opOffline:
		return w.operateOffline()
	case opOnline, opSwitch:
		return w.operateOnline()
	case opMigrate:
		if w.handsOver() {
			return w.operateHandOver()
		}
		return w.operateMigrate()
	default:
		return w.operateResource()
	}
}

func (w *work) operateOffline() bool {
	op, g := w.op, w.g.GetName()
	var wait, stuck string
	for _, sp := range w.spots {
		if !w.concerns(sp) {
			continue
		}
		up := sp.want() == wantOnline || sp.alone() != "" || sp.want() == wantNothing && len(sp.running()) > 0
		if up && sp.member && sp.on != nil && sp.fence == nil {
			if sp.want() == wantOnline && !op.GetForce() && !w.mayGoOff(sp, "manual") {
				wait = w.book.Waiting
				continue
			}
			w.wantOffline()
			w.takeOff(sp, byHand)
		}
		why := w.notClear(sp)
		switch {
		case why == "":
		case w.mustWait(sp) != "" && sp.confirmed():
			stuck = why
		case w.untold(sp) != "" && w.book.HeldOffline:
			stuck = or(stuck, g+state.HeldBut+why)
		case w.stalled(sp), w.untold(sp) != "":
			stuck = or(stuck, why)
		case wait == "":
			wait = why
		}
	}
	others := op.GetNode() != "" && w.home() != nil && !w.concerns(w.home())
	if wait == "" && stuck == "" {
		if sp := w.relax(); sp != nil {
			wait = w.notClear(sp) // or who removes the group at once would be refused
		}
	}
	switch {
	case wait != "":
		w.progress(wait)
		return others
	case stuck != "":
		w.end(failed, stuck)
	default:
		message := g + " is offline"
		switch {
		case op.GetNode() != "" || w.g.GetParallel():
			message += " on " + or(op.GetNode(), w.instance)
		case w.g.GetHybrid():
			message += " in " + w.title()
		}
		w.event(v1.Severity_SEVERITY_INFORMATION, "group.offline", op.GetNode(), message)
		w.end(done, message)
	}
	return true
}

func or(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// operateOnline carries online and switch on: take off the source, wait until
// all is clear, order the target, wait until it is online.
func (w *work) operateOnline() bool {
	op, b, g := w.op, w.book, w.g.GetName()
	if b.GetParting() != "" {
		w.progress(b.GetWaiting())
		return false
	}
	if h := w.home(); h != nil {
		switch {
		case op.GetKind() == opSwitch && b.Trigger != 0 && h.order == nil && h.member: // it has not left the source yet
			w.leaveSource(h)
		case op.GetKind() == opSwitch && w.newRun != 0: // begun a moment ago
		default:
			w.operateArrival()
		}
		return w.op == nil
	}
	if sp := w.departed(); sp != nil && !w.parted && state.Book(w.st, w.instance).GetOperation() == op.GetId() && !w.leftByOrder() {
		w.endArrival(sp.node)
		return true
	}
	source := ""
	if op.GetKind() == opSwitch {
		source = b.Active
	}
	if op.GetKind() == opSwitch && w.off != w.st.GetSwitchingOff() { // the halt has said so
		w.giveUp(w.off)
		return true
	}
	op = w.turnedBack()
	targets := w.targets(op, source)
	if why := w.pollFor(targets); why != "" {
		b.Waiting = ""
		w.progress(why)
		return false
	}
	w.bringsChildren = false
	w.bringsChildren = op.GetPropagate() && w.choose(targets, true).to == nil // a node where its children are is taken first
	if f := w.bestFound(); f != nil && op.GetNode() != "" && f.node != op.GetNode() {
		w.giveUp(fmt.Sprintf("%s found online on %s", w.wereNames(f.online), f.node))
		return true
	} else if f != nil {
		no, odds := w.unfit(f, true), w.atOdds(f, true)
		switch {
		case no != nil && !no.room: // what runs there has its room
			w.giveUp(no.text())
			return true
		case odds == nil:
		case op.GetNode() == "": // it may run elsewhere with what it depends on
			w.takeOff(f, fmt.Sprintf("%s running there in part, where %s", w.areNames(f.running()), odds.why))
			w.progress(w.notClear(f))
			return false
		default:
			w.giveUp(odds.text())
			return true
		}
	}
	for _, sp := range w.spots {
		if w.stalled(sp) {
			w.giveUp(w.stuckSentence(sp))
			return true
		}
	}
	if why := or(w.waitsForPerson(), w.refuseWithoutTicket()); why != "" {
		w.giveUp(why)
		return true
	}
	c := w.choose(targets, true)
	found := w.bestFound()
	if found != nil { // partly online where it is asked for
		c.to, c.why = found, fmt.Sprintf("%s online on %s already", w.areNames(found.online), found.node)
	}
	if c.to == nil {
		w.giveUp(c.sentence())
		return true
	}
	except := w.ownParts(c.to)
	if c.to == found {
		except = found
	}
	if why := w.blocked(except); why != "" {
		if untold := w.untoldAnywhere(); untold != "" && w.outOfPatience() { // a monitor may fail only once
			w.giveUp(untold)
			return true
		}
		b.Waiting = ""
		w.progress(why)
		return false
	}
	if why := w.givenUp(c.to, 0); why != "" {
		w.giveUp(why)
		return true
	}
	why := w.unmet(c.to)
	if why == "" {
		if why = w.evicting(c.to); why != "" {
			w.claims = c.to.node
		}
	}
	if why != "" {
		b.Waiting = ""
		w.progress(why)
		return false
	}
	b.Tried = nil
	why = or(op.GetCause(), fmt.Sprintf("an administrator brought %s online", g))
	if op.GetKind() == opSwitch {
		why = fmt.Sprintf("an administrator switched %s", g)
	}
	second := ""
	if op.GetCancelled() {
		why, second = "an administrator cancelled the switch of "+g, "it ran on "+c.to.node+" before"
	} else if op.GetNode() != "" {
		second = "it was asked for on " + c.to.node
	}
	if !w.arrive(&c, false, why, second) {
		w.progress(b.Waiting)
		return false
	}
	if op.GetCancelled() {
		w.restartsAfterCancel(c.to)
		return false
	}
	w.progress(fmt.Sprintf("bringing %s online on %s", g, c.to.node))
	return false
}

// leftByOrder: the switch itself has taken the instance off its source in this pass.
func (w *work) leftByOrder() bool {
	return w.op.GetKind() == opSwitch && w.book.Active != "" && w.departed().node == w.book.Active
}

// ownParts returns sp if single resources are online there by order: they may
// stay when the whole group comes to that node.
func (w *work) ownParts(sp *spot) *spot {
	if sp.alone() != "" && sp.confirmed() && len(sp.moving)+len(sp.stuck)+len(sp.unknown) == 0 {
		return sp
	}
	return nil
}

// giveUp ends an online or switch that has no target any more. A switched
// group then finds a node as after a fault, its source included.
func (w *work) giveUp(why string) {
	if w.op.GetKind() == opSwitch {
		w.book.Active, w.book.BoundFor = "", ""
	}
	w.end(failed, why)
}

// departed is the node from which the group is taken off in this pass.
func (w *work) departed() *spot {
	for _, sp := range w.spots {
		if sp.on.GetWant() == wantOnline && sp.want() != wantOnline {
			return sp
		}
	}
	return nil
}

// endArrival ends an online or switch whose target could not be held.
func (w *work) endArrival(node string) {
	why := w.book.Cause
	if why == "" {
		why = w.book.Waiting
	}
	if w.op.GetKind() == opSwitch && (w.run != nil || w.book.GetBoundFor() != "") {
		w.book.BoundFor = ""
		w.end(failed, fmt.Sprintf("%s left %s before it could be switched: %s", w.g.GetName(), node, why))
		return
	}
	w.end(failed, fmt.Sprintf("%s could not be brought online on %s: %s", w.g.GetName(), node, why))
}

// operateArrival watches the target of online and switch.
func (w *work) operateArrival() {
	g, h := w.g.GetName(), w.home()
	switch {
	case !h.member || h.fence != nil:
		w.end(failed, fmt.Sprintf("%s was lost while %s was being brought online there", h.node, g))
	case w.complete(h) && w.op.GetKind() == opMigrate && w.missedArrival(h) != "":
		w.end(failed, w.missedArrival(h))
	case w.complete(h):
		w.end(done, w.arrival(h))
	case h.confirmed() && state.Untold(w.g, h.on, h.node) != "" && w.outOfPatience():
		w.end(failed, fmt.Sprintf("%s can't tell whether %s has started: correct the monitor of %s",
			h.node, g, w.names(h.unknown)))
	case w.book.Waiting != "":
		w.progress(w.book.Waiting)
	default:
		w.progress(fmt.Sprintf("bringing %s online on %s", g, h.node))
	}
}
