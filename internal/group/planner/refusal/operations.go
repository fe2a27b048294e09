package refusal

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// Of says why an operation cannot be begun, and what to do; empty: it can.
func Of(w *model.Instance, op *v1.Operation) string {
	w.BringsChildren, w.AcceptsLoss = op.GetPropagate(), model.AcceptsLoss(op)
	defer func() { w.BringsChildren, w.AcceptsLoss = w.Op.GetPropagate(), false }()
	switch op.GetKind() {
	case model.OpOnline:
		return ofOnline(w, op)
	case model.OpSwitch:
		return ofSwitch(w, op)
	case model.OpMigrate:
		return ofMigrate(w, op)
	case model.OpOffline:
		return ofOffline(w, op)
	case model.OpResourceOnline, model.OpResourceOffline:
		return ofResource(w, op)
	}
	return fmt.Sprintf("operation kind %d is not known to this version", op.GetKind())
}

// ofManual: what no operation on the group gets past.
func ofManual(w *model.Instance, op *v1.Operation) string {
	if g := w.Config.GetName(); !w.Attr.ManualOps {
		return fmt.Sprintf("manualOps of %s is off: only the cluster brings it online and offline", g)
	}
	if op.GetKind() == model.OpOffline && !personWaits(w) { // a halt that stopped half-way is repeated
		return ""
	}
	return w.WaitsForPerson()
}

// personWaits: a resource of the instance waits for an administrator, which no order overrides.
func personWaits(w *model.Instance) bool {
	return slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool { return sp.Member && len(sp.Waiting) > 0 })
}

func ofOnline(w *model.Instance, op *v1.Operation) string {
	g, h := w.Config.GetName(), w.Home()
	if why := cmp.Or(ofManual(w, op), WithoutTicket(w)); why != "" {
		return why
	}
	if h != nil && (op.GetNode() == "" || op.GetNode() == h.Node) {
		if !h.Member {
			return fmt.Sprintf("%s: %s moves by itself when that is proven", w.NotClear(h), g)
		}
		if _, leaving := w.Leaving[h.Node]; leaving {
			return h.Node + " is being stopped, and " + g + " runs there"
		}
		return w.Rival(h)
	}
	if h != nil {
		return fmt.Sprintf("%s is wanted online on %s already: to move it, holdfast group switch %s --to %s",
			g, h.Node, g, op.GetNode())
	}
	for _, sp := range w.Spots {
		if len(sp.Stuck) > 0 {
			return w.StuckSentence(sp)
		}
		if sp.Member && len(sp.Online) > 0 && sp.Want() != model.WantOffline && op.GetNode() != "" &&
			sp.Node != op.GetNode() {
			return fmt.Sprintf("%s online on %s: take that offline first with holdfast group offline %s",
				w.AreNames(sp.Online), sp.Node, g)
		}
		if r := sp.Alone(); sp.Member && r != "" && op.GetNode() != "" && sp.Node != op.GetNode() {
			return fmt.Sprintf("%s is wanted online on %s by itself: take it offline first with holdfast resource "+
				"offline %s --node %s", r, sp.Node, r, sp.Node)
		}
	}
	return cmp.Or(forFrozen(w, op), ofTarget(w, op, ""))
}

func ofSwitch(w *model.Instance, op *v1.Operation) string {
	g, h := w.Config.GetName(), w.Home()
	if why := cmp.Or(ofManual(w, op), w.Permit.Lacks); why != "" {
		return why
	}
	switch {
	case w.Config.GetParallel():
		return fmt.Sprintf("%s runs on all of its nodes at once: it cannot be switched", g)
	case h == nil:
		return fmt.Sprintf("%s is not online: holdfast group online %s", g, g)
	case !h.Member || h.Fence != nil:
		return fmt.Sprintf("%s: %s moves by itself when that is proven", w.NotClear(h), g)
	case op.GetNode() == h.Node:
		return fmt.Sprintf("%s is wanted online on %s already", g, h.Node)
	case op.GetPropagate() && op.GetNode() == "":
		return "name the target with --to"
	case len(h.Stuck) > 0:
		return w.StuckSentence(h)
	}
	if why := ForDependents(w, op); why != "" {
		return why
	}
	return cmp.Or(ofTarget(w, op, h.Node), w.UntoldAnywhere())
}

// ofTarget: no node, or not the one that was asked for, can take the group.
func ofTarget(w *model.Instance, op *v1.Operation, source string) string {
	if f := w.BestFound(); f != nil && source == "" && (op.GetNode() == "" || op.GetNode() == f.Node) {
		if no := placement.Reject(w, f, true); no == nil || no.Room {
			return "" // it runs there in part
		}
	}
	targets := Targets(w, op, source)
	if why := w.AwaitsChildren(targets); why != "" && !op.GetPropagate() {
		return why + bringThem(w)
	}
	if c := placement.Choose(w, targets, true); c.To == nil {
		if op.GetNode() != "" {
			return c.Rejected[0].Text()
		}
		if sp := withSingleResource(w); sp != nil {
			return fmt.Sprintf("%s; to start it elsewhere, first run holdfast resource offline %s --node %s",
				c.Rejected[0].Text(), sp.Alone(), sp.Node)
		}
		if len(c.Rejected) == 0 {
			return fmt.Sprintf("%s has no other node on its system list", w.Config.GetName())
		}
		return fmt.Sprintf("no node can run %s: %s", w.Config.GetName(), c.Sentence())
	}
	return ""
}

// Targets are the nodes to which an operation may bring the group.
func Targets(w *model.Instance, op *v1.Operation, source string) model.Ranking {
	const list = "system list"
	if op.GetNode() != "" {
		return placement.InOrder(w, []string{op.GetNode()}, list)
	}
	if sp := withSingleResource(w); sp != nil {
		return placement.InOrder(w, []string{sp.Node}, list)
	}
	return placement.ByFailOver(w, slices.DeleteFunc(slices.Clone(w.SystemList()), func(n string) bool {
		return n == source
	}), list)
}

// withSingleResource returns the node on which an administrator has brought a part of the group online, or nil. The
// rest can start nowhere else.
func withSingleResource(w *model.Instance) *model.Spot {
	for _, sp := range w.Spots {
		if sp.Member && sp.Alone() != "" {
			return sp
		}
	}
	return nil
}

func ofOffline(w *model.Instance, op *v1.Operation) string {
	g := w.Config.GetName()
	if why := ofManual(w, op); why != "" {
		return why
	}
	if op.GetNode() == "" {
		return ForDependents(w, op)
	}
	sp := w.Spot(op.GetNode())
	if sp == nil {
		return placement.NotListed(w.Group, op.GetNode())
	}
	if h := w.Home(); h != nil && h != sp && !sp.Runs() {
		return fmt.Sprintf("%s is not online on %s: it is wanted online on %s", g, sp.Node, h.Node)
	}
	// The source would go on sending, so its target would be told to stop and to await the guest, in turns.
	if h := w.Home(); h != nil && h.Takes(model.Send) && h.Migration().GetPeer() == sp.Node {
		return fmt.Sprintf("%s is being moved from %s to %s: wait until that has ended, or stop it on both with "+
			"holdfast group offline %[1]s", g, h.Node, sp.Node)
	}
	return ForDependents(w, op)
}

// WithoutTicket says why an operation can't bring the group online at this site; empty: it can, or it may wait.
func WithoutTicket(w *model.Instance) string {
	if w.Permit.Awaited {
		return ""
	}
	return w.Permit.Lacks
}

// WhileBusy names another operation that is in the way; empty: none is. An offline supersedes all others.
func WhileBusy(gr *model.Group, op *v1.Operation, concerned []*model.Instance) string {
	busy := slices.IndexFunc(concerned, func(w *model.Instance) bool { return w.Book.GetOperation() != 0 })
	if busy < 0 || op.GetKind() == model.OpOffline {
		return ""
	}
	id := concerned[busy].Book.GetOperation()
	what, out := "operation on "+gr.Config.GetName(), "take the group offline with holdfast group offline "
	for _, other := range gr.Ops[gr.Config.GetName()] {
		if other.GetId() != id {
			continue
		}
		if what = gr.Describe(other); other.GetKind() == model.OpOffline {
			out = "abandon it with holdfast group flush "
		}
	}
	return fmt.Sprintf("operation %d (%s) is being carried out: wait until it has ended, or %s%s", id, what, out,
		gr.Config.GetName())
}
