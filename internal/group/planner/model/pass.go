package model

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/room"
)

// LookAll gathers what is known of all groups, to be read only.
func LookAll(s *statepb.State, env Env) *Pass {
	p := NewPass(s, env)
	p.SortOperations()
	p.FindLeaving()
	p.OpenLedger()
	return p
}

// Env is what Plan needs to know beyond the replicated state.
type Env struct {
	// Seeded: enough nodes have been seen together since the cluster started, so groups may start by themselves.
	Seeded bool
	// ClockMs is the reading of the cluster's clock (State.clock_ms has the last one that was committed). All
	// waiting of the planner is counted by it. A reading before the committed one counts as that.
	ClockMs int64
	// NowMs is the time of day in Unix milliseconds. It is stamped into decisions and events and decides nothing.
	NowMs int64
}

func NewPass(s *statepb.State, env Env) *Pass {
	p := &Pass{
		State:       s,
		Env:         env,
		NowMs:       max(env.ClockMs, s.GetClockMs()),
		Members:     map[string]bool{},
		fences:      map[string]*statepb.Fence{},
		Leaving:     map[string]Leave{},
		Evacuations: map[string]*Evacuation{},
		Ops:         map[string][]*v1.Operation{},
		Unset:       readUnset(),
		Plan:        &statepb.Plan{BasePlanRevision: s.GetPlanRevision()},
	}
	for _, m := range s.GetView().GetMembers() {
		p.Members[m.GetNode()] = true
	}
	for n, st := range s.GetNodeStatus() {
		if st.GetFence() != nil {
			p.fences[n] = st.GetFence()
		}
	}
	for _, name := range state.SortedKeys(s.GetGroups()) {
		p.Groups = append(p.Groups, p.newGroup(s.GetGroups()[name]))
	}
	p.link()
	p.inOrder()
	return p
}

// Pass is one call of Plan.
type Pass struct {
	State *statepb.State
	Env   Env
	// Reading of the cluster's clock, and the next one at which something is due; 0: nothing is.
	NowMs, WakeMs int64
	Members       map[string]bool
	// NodeStatus.fence of the nodes that have one.
	fences map[string]*statepb.Fence
	// Members that are being stopped.
	Leaving map[string]Leave
	// All groups, in the order of the pass ([Pass.inOrder]).
	Groups []*Group
	Ledger room.Ledger
	Unset  *unset
	// Running operations by group, oldest first.
	Ops   map[string][]*v1.Operation
	Stops []*NodeStop
	// Running NODE_EVACUATE by node.
	Evacuations map[string]*Evacuation
	// Migrations under way, counted when a group first asks for its turn.
	Traffic *Traffic
	Plan    *statepb.Plan
}

// Due says whether the cluster's clock has reached a reading; if it has not,
// the planner is called again when it does.
func (p *Pass) Due(ms int64) bool {
	if p.NowMs >= ms {
		return true
	}
	if p.WakeMs == 0 || ms < p.WakeMs {
		p.WakeMs = ms
	}
	return false
}

// inOrder is the one order in which groups are decided about in all phases: what
// comes first is given a place first. Those of higher drag priority, counting what
// depends on them or gives way to them; then children before their parents; then by name.
func (p *Pass) inOrder() {
	slices.SortStableFunc(p.Groups, func(a, b *Group) int {
		return cmp.Or(cmp.Compare(b.turn, a.turn), cmp.Compare(a.Depth, b.Depth))
	})
}

// Leave is how a member leaves, or is left by its groups.
type Leave struct {
	// Its groups move away first; else they stay offline.
	Evacuate bool
	// The node stays a member: it is only evacuated.
	Stays bool
	// What runs there goes on without the cluster.
	Detach bool
}

func (p *Pass) SortOperations() {
	for _, op := range p.State.GetOperations() {
		switch {
		case op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING:
		case op.GetKind() == v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION:
			// Carried out by its node.
		case op.GetKind() == v1.OperationKind_OPERATION_KIND_SITE_SWITCH:
			// Carried out by package node/sites.
		case op.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_STOP:
			p.Stops = append(p.Stops, &NodeStop{Op: op})
		case op.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_EVACUATE:
			p.Evacuations[op.GetNode()] = &Evacuation{Op: op}
		case p.State.GetGroups()[op.GetGroup()] == nil:
			p.EndOperation(op, Failed, "group "+op.GetGroup()+" has been removed")
		default:
			p.Ops[op.GetGroup()] = append(p.Ops[op.GetGroup()], op)
		}
	}
}
