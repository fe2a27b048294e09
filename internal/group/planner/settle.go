package planner

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// maxRounds bounds how often a copy of the state is planned until nothing
// changes any more: a group has a few steps per node, and all groups move at once.
const maxRounds = 1000

// settle plans a state of one's own until nothing changes, with agents that
// succeed at everything, and returns the decisions made on the way. Fenced
// nodes are taken as proven to have stopped; groups that require power are so if the
// node can be switched off.
func settle(s *statepb.State, env Env) []*v1.Decision {
	var made []*v1.Decision
	for node, st := range s.GetNodeStatus() {
		if st.GetFence() != nil {
			forgetNode(s, node)
		}
	}
	all := true
	for range maxRounds {
		changed := succeed(s, all)
		changed = bidAsExpected(s, env) || changed
		all = false
		passTriggers(s)
		p, _ := Plan(s, env)
		if p == nil && !changed {
			break
		}
		if p != nil {
			made = append(made, p.GetDecisions()...)
			state.Apply(s, &statepb.Command{Format: 1, Change: &statepb.Command_Plan{Plan: p}})
			// Else nothing has changed for agents that have no new orders.
			all = len(p.GetClears())+len(p.GetFlags())+len(p.GetNodesUnfrozen()) > 0
		}
	}
	return made
}

// passTriggers has the programs that the planner waits for end with status 0.
func passTriggers(s *statepb.State) {
	for _, run := range s.GetTriggers() {
		run.Ended = true
	}
}

// forgetNode takes what is known to run on a node out of the state, but for what
// nobody can prove to have stopped.
func forgetNode(s *statepb.State, node string) {
	st := s.NodeStatus[node]
	if st.Fence != nil && st.Fence.Proven == statepb.Proof_PROOF_UNSPECIFIED {
		st.Fence.Proven = statepb.Proof_PROOF_TIME
	}
	var stay []string
	if len(s.GetNodes()[node].GetFenceLevels()) == 0 {
		stay = state.Unproven(s, node)
	}
	if len(stay) == 0 {
		st.Fence = nil
	}
	for name, gs := range s.GetGroupStatus() {
		if !slices.Contains(stay, name) {
			delete(gs.Nodes, node)
		}
	}
	s.PlanRevision++
}

// succeed lets the agents of all members do what is wanted of them, or only what was ordered
// lately, and says whether that changed anything.
func succeed(s *statepb.State, all bool) bool {
	changed := false
	members := map[string]bool{}
	for _, m := range s.GetView().GetMembers() {
		members[m.GetNode()] = true
	}
	for name, gs := range s.GetGroupStatus() { // in any order: one has nothing to do with another
		for node, on := range gs.GetNodes() {
			if (all || on.GetReportedIntent() != on.GetIntent()) && members[node] {
				changed = succeedAt(s, node, s.GetGroups()[name], on) || changed
			}
		}
	}
	if changed {
		s.PlanRevision++
	}
	return changed
}

func succeedAt(s *statepb.State, node string, g *v1.Group, on *statepb.GroupOnNode) (changed bool) {
	news := on.GetReportedIntent() != on.GetIntent()
	if on.GetAtRest() && on.GetMigration() == nil && on.GetWant() != model.WantOnline &&
		len(on.GetResourceWants()) == 0 {
		on.ReportedIntent = on.GetIntent()
		return news
	}
	on.AtRest = false
	changed = news || !on.GetProbed()
	on.ReportedIntent, on.Probed = on.GetIntent(), true
	if on.Resources == nil {
		on.Resources = map[string]*v1.ResourceStatus{}
	}
	for stopping, again := true, true; again; stopping = false { // a resource may stand before what it requires
		again = stopping
		for _, r := range g.GetResources() {
			st := on.Resources[r.GetName()]
			if st == nil {
				st = &v1.ResourceStatus{}
				on.Resources[r.GetName()], changed = st, true
			}
			asIs := st.GetUnableToOffline() || st.GetAdminWait() != v1.AdminWait_ADMIN_WAIT_UNSPECIFIED ||
				st.GetIntentional() && !news
			if !state.Enabled(r) || asIs || stopping && wantOf(on, r) == model.WantOnline {
				continue
			}
			now, busy := outcome(s, node, g, on, r)
			intentional := st.GetIntentional() && now == v1.ResourceState_RESOURCE_STATE_OFFLINE
			transit := transitOf(s, on, r)
			if now != st.GetState() || busy != st.GetActivity() || transit != st.GetTransit() ||
				intentional != st.GetIntentional() {
				st = own(on, r.GetName())
				st.State, st.Activity, st.Intentional, st.Transit = now, busy, intentional, transit
				again, changed = true, true
			}
		}
	}
	return changed
}

// transitOf is what a node has of a resource after its step of a migration.
func transitOf(s *statepb.State, on *statepb.GroupOnNode, r *v1.Resource) v1.Transit {
	if m := on.GetMigration(); m.GetHandOver() && m.GetStep() != model.Receive && model.CanMigrate(s, r) {
		return v1.Transit_TRANSIT_HELD
	}
	return 0
}

// wantOf a resource, by itself or with its group.
func wantOf(on *statepb.GroupOnNode, r *v1.Resource) v1.Want {
	if want, single := on.GetResourceWants()[r.GetName()]; single {
		return want
	}
	return on.GetWant()
}

// outcome is the state of a resource after its agent has done what is wanted,
// and what it waits for.
func outcome(
	s *statepb.State, node string, g *v1.Group, on *statepb.GroupOnNode, r *v1.Resource,
) (v1.ResourceState, v1.ResourceActivity) {
	const none = v1.ResourceActivity_RESOURCE_ACTIVITY_NONE
	st := on.GetResources()[r.GetName()].GetState()
	known := st == v1.ResourceState_RESOURCE_STATE_ONLINE || st == v1.ResourceState_RESOURCE_STATE_OFFLINE
	frozen := g.GetFrozen() || s.GetGroupStatus()[g.GetName()].GetFreeze() != nil
	if on.GetWant() == model.WantOffline && state.ShutsDown(s, node) {
		frozen = false
	}
	switch restarts := restartable(on.GetResources()[r.GetName()]); {
	case restarts && frozen:
		return st, v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
	case restarts:
		st = v1.ResourceState_RESOURCE_STATE_OFFLINE
	case st == v1.ResourceState_RESOURCE_STATE_FAULTED:
		return st, none
	}
	ops := s.GetTypes()[r.GetType()].GetOperations()
	if ops == v1.Operations_OPERATIONS_NONE {
		if !known {
			st = v1.ResourceState_RESOURCE_STATE_ONLINE
		}
		return st, none
	}
	want := wantOf(on, r)
	if model.CanMigrate(s, r) && on.GetMigration().GetStep() == model.Send {
		return v1.ResourceState_RESOURCE_STATE_OFFLINE, none
	}
	if model.CanMigrate(s, r) && on.GetMigration().GetStep() == model.Await {
		return v1.ResourceState_RESOURCE_STATE_OFFLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
	}
	switch {
	case frozen, r.GetMonitorOnly():
	case want == model.WantOnline && (st == v1.ResourceState_RESOURCE_STATE_ONLINE || served(g, on, r)):
		return v1.ResourceState_RESOURCE_STATE_ONLINE, none
	case want == model.WantOnline:
		return v1.ResourceState_RESOURCE_STATE_OFFLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
	case want == model.WantOffline && ops != v1.Operations_OPERATIONS_ON_ONLY:
		return v1.ResourceState_RESOURCE_STATE_OFFLINE, none
	}
	if !known {
		st = v1.ResourceState_RESOURCE_STATE_OFFLINE
	}
	return st, none
}

// restartable: it died while its group was frozen, and its agent restarts it in place once that is over.
func restartable(st *v1.ResourceStatus) bool {
	return st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED &&
		st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
}

// served: what a resource requires there is online, or not managed.
func served(g *v1.Group, on *statepb.GroupOnNode, r *v1.Resource) bool {
	ready := func(name string) bool {
		if on.GetResources()[name].GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
			return true
		}
		return slices.ContainsFunc(g.GetResources(), func(c *v1.Resource) bool {
			return c.GetName() == name && (!state.Enabled(c) || c.GetMonitorOnly())
		})
	}
	for _, c := range r.GetRequires() {
		if !ready(c) {
			return false
		}
	}
	for _, some := range r.GetRequiresAtLeast() {
		n := uint32(0)
		for _, c := range some.GetOf() {
			if ready(c) {
				n++
			}
		}
		if n < some.GetCount() {
			return false
		}
	}
	return true
}
