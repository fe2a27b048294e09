package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// Global groups start only with their ticket (P12). Package node/sites takes, confirms and releases it.

// wantForSite makes an online that another site has caused outlast its operation. No person may be there to repeat one
// that fails, so the planner then looks for a node as after a fault.
func wantForSite(w *model.Instance, op *v1.Operation) {
	if op.GetCause() == "" || w.Permit.Gone || w.Home() != nil {
		return
	}
	b := w.Book
	b.IntentOnline, b.AutoStarted, b.HeldOffline = true, true, false
	b.Tried, b.WaitsForNode, b.Cause = nil, "", op.GetCause()
}

// yieldToSite stops what runs of the instance while its ticket is gone.
func yieldToSite(w *model.Instance) {
	b := w.Book
	if !w.Permit.Gone {
		standsBy := b.AutoStarted && !b.IntentOnline && !b.HeldOffline && b.WaitsForNode == ""
		if state.IsGlobal(w.Config) && standsBy && !b.LeftInPart && w.BestFound() == nil {
			b.Waiting = w.Permit.Lacks // nothing else looks at it again
		}
		return
	}
	b.IntentOnline, b.AutoStarted, b.HeldOffline, b.NoTarget = false, true, false, false
	b.WaitsForNode, b.BoundFor, b.Tried = "", "", nil
	if b.GetParting() != "" {
		return // the groups that require it are stopping
	}
	for _, sp := range w.Spots {
		if !sp.Member || sp.Fence != nil || !sp.IsActive() || sp.Want() == model.WantOffline && sp.Alone() == "" {
			continue
		}
		why := fmt.Sprintf("%s runs on %s, although this site does not have its ticket", w.Config.GetName(), sp.Node)
		orders.TakeOff(w, sp, why, w.Permit.Lacks)
		if wholly(w, sp) { // else it is a leftover, such as a volume that a boot has attached again
			orders.Violated(w, sp, why)
		}
	}
	if w.Home() == nil {
		b.Active, b.Online, b.Waiting = "", false, w.Permit.Lacks
	}
}

// Global is a global group at this site, apart from its ticket.
type Global struct {
	// Active: something of it runs, or is ordered to.
	Active bool
	// Expired: it is active, but only on nodes whose guard reports that its deadline has passed.
	Expired bool
	// Wanted: it is active, or the planner would start it again after a failure.
	Wanted bool
	// Held says why the planner does nothing with it by itself; empty: it does.
	Held string
	// NotClear says why something of it may run; empty: nothing does, and that is certain.
	NotClear string
	// Homeless: it should be online, nothing of it runs, and no node can take it. Failed: it has also faulted here.
	Homeless, Failed bool
	// Nodes on which it is online.
	Nodes []string
	// ReadyNodes would start it if an online named them.
	ReadyNodes []string
	// Target is the node that an online would choose, ready or not; empty: none.
	Target string
	// Refusal is the answer that an online would get. CannotStart also has what would keep it waiting, or make it fail.
	Refusal, CannotStart string
	// CannotStop says why an offline would be refused, or would not make all nodes clear of it.
	CannotStop string
	// Crowded says why it would not stay online if the site that has it were lost, and its other groups came too.
	Crowded string
	// Displaces are the groups that would give way to it on Target, and those that require them.
	Displaces []string
}

// Globals describes all global groups, by name.
func Globals(s *statepb.State, env Env) map[string]Global {
	all, groups := map[string]Global{}, globalGroups(s, env)
	for _, gr := range groups {
		all[gr.Config.GetName()] = global(gr)
	}
	for name, why := range crowdedAfterLoss(s, env, groups) {
		g := all[name]
		g.Crowded = why
		all[name] = g
	}
	return all
}

// globalGroups are in the order of a pass, and planned as if this site had their tickets.
func globalGroups(s *statepb.State, env Env) (groups []*model.Group) {
	for _, gr := range model.LookAll(s, env).Groups {
		if state.IsGlobal(gr.Config) {
			gr.Permit, gr.TicketAside = state.Permit{}, true
			gr.Rehearsing = true // no command of sites has --propagate
			groups = append(groups, gr)
		}
	}
	return groups
}

func global(gr *model.Group) Global {
	frozen := ""
	if gr.Frozen() != "" { // other sites show this, too
		frozen = fmt.Sprintf("%s is frozen at site %s: run holdfast group unfreeze %[1]s there", gr.Config.GetName(),
			gr.State.GetCluster().GetName())
	}
	g := Global{Refusal: frozen, CannotStop: frozen, Held: cmp.Or(frozen, gr.SwitchedOff())}
	if node := gr.GroupStatus.GetMaintenance(); node != "" {
		g.Held = gr.Config.GetName() + " is in maintenance on " + node
	}
	isDue := false
	for _, w := range gr.Instances {
		g.NotClear = cmp.Or(g.NotClear, w.Blocked(nil))
		g.Wanted = g.Wanted || w.Book.GetIntentOnline() || w.Home() != nil
		if w.Book.GetIntentOnline() && hold(w) == "" && gr.Off == "" {
			isDue = true
			g.Failed = g.Failed || w.Book.GetNoTarget() && len(w.Faulted) > 0
		}
		for _, sp := range w.Spots {
			g.Active = g.Active || sp.IsActive()
			if sp.Fence != nil || len(sp.Stuck) > 0 || sp.Member && !sp.On.GetProbed() {
				g.CannotStop = cmp.Or(g.CannotStop, w.NotClear(sp))
			}
		}
		if h := w.Home(); h != nil && h.Member && w.Complete(h) {
			g.Nodes = append(g.Nodes, h.Node)
		}
	}
	g.Failed = g.Failed && g.NotClear == ""
	g.Expired = g.Active && !isActiveInTime(gr)
	online := &v1.Operation{Kind: model.OpOnline, Group: gr.Config.GetName()}
	offline := &v1.Operation{Kind: model.OpOffline, Group: gr.Config.GetName()}
	for _, w := range concerned(gr, online) {
		g.CannotStop = cmp.Or(g.CannotStop, refusal.Of(w, offline))
		if w.Home() == nil {
			g.Refusal = cmp.Or(g.Refusal, refusal.Of(w, online))
			g.CannotStart = cmp.Or(g.CannotStart, cmp.Or(w.Blocked(nil), unreadyTarget(w, online)))
			g.ReadyNodes = append(g.ReadyNodes, readyNodes(w)...)
			if to := chooseForOnline(w).To; to != nil {
				g.Target = cmp.Or(g.Target, to.Node)
				g.Displaces = append(g.Displaces, displaces(w, to.Node)...)
			}
		}
	}
	g.CannotStart = cmp.Or(g.Refusal, g.CannotStart)
	g.Homeless = g.Failed || isDue && !g.Active && g.NotClear == "" && g.Refusal != ""
	g.Displaces = slices.Compact(slices.Sorted(slices.Values(g.Displaces)))
	return g
}

// isActiveInTime says whether the group is active on a node that has not reported the end of its deadline.
func isActiveInTime(gr *model.Group) bool {
	for _, w := range gr.Instances {
		for _, sp := range w.Spots {
			if sp.IsActive() && !state.ExpiredOn(w.State, gr.Config.GetName(), sp.Node) {
				return true
			}
		}
	}
	return false
}

func readyNodes(w *model.Instance) (nodes []string) {
	for _, sp := range w.Spots {
		online := &v1.Operation{Kind: model.OpOnline, Group: w.Config.GetName(), Node: sp.Node}
		if sp.Member && refusal.Of(w, online) == "" && unreadyTarget(w, online) == "" {
			nodes = append(nodes, sp.Node)
		}
	}
	return nodes
}

// unreadyTarget goes by the last drill of the node that an operation would choose.
func unreadyTarget(w *model.Instance, online *v1.Operation) string {
	to := placement.Choose(w, refusal.Targets(w, online, ""), true).To
	if to == nil {
		return ""
	}
	if why := (state.Standby{Group: w.Config, Status: w.GroupStatus, Node: to.Node}).Unready(); why != "" {
		return fmt.Sprintf("%s is not ready: %s", to.Node, why)
	}
	return ""
}
