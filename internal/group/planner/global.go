package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Global groups start only with their ticket (P12). Package node/sites takes, confirms and releases it.

// refuseWithoutTicket says why an operation can't bring the group online at this site; empty: it can, or it may wait.
func (w *work) refuseWithoutTicket() string {
	if w.permit.Awaited {
		return ""
	}
	return w.permit.Lacks
}

// wantForSite makes an online that another site has caused outlast its operation. No person may be there to repeat one
// that fails, so the planner then looks for a node as after a fault.
func (w *work) wantForSite(op *v1.Operation) {
	if op.GetCause() == "" || w.permit.Gone || w.home() != nil {
		return
	}
	b := w.book
	b.IntentOnline, b.AutoStarted, b.HeldOffline = true, true, false
	b.Tried, b.WaitsForNode, b.Cause = nil, "", op.GetCause()
}

// rejectExpired says that a node can't renew the group's ticket, although others can; empty: it is not so.
func (w *work) rejectExpired(sp *spot) string {
	// Under a pin, the node's report is of an earlier time.
	grant := w.s.GetSites().GetTickets()[w.g.GetName()].GetRecord().GetGrant()
	if w.ticketAside || !state.NeedsDeadline(grant) || !state.ExpiredOn(w.s, w.g.GetName(), sp.node) {
		return ""
	}
	return sp.node + " can't renew the ticket of " + w.g.GetName() + ": it reaches too few sites and arbiters"
}

// yieldToSite stops what runs of the instance while its ticket is gone.
func (w *work) yieldToSite() {
	b := w.book
	if !w.permit.Gone {
		standsBy := b.AutoStarted && !b.IntentOnline && !b.HeldOffline && b.WaitsForNode == ""
		if state.IsGlobal(w.g) && standsBy && !b.LeftInPart && w.bestFound() == nil {
			b.Waiting = w.permit.Lacks // nothing else looks at it again
		}
		return
	}
	b.IntentOnline, b.AutoStarted, b.HeldOffline, b.NoTarget = false, true, false, false
	b.WaitsForNode, b.BoundFor, b.Tried = "", "", nil
	if b.GetParting() != "" {
		return // the groups that require it are stopping
	}
	for _, sp := range w.spots {
		if !sp.member || sp.fence != nil || !sp.isActive() || sp.want() == wantOffline && sp.alone() == "" {
			continue
		}
		why := fmt.Sprintf("%s runs on %s, although this site does not have its ticket", w.g.GetName(), sp.node)
		w.takeOff(sp, why, w.permit.Lacks)
		if w.wholly(sp) { // else it is a leftover, such as a volume that a boot has attached again
			w.violated(sp, why)
		}
	}
	if w.home() == nil {
		b.Active, b.Online, b.Waiting = "", false, w.permit.Lacks
	}
}

// isActive: something of the group runs there, or is ordered to.
func (sp *spot) isActive() bool { return sp.runs() || sp.want() == wantOnline || sp.alone() != "" }

// Global is a global group at this site, apart from its ticket.
type Global struct {
	// Active: something of it runs, or is ordered to.
	Active bool
	// Wanted: it is active, or the planner would start it again after a failure.
	Wanted bool
	// Held says why the planner does nothing with it by itself; empty: it does.
	Held string
	// NotClear says why something of it may run; empty: nothing does, and that is certain.
	NotClear string
	// Failed: it should be online, has faulted here, and no node can take it.
	Failed bool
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
		all[gr.g.GetName()] = gr.global()
	}
	for name, why := range crowdedAfterLoss(s, env, groups) {
		g := all[name]
		g.Crowded = why
		all[name] = g
	}
	return all
}

// globalGroups are in the order of a pass, and planned as if this site had their tickets.
func globalGroups(s *statepb.State, env Env) (groups []*group) {
	for _, gr := range lookAll(s, env).groups {
		if state.IsGlobal(gr.g) {
			gr.permit, gr.ticketAside = state.Permit{}, true
			groups = append(groups, gr)
		}
	}
	return groups
}

func (gr *group) global() Global {
	g := Global{Refusal: gr.frozen(), CannotStop: gr.frozen(), Held: or(gr.frozen(), gr.switchedOff())}
	if node := gr.st.GetMaintenance(); node != "" {
		g.Held = gr.g.GetName() + " is in maintenance on " + node
	}
	for _, w := range gr.instances {
		g.NotClear = or(g.NotClear, w.blocked(nil))
		g.Wanted = g.Wanted || w.book.GetIntentOnline() || w.home() != nil
		g.Failed = g.Failed || w.book.GetIntentOnline() && w.book.GetNoTarget() && len(w.faulted) > 0 && w.hold() == ""
		for _, sp := range w.spots {
			g.Active = g.Active || sp.isActive()
			if sp.fence != nil || len(sp.stuck) > 0 || sp.member && !sp.on.GetProbed() {
				g.CannotStop = or(g.CannotStop, w.notClear(sp))
			}
		}
		if h := w.home(); h != nil && h.member && w.complete(h) {
			g.Nodes = append(g.Nodes, h.node)
		}
	}
	g.Failed = g.Failed && g.NotClear == "" && gr.off == ""
	online := &v1.Operation{Kind: opOnline, Group: gr.g.GetName()}
	offline := &v1.Operation{Kind: opOffline, Group: gr.g.GetName()}
	for _, w := range gr.concerned(online) {
		g.CannotStop = or(g.CannotStop, w.refuse(offline))
		if w.home() == nil {
			g.Refusal = or(g.Refusal, w.refuse(online))
			g.CannotStart = or(g.CannotStart, or(w.blocked(nil), w.unreadyTarget(online)))
			g.ReadyNodes = append(g.ReadyNodes, w.readyNodes()...)
			if to := w.chooseForOnline().to; to != nil {
				g.Target = or(g.Target, to.node)
				g.Displaces = append(g.Displaces, w.displaces(to.node)...)
			}
		}
	}
	g.CannotStart = or(g.Refusal, g.CannotStart)
	g.Displaces = slices.Compact(slices.Sorted(slices.Values(g.Displaces)))
	return g
}

func (w *work) readyNodes() (nodes []string) {
	for _, sp := range w.spots {
		online := &v1.Operation{Kind: opOnline, Group: w.g.GetName(), Node: sp.node}
		if sp.member && w.refuse(online) == "" && w.unreadyTarget(online) == "" {
			nodes = append(nodes, sp.node)
		}
	}
	return nodes
}

// unreadyTarget goes by the last drill of the node that an operation would choose.
func (w *work) unreadyTarget(online *v1.Operation) string {
	to := w.choose(w.targets(online, ""), true).to
	if to == nil {
		return ""
	}
	if why := (state.Standby{Group: w.g, Status: w.st, Node: to.node}).Unready(); why != "" {
		return fmt.Sprintf("%s is not ready: %s", to.node, why)
	}
	return ""
}
