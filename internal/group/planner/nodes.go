package planner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// Operations on nodes, and what is told of their load.

// noteBusy remembers for the nodes that are being stopped or evacuated what they wait for.
func noteBusy(gr *model.Group) {
	for _, stop := range gr.Stops {
		w := gr.At(stop.Op.GetNode())
		if stop.Ended || w == nil {
			continue
		}
		sp := w.Spot(stop.Op.GetNode())
		if w.LeftRunning(sp) {
			stop.Left = append(stop.Left, gr.Config.GetName())
		}
		if stop.Op.GetDetach() || w.LeftRunning(sp) || stop.Op.GetForce() && w.MustWait(sp) != "" && !sp.Runs() {
			continue
		}
		if why := w.NotClear(sp); why != "" {
			if len(stop.Busy) == 0 {
				stop.Why = why
			}
			stop.Busy = append(stop.Busy, gr.Config.GetName())
		}
	}
	for node, e := range gr.Evacuations { // in any order: one has nothing to do with another
		for _, w := range gr.Instances {
			follow(e, w)
		}
		w := gr.At(node)
		if w == nil {
			continue
		}
		sp := w.Spot(node)
		switch {
		case gr.Frozen() != "" && sp.On.GetWant() == model.WantOnline:
			e.Staying = append(e.Staying, gr.Frozen())
		case w.Held != "" && sp.Want() == model.WantOnline:
			e.Staying = append(e.Staying, w.Held)
		case sp.Member && sp.Alone() != "":
			e.Staying = append(e.Staying, fmt.Sprintf("%s stays: it was brought online by itself", sp.Alone()))
		case sp.Want() == model.WantOffline && w.NotClear(sp) != "", w.Departing(sp),
			sp.Want() == model.WantOnline && (w.Op != nil || w.Book.GetParting() != "" || !sp.Confirmed()),
			w.Book.GetMigratesTo() != "" && sp.Want() == model.WantOnline, migration.KeepsCopy(w, sp),
			sp.Member && sp.Takes(model.Await) && gr.Frozen() == "" && w.Held == "": // it is about to come
			e.Moving = append(e.Moving, gr.Config.GetName())
		// as while a failed migration is cleaned up
		case sp.Want() == model.WantOnline && !gr.Config.GetParallel() && !w.Judged:
			e.Moving = append(e.Moving, gr.Config.GetName())
		}
	}
}

// joinEvacuation: an instance that goes offline with a group that it requires is a part of that group's evacuation.
func joinEvacuation(w *model.Instance) {
	for _, d := range w.Children {
		for _, child := range d.Child.Instances {
			w.Book.Evacuation = max(w.Book.Evacuation, child.Book.GetEvacuation())
		}
	}
}

// follow an instance that the evacuation has taken offline, until it is online again or nothing more is being tried.
func follow(e *model.Evacuation, w *model.Instance) {
	h := w.Home()
	if w.Book.GetEvacuation() != e.Op.GetId() || w.Book.GetHeldOffline() || h != nil && w.Complete(h) {
		return
	}
	if held := cmp.Or(w.Frozen(), w.Held); held != "" || !underWay(w) {
		e.Down = append(e.Down,
			fmt.Sprintf("%s is not online again: %s", w.Config.GetName(), cmp.Or(held, whyOffline(w.Config, w.Book))))
		return
	}
	e.Moving = append(e.Moving, w.Config.GetName())
}

// underWay: a trigger or agents are at work for the instance, or others make room for it.
func underWay(w *model.Instance) bool {
	if w.Polling && w.Stranded == nil && w.Home() == nil {
		return true // its ballot is open
	}
	if h := w.Home(); w.Gated || w.Claims != "" || w.Book.GetMigratesTo() != "" ||
		h != nil && (w.Book.GetWaiting() == "" || w.Book.GetParting() != "") {
		return true
	}
	return slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool {
		ends := sp.Want() == model.WantOffline || sp.Takes(model.Sent)
		return sp.Member && ends && len(sp.Stuck) == 0 && (!sp.Confirmed() || len(sp.Moving) > 0)
	})
}

func endNodeStops(p *model.Pass) {
	for _, stop := range p.Stops {
		if stop.Ended {
			continue
		}
		node := stop.Op.GetNode()
		switch {
		case stop.Op.GetDetach():
			p.EndOperation(stop.Op, model.Running, fmt.Sprintf("what runs on %s goes on: it leaves the cluster", node))
		case len(stop.Busy) == 0 && state.AwaitsCopy(p.State, node) != "":
			p.EndOperation(stop.Op, model.Running,
				"waiting: "+state.AwaitsCopy(p.State, node)+"; see holdfast task list")
		case len(stop.Busy) == 0 && len(stop.Left) > 0:
			slices.Sort(stop.Left)
			p.EndOperation(stop.Op, model.Running,
				fmt.Sprintf("%s stays running on %s, and nothing else runs there: it "+
					"leaves the cluster", model.List(stop.Left), node))
		case len(stop.Busy) == 0:
			p.EndOperation(stop.Op, model.Running, fmt.Sprintf("nothing runs on %s any more: it leaves the cluster",
				node))
		default:
			slices.Sort(stop.Busy)
			p.EndOperation(stop.Op, model.Running, fmt.Sprintf("waiting for %s: %s", model.List(stop.Busy), stop.Why))
		}
	}
	for _, node := range state.SortedKeys(p.Evacuations) {
		e := p.Evacuations[node]
		slices.Sort(e.Moving)
		slices.Sort(e.Staying)
		switch {
		case len(e.Moving) > 0:
			p.EndOperation(e.Op, model.Running, fmt.Sprintf("moving %s away from %s",
				model.List(slices.Compact(e.Moving)), node))
		case len(e.Down) > 0:
			p.EndOperation(e.Op, model.Failed, atMost(append(e.Down, e.Staying...)))
		case len(e.Staying) > 0:
			p.EndOperation(e.Op, model.Failed, fmt.Sprintf("not all groups have left %s: %s", node, atMost(e.Staying)))
		default:
			p.EndOperation(e.Op, model.Done, "all groups that can move have left "+node)
		}
	}
}

// warnOfLoad tells of nodes of which more than the warning level of some capacity
// has been in use for a while.
func warnOfLoad(p *model.Pass) {
	for _, m := range p.State.GetView().GetMembers() {
		node := m.GetNode()
		n, st, a := p.State.GetNodes()[node], p.State.GetNodeStatus()[node], p.Ledger.Of(node)
		if a == nil {
			continue
		}
		a.DropClaims() // of no more than this pass
		change := &statepb.LoadChange{Node: node, SinceMs: st.GetLoadedSinceMs(), Warned: st.GetLoadWarned()}
		level := int64(model.Value(n.LoadWarningLevel, p.Unset.Node.LoadWarningLevel))
		high := a.Above(level)
		switch {
		case high == "":
			change.SinceMs, change.Warned = 0, false
		case change.SinceMs == 0:
			change.SinceMs = max(p.NowMs, 1)
		}
		if high != "" && !change.Warned &&
			p.Due(change.SinceMs+model.SpanMs(n.GetLoadTimeThreshold(), p.Unset.Node.GetLoadTimeThreshold())) {
			change.Warned = true
			p.Plan.Events = append(p.Plan.Events, &v1.Event{TimeMs: p.Env.NowMs, Severity: v1.Severity_SEVERITY_WARNING,
				Code: "node.load", Node: node,
				Message: fmt.Sprintf("%s has been above its warning level of %d %% for a while: %s",
					node, level, high)})
			if slices.Contains(p.State.GetCluster().GetTriggersEnabled(), model.LoadWarning) {
				p.Plan.Triggers = append(p.Plan.Triggers, &statepb.TriggerRun{Trigger: model.LoadWarning, Node: node,
					Facts:   map[string]string{state.FactAvailable: a.Left()},
					Program: state.TriggerProgram(p.State, nil, model.LoadWarning),
					Timeout: durationpb.New(orders.TellTimeout), ClockMs: p.NowMs})
			}
		}
		if change.GetSinceMs() != st.GetLoadedSinceMs() || change.GetWarned() != st.GetLoadWarned() {
			p.Plan.Loads = append(p.Plan.Loads, change)
		}
	}
}
