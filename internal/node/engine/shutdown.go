package engine

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The machine shuts down: guard wants this node to leave the cluster, and kills what is left when its time is over.

const (
	nodeStop     = v1.OperationKind_OPERATION_KIND_NODE_STOP
	nodeEvacuate = v1.OperationKind_OPERATION_KIND_NODE_EVACUATE

	// progressEvery is how often guard hears that the leave goes on.
	progressEvery = time.Second
)

type shutdownInfo struct {
	// Operations with higher numbers have begun since guard was told to end.
	after        uint64
	nextProgress time.Duration
	// released are the resources whose wait for an administrator it has ended.
	released []string
}

func lastOperation(s *statepb.State) (id uint64) {
	for _, op := range s.GetOperations() {
		id = max(id, op.GetId())
	}
	return id
}

// shutdownOperation is the state of this shutdown's newest operation of a kind; 0: there is none.
func (e *Engine) shutdownOperation(kind v1.OperationKind) v1.OperationState {
	for _, op := range slices.Backward(e.s.GetOperations()) {
		if op.GetId() > e.guard.shutdown.after && op.GetKind() == kind && op.GetNode() == e.node {
			return op.GetState()
		}
	}
	return 0
}

// leaveAsWanted stops the node, whatever holds its groups. The planner of an older release refuses that for a frozen
// group. The other groups then move away all the same, so that guard need not kill them too.
func (e *Engine) leaveAsWanted() {
	g := &e.guard
	if !g.leaveWanted || e.self() == nil || e.leaving() || e.now < g.leaveAgain {
		return
	}
	g.leaveAgain = e.now + retryProposal
	away := e.s.GetNodes()[e.node].EvacuateOnShutdown
	op := &v1.Operation{Kind: nodeStop, Node: e.node, Evacuate: away == nil || *away, Force: true}
	refused := e.shutdownOperation(nodeStop) == v1.OperationState_OPERATION_STATE_FAILED
	switch evacuation := e.shutdownOperation(nodeEvacuate); {
	case evacuation == v1.OperationState_OPERATION_STATE_RUNNING:
		return
	case refused && op.Evacuate && evacuation == 0:
		op = &v1.Operation{Kind: nodeEvacuate, Node: e.node}
	}
	e.submitOnce("leave", &statepb.Command{Change: &statepb.Command_Operate{Operate: &statepb.Operate{Operation: op}}})
}

// stopsForShutdown reports whether a group has to go offline here because the machine shuts down.
func (e *Engine) stopsForShutdown(gs *statepb.GroupStatus) bool {
	return gs.GetNodes()[e.node].GetWant() == v1.Want_WANT_OFFLINE && state.ShutsDown(e.s, e.node)
}

// endAdminWaits lets such groups stop: no administrator will come in time. Only what was seen to be offline counts as
// faulted. All else may still run, so it is looked at again, once.
func (e *Engine) endAdminWaits() {
	if !e.guard.leaveWanted {
		return
	}
	shutdown := &e.guard.shutdown
	for _, group := range state.SortedKeys(e.s.GetGroupStatus()) {
		gs := e.s.GroupStatus[group]
		resources := gs.GetNodes()[e.node].GetResources()
		for _, name := range state.SortedKeys(resources) {
			wait := resources[name].GetAdminWait()
			if wait == 0 || !e.stopsForShutdown(gs) || slices.Contains(shutdown.released, name) {
				continue
			}
			shutdown.released = append(shutdown.released, name)
			e.groups.runtime.ClearAdminWait(e.now, group, name, wait == v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE)
		}
	}
}

// tellLeaveProgress keeps guard patient while the leave waits for work that has a time limit of its own.
func (e *Engine) tellLeaveProgress() {
	g := &e.guard
	if !g.leaveWanted || e.self() == nil || e.now < g.shutdown.nextProgress {
		return
	}
	g.shutdown.nextProgress = e.now + progressEvery
	if work := shutdownWork(e.s, e.node); work != "" {
		progress := &guardpb.LeaveProgress{Work: work}
		e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_LeaveProgress{LeaveProgress: progress}})
	}
}

// shutdownWork also counts the work of other members that leave. When all leave, the leader goes last, and the others
// need its vote for their leases until they have stopped.
func shutdownWork(s *statepb.State, node string) string {
	work := leaveWork(s, node)
	for _, m := range s.GetView().GetMembers() {
		if work == "" && s.GetNodeStatus()[m.GetNode()].GetPhase() == statepb.NodePhase_NODE_PHASE_LEAVING {
			work = leaveWork(s, m.GetNode())
		}
	}
	return work
}

// activities are those in which an agent works. The others wait for something else, perhaps for ever.
var activities = map[v1.ResourceActivity]string{
	v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:     "starts",
	v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING: "restarts",
	v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:    "stops",
	v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:      "is cleaned",
	v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING:  "migrates",
}

// leaveWork names something under way for the groups that keep a node, or for their parents or volumes; empty:
// nothing.
func leaveWork(s *statepb.State, node string) string {
	busy := state.BusyGroups(s, node)
	isBusy := func(group string) bool { return slices.Contains(busy, group) }
	onBusy := func(d *v1.GroupDependency) bool { return isBusy(d.GetGroup()) }
	for _, name := range state.SortedKeys(s.GetGroupStatus()) {
		g := s.GetGroups()[name]
		if !isBusy(name) && !slices.ContainsFunc(g.GetDependsOn(), onBusy) &&
			!slices.ContainsFunc(g.GetStartsAfter(), isBusy) {
			continue
		}
		if work := groupWork(s, name); work != "" {
			return work
		}
	}
	return state.AwaitsCopy(s, node)
}

func groupWork(s *statepb.State, group string) string {
	status := s.GetGroupStatus()[group]
	for _, node := range state.SortedKeys(status.GetNodes()) {
		resources := status.GetNodes()[node].GetResources()
		for _, name := range state.SortedKeys(resources) {
			if resources[name].GetUnableToOffline() {
				continue // its clean is repeated for ever
			}
			if verb := activities[resources[name].GetActivity()]; verb != "" && state.MemberOf(s, node) != nil {
				return fmt.Sprintf("%s %s on %s", name, verb, node)
			}
		}
	}
	for _, key := range state.SortedKeys(status.GetInstances()) {
		switch book := status.GetInstances()[key]; {
		case book.GetTrigger() != 0:
			return "a trigger runs for " + group
		case book.GetCatchUp() != nil:
			return "a copy catches up for " + group
		}
	}
	return ""
}
