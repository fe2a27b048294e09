package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// begin does what an operation does once.
func begin(w *model.Instance) {
	b := w.Book
	b.Operation, b.Outcome, b.OutcomeFailed, b.WaitsSinceMs = w.Op.GetId(), "", false, 0
	b.Vetoes = nil
	h := w.Home()
	switch w.Op.GetKind() {
	case model.OpOffline:
		if h == nil || w.Op.GetForce() || !w.Enables(model.PreOffline) {
			wantOffline(w)
		}
		if w.Config.GetPackage() != nil && (h == nil || concerns(w, h)) {
			switchOff(w.Group, byHand)
		}
		for _, sp := range w.Spots {
			if !sp.Member || len(sp.Aborted) == 0 || !concerns(w, sp) {
				continue
			}
			what := "repeated"
			if w.Op.GetForce() {
				what = "go on, whatever fails"
				w.Clear(sp) // its agents repeat what is only ordered
			}
			orders.TakeOff(w, sp, "an administrator let the interrupted halt "+what)
		}
	case model.OpSwitch:
		b.Tried = nil
		leaveSource(w, h)
	case model.OpOnline:
		b.Tried, b.Retries, b.Clears = nil, 0, 0
		if h != nil {
			complement(w, h)
		}
	case model.OpMigrate:
		b.Tried = nil
		if w.HandsOver() {
			b.MigratesTo, b.Stayed = w.Op.GetNode(), ""
		} else {
			migration.Reserve(w, h, w.Spot(w.Op.GetNode()))
		}
	case model.OpResourceOnline, model.OpResourceOffline:
		orderResource(w)
	}
	propagate(w)
}

const byHand = "an administrator took it offline"

// concerns: the operation is about that node, too.
func concerns(w *model.Instance, sp *model.Spot) bool {
	return w.Op.GetNode() == "" || w.Op.GetNode() == sp.Node
}

// wantOffline: an administrator takes the instance offline where it is.
func wantOffline(w *model.Instance) {
	if h := w.Home(); h != nil && !concerns(w, h) {
		return // it is online elsewhere, and stays there
	}
	b := w.Book
	unwant(w, byHand)
	b.Tried, b.WaitsForNode, b.Waiting = nil, "", ""
}

// leaveSource takes the instance off the node that it is switched away from,
// after preswitch has been run on the one that it goes to, and preoffline here. The
// source is known by book.active until a target has been ordered.
func leaveSource(w *model.Instance, h *model.Spot) {
	b, g := w.Book, w.Config.GetName()
	if migration.StaysAfterCancel(w, h) {
		return
	}
	if w.Enables(model.PreSwitch) && w.Run.GetTrigger() != model.PreOffline {
		target := b.BoundFor
		if target == "" {
			c := placement.Choose(w, refusal.Targets(w, w.Op, h.Node), true)
			if c.To == nil {
				giveUp(w, c.Sentence())
				return
			}
			target = c.To.Node
			b.BoundFor = target
		}
		gate := orders.Before(w, model.PreSwitch, target, map[string]string{state.FactTo: target})
		switch {
		case gate.Waits != "":
			orders.Progress(w, gate.Waits)
			return
		case !gate.Passed:
			b.BoundFor = ""
			orders.End(w, model.Failed, fmt.Sprintf("%s stays on %s: %s", g, h.Node, gate.Why))
			return
		}
	}
	if !orders.MayGoOff(w, h, "manual") {
		orders.Progress(w, b.Waiting)
		return
	}
	source := h.Node
	b.Cause = fmt.Sprintf("an administrator switched %s away from %s", g, source)
	orders.TakeOff(w, h, b.Cause)
	b.Active = source
	orders.Progress(w, w.NotClear(h))
}

// complement brings online what was left out where the group runs already.
func complement(w *model.Instance, h *model.Spot) {
	wants, held := w.Exceptions(h, w.NotStarted(h))
	if maps.Equal(wants, h.On.GetResourceWants()) && slices.Equal(held, h.On.GetHeldResources()) {
		return
	}
	orders.Order(w, h, model.WantOnline, wants, held)
	orders.Decided(w.Group, "online "+w.Config.GetName()+" on "+h.Node, h.Node, nil,
		"an administrator brought it online, with all that had been left out")
}

// operate carries the operation on, and says whether what happens by itself
// may happen too.
func operate(w *model.Instance) bool {
	if w.Op == nil {
		return true
	}
	switch w.Op.GetKind() {
	case model.OpOffline:
		return operateOffline(w)
	case model.OpOnline, model.OpSwitch:
		return operateOnline(w)
	case model.OpMigrate:
		if w.HandsOver() {
			return migration.OperateHandOver(w)
		}
		return migration.OperateMigrate(w)
	default:
		return operateResource(w)
	}
}

// orderOffline gives the orders of an offline operation. It returns the nodes on which they have to wait, and why.
func orderOffline(w *model.Instance) (delayed []*model.Spot, why string) {
	for _, sp := range w.Spots {
		up := sp.Want() == model.WantOnline || sp.Alone() != "" ||
			sp.Want() == model.WantNothing && len(sp.Running()) > 0
		switch {
		case !up || !concerns(w, sp) || !sp.Member || sp.On == nil || sp.Fence != nil:
		case sp.Want() == model.WantOnline && !w.Op.GetForce() && !orders.MayGoOff(w, sp, "manual"):
			delayed, why = append(delayed, sp), w.Book.Waiting
		default:
			wantOffline(w)
			orders.TakeOff(w, sp, byHand)
		}
	}
	return delayed, why
}

func operateOffline(w *model.Instance) bool {
	op, g := w.Op, w.Config.GetName()
	delayed, wait := orderOffline(w)
	migration.AfterMoves(w) // the operation waits for those orders, too
	stuck := ""
	for _, sp := range w.Spots {
		if !concerns(w, sp) || slices.Contains(delayed, sp) {
			continue
		}
		why := w.NotClear(sp)
		switch {
		case why == "":
		case w.MustWait(sp) != "" && sp.Confirmed():
			stuck = why
		case w.Untold(sp) != "" && w.Book.HeldOffline:
			stuck = cmp.Or(stuck, g+terms.HeldBut+why)
		case w.Stalled(sp), w.Untold(sp) != "":
			stuck = cmp.Or(stuck, why)
		case wait == "":
			wait = why
		}
	}
	others := op.GetNode() != "" && w.Home() != nil && !concerns(w, w.Home())
	if wait == "" && stuck == "" {
		if sp := relax(w); sp != nil {
			wait = w.NotClear(sp) // or who removes the group at once would be refused
		}
	}
	switch {
	case wait != "":
		orders.Progress(w, wait)
		return others
	case stuck != "":
		orders.End(w, model.Failed, stuck)
	default:
		message := g + " is offline"
		switch {
		case op.GetNode() != "" || w.Config.GetParallel():
			message += " on " + cmp.Or(op.GetNode(), w.Key)
		case w.Config.GetHybrid():
			message += " in " + w.Title()
		}
		w.Event(v1.Severity_SEVERITY_INFORMATION, "group.offline", op.GetNode(), message)
		orders.End(w, model.Done, message)
	}
	return true
}

// operateOnline carries online and switch on: take off the source, wait until
// all is clear, order the target, wait until it is online.
func operateOnline(w *model.Instance) bool {
	op, b, g := w.Op, w.Book, w.Config.GetName()
	if b.GetParting() != "" {
		orders.Progress(w, b.GetWaiting())
		return false
	}
	if h := w.Home(); h != nil {
		switch {
		// it has not left the source yet
		case op.GetKind() == model.OpSwitch && b.Trigger != 0 && h.Order == nil && h.Member:
			leaveSource(w, h)
		case op.GetKind() == model.OpSwitch && w.NewRun != 0: // begun a moment ago
		default:
			migration.OperateArrival(w)
		}
		return w.Op == nil
	}
	if sp := departed(w); sp != nil && !w.Parted && state.Book(w.GroupStatus, w.Key).GetOperation() == op.GetId() &&
		!leftByOrder(w) {
		migration.EndArrival(w, sp.Node)
		return true
	}
	source := ""
	if op.GetKind() == model.OpSwitch {
		source = b.Active
	}
	if op.GetKind() == model.OpSwitch && w.Off != w.GroupStatus.GetSwitchingOff() { // the halt has said so
		giveUp(w, w.Off)
		return true
	}
	op = migration.TurnedBack(w)
	targets := refusal.Targets(w, op, source)
	if why := election.PollFor(w, targets); why != "" {
		b.Waiting = ""
		orders.Progress(w, why)
		return false
	}
	w.BringsChildren = false
	// a node where its children are is taken first
	w.BringsChildren = op.GetPropagate() && placement.Choose(w, targets, true).To == nil
	if f := w.BestFound(); f != nil && op.GetNode() != "" && f.Node != op.GetNode() {
		giveUp(w, fmt.Sprintf("%s found online on %s", wereNames(w, f.Online), f.Node))
		return true
	} else if f != nil {
		no, odds := placement.Unfit(w, f, true), placement.AtOdds(w, f, true)
		switch {
		case no != nil && !no.Room: // what runs there has its room
			giveUp(w, no.Text())
			return true
		case odds == nil:
		case op.GetNode() == "": // it may run elsewhere with what it depends on
			orders.TakeOff(w, f, fmt.Sprintf("%s running there in part, where %s", w.AreNames(f.Running()), odds.Why))
			orders.Progress(w, w.NotClear(f))
			return false
		default:
			giveUp(w, odds.Text())
			return true
		}
	}
	for _, sp := range w.Spots {
		if w.Stalled(sp) {
			giveUp(w, w.StuckSentence(sp))
			return true
		}
	}
	if why := cmp.Or(w.WaitsForPerson(), refusal.WithoutTicket(w)); why != "" {
		giveUp(w, why)
		return true
	}
	c := placement.Choose(w, targets, true)
	found := w.BestFound()
	if found != nil { // partly online where it is asked for
		c.To, c.Why = found, fmt.Sprintf("%s online on %s already", w.AreNames(found.Online), found.Node)
	}
	if c.To == nil {
		giveUp(w, c.Sentence())
		return true
	}
	except := ownParts(w, c.To)
	if c.To == found {
		except = found
	}
	if why := w.Blocked(except); why != "" {
		if untold := w.UntoldAnywhere(); untold != "" && w.OutOfPatience() { // a monitor may fail only once
			giveUp(w, untold)
			return true
		}
		b.Waiting = ""
		orders.Progress(w, why)
		return false
	}
	if why := givenUp(w, c.To, 0); why != "" {
		giveUp(w, why)
		return true
	}
	why := w.Unmet(c.To)
	if why == "" {
		if why = w.Evicting(c.To); why != "" {
			claim(w, c.To)
		}
	}
	if why != "" {
		b.Waiting = ""
		orders.Progress(w, why)
		return false
	}
	b.Tried = nil
	why = cmp.Or(op.GetCause(), fmt.Sprintf("an administrator brought %s online", g))
	if op.GetKind() == model.OpSwitch {
		why = fmt.Sprintf("an administrator switched %s", g)
	}
	second := ""
	if op.GetCancelled() {
		why, second = "an administrator cancelled the switch of "+g, "it ran on "+c.To.Node+" before"
	} else if op.GetNode() != "" {
		second = "it was asked for on " + c.To.Node
	}
	if !arrive(w, &c, false, why, second) {
		orders.Progress(w, b.Waiting)
		return false
	}
	if op.GetCancelled() {
		migration.RestartsAfterCancel(w, c.To)
		return false
	}
	orders.Progress(w, fmt.Sprintf("bringing %s online on %s", g, c.To.Node))
	return false
}

// leftByOrder: the switch itself has taken the instance off its source in this pass.
func leftByOrder(w *model.Instance) bool {
	return w.Op.GetKind() == model.OpSwitch && w.Book.Active != "" && departed(w).Node == w.Book.Active
}

// ownParts returns sp if single resources are online there by order: they may
// stay when the whole group comes to that node.
func ownParts(w *model.Instance, sp *model.Spot) *model.Spot {
	if sp.Alone() != "" && sp.Confirmed() && len(sp.Moving)+len(sp.Stuck)+len(sp.Unknown) == 0 {
		return sp
	}
	return nil
}

// giveUp ends an online or switch that has no target any more. A switched
// group then finds a node as after a fault, its source included.
func giveUp(w *model.Instance, why string) {
	w.Book.BoundFor = ""
	if w.Op.GetKind() == model.OpSwitch {
		w.Book.Active = ""
	}
	orders.End(w, model.Failed, why)
}

// departed is the node from which the group is taken off in this pass.
func departed(w *model.Instance) *model.Spot {
	for _, sp := range w.Spots {
		if sp.On.GetWant() == model.WantOnline && sp.Want() != model.WantOnline {
			return sp
		}
	}
	return nil
}

// propagate carries an operation to the groups that are concerned with this one: children are brought up or moved,
// parents are taken down.
func propagate(w *model.Instance) {
	op, g := w.Op, w.Config.GetName()
	if !op.GetPropagate() {
		return
	}
	switch op.GetKind() {
	case model.OpOnline:
		why := fmt.Sprintf("an administrator brought %s online with all that it requires", g)
		for _, c := range refusal.ChildrenToStart(w) {
			if b := c.Book; c.Frozen() == "" && !b.GetIntentOnline() {
				b.IntentOnline, b.HeldOffline, b.Tried, b.WaitsForNode, b.Cause = true, false, nil, "", why
			}
		}
	case model.OpSwitch:
		why := fmt.Sprintf("an administrator switched %s to %s with all that it requires", g, op.GetNode())
		for _, c := range refusal.ChildrenToMove(w, op.GetNode()) {
			c.Book.Cause = why
			orders.TakeOff(c, c.Home(), why)
		}
	case model.OpOffline:
		why := fmt.Sprintf("an administrator took %s offline with all that requires it", g)
		for _, p := range refusal.ParentsToStop(w, op) {
			h := p.Home()
			unwant(p, why)
			if h != nil && h.Member && h.Fence == nil {
				orders.TakeOff(p, h, why)
			}
		}
	}
}
