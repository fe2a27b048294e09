package orders

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// Write puts what was decided of the instance into the plan.
func Write(w *model.Instance) {
	nodes := make([]string, 0, len(w.Spots))
	for _, sp := range w.Spots {
		nodes = append(nodes, sp.Node)
		if sp.Order != nil {
			w.Plan.Orders = append(w.Plan.Orders, sp.Order)
		}
		if sp.Place != nil {
			w.Plan.Places = append(w.Plan.Places, sp.Place)
		}
	}
	if w.NewRun == 0 && proto.Equal(w.Book, state.Book(w.GroupStatus, w.Key)) &&
		slices.Equal(w.Faulted, w.WereFaulted()) {
		return
	}
	w.Plan.GroupChanges = append(w.Plan.GroupChanges, &statepb.GroupChange{
		Group: w.Config.GetName(), Instance: w.Key, Book: w.Book, Faulted: w.Faulted, Nodes: nodes,
		NewTrigger: w.NewRun,
	})
}

// Tidy takes notebooks of instances out that have no nodes any more.
func Tidy(gr *model.Group) {
	for _, key := range state.SortedKeys(gr.GroupStatus.GetInstances()) {
		if !slices.ContainsFunc(gr.Instances, func(w *model.Instance) bool { return w.Key == key }) {
			gr.Plan.GroupChanges = append(gr.Plan.GroupChanges,
				&statepb.GroupChange{Group: gr.Config.GetName(), Instance: key})
		}
	}
}

// HasMember: one of the nodes of the instance is a member.
func HasMember(w *model.Instance) bool {
	return slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool { return sp.Member })
}

// Order replaces what is wanted of the group on a node. A later order of the
// same pass replaces an earlier one.
func Order(w *model.Instance, sp *model.Spot, want v1.Want, wants map[string]v1.Want, held []string) {
	sp.Order = &statepb.Order{Group: w.Config.GetName(), Node: sp.Node, Want: want, ResourceWants: wants,
		HeldResources: held}
}

// Decided writes down a decision; reasons are full sentences, the deciding one first.
func Decided(gr *model.Group, action, node string, rejections []*v1.Rejection, reasons ...string) {
	gr.Plan.Decisions = append(gr.Plan.Decisions, &v1.Decision{
		TimeMs:     gr.Env.NowMs,
		Epoch:      gr.State.GetView().GetEpoch(),
		Group:      gr.Config.GetName(),
		Action:     action,
		Node:       node,
		Reasons:    slices.DeleteFunc(reasons, func(r string) bool { return r == "" }),
		Rejections: rejections,
	})
	gr.Decision = uint64(len(gr.Plan.Decisions))
}

// End ends the instance's part of the operation. The operation itself ends
// with the last of its parts ([planner.endOperations]).
func End(w *model.Instance, st v1.OperationState, message string) {
	w.Op, w.Book.Outcome, w.Book.OutcomeFailed, w.Book.WaitsSinceMs = nil, message, st == model.Failed, 0
	w.BringsChildren = false
}

// Progress says what the operation waits for.
func Progress(w *model.Instance, message string) { w.Awaits = message }

// Bring orders the instance online on a node. The caller has seen to P2.
func Bring(w *model.Instance, sp *model.Spot, rejections []*v1.Rejection, reasons ...string) {
	wants, held := w.Exceptions(sp, w.NotStarted(sp))
	Order(w, sp, model.WantOnline, wants, held)
	w.Ledger.Enter(sp.Node, model.Holder{W: w, Sp: sp})
	Decided(w.Group, "online "+w.Config.GetName()+" on "+sp.Node, sp.Node, rejections, reasons...)
	b := w.Book
	b.IntentOnline, b.AutoStarted, b.HeldOffline = true, true, false
	b.Active, b.Online, b.Waiting, b.WaitsForNode, b.NoTarget = sp.Node, false, w.Hindrance(sp), "", false
	delete(b.Vetoes, sp.Node)
	b.Parting, b.PartingMs, b.LeftInPart = "", 0, false
	b.BoundFor, b.GivesWayTo, b.WaitsSinceMs, b.PlacedMs = "", "", 0, w.NowMs
	w.ForgetPushes()
}

// TakeOff orders the instance offline on a node, whatever for; preoffline, where it
// is due, has been run ([MayGoOff]). Groups that require it there leave first. What happens then is in the notebook.
func TakeOff(w *model.Instance, sp *model.Spot, reasons ...string) {
	if part(w, sp, reasons) {
		return
	}
	GoOff(w, sp, reasons...)
	if sp.Node == w.Book.Active {
		w.Book.Active, w.Book.Online = "", false
	}
}

// GoOff is the only place where an instance is ordered offline.
func GoOff(w *model.Instance, sp *model.Spot, reasons ...string) {
	if (sp.Runs() || w.Book.GetOnline() && w.Book.GetActive() == sp.Node) && w.Enables(model.PostOffline) {
		w.Book.GoingOff = model.AppendNew(w.Book.GoingOff, sp.Node)
	}
	if to := w.Awaited(); to != nil && sp.Takes(model.Send) {
		Land(w, to, reasons[0])
	}
	wasHome := sp == w.Home()
	Order(w, sp, model.WantOffline, nil, nil)
	w.Ledger.Changed(sp.Node)
	Decided(w.Group, "offline "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil, reasons...)
	if !wasHome {
		return
	}
	for _, other := range w.Spots { // at once: these orders are part of what the instance waits for (P4)
		if other.Member && other.Takes(model.Seek) {
			EndSearch(w, other)
		}
	}
}

// EndSearch gives an ordinary order to a node that has looked for a guest.
func EndSearch(w *model.Instance, sp *model.Spot) {
	Order(w, sp, model.WantNothing, nil, nil)
	Decided(w.Group, "watch "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil, "the search for it has ended")
}

// Land ends a move on the node that awaits it.
func Land(w *model.Instance, to *model.Spot, why string) {
	w.Stayed = why
	Dismiss(w, to, why)
}

// Dismiss a node that awaits the instance. Agents look there, and clean what is not online.
func Dismiss(w *model.Instance, to *model.Spot, why string) {
	Order(w, to, model.WantOffline, nil, nil)
	w.Ledger.Changed(to.Node)
	Decided(w.Group, "await "+w.Config.GetName()+" on "+to.Node+" no longer", to.Node, nil, why)
}
