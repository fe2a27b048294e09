package model

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	OpOnline          = v1.OperationKind_OPERATION_KIND_GROUP_ONLINE
	OpOffline         = v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE
	OpSwitch          = v1.OperationKind_OPERATION_KIND_GROUP_SWITCH
	OpMigrate         = v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE
	OpResourceOnline  = v1.OperationKind_OPERATION_KIND_RESOURCE_ONLINE
	OpResourceOffline = v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE
)

// Describe names an operation for people.
func (gr *Group) Describe(op *v1.Operation) string {
	g := op.GetGroup()
	at := ""
	if op.GetNode() != "" {
		at = " on " + op.GetNode()
	}
	switch op.GetKind() {
	case OpOnline:
		return "online " + g + at
	case OpOffline:
		return "offline " + g + at
	case OpSwitch:
		if op.GetNode() == "" {
			return "switch " + g
		}
		return "switch " + g + " to " + op.GetNode()
	case OpMigrate:
		return "migrate " + g + " to " + op.GetNode()
	case OpResourceOnline:
		return "online " + op.GetResource() + at
	case OpResourceOffline:
		return "offline " + op.GetResource() + at
	}
	return "operation on " + g
}

// patienceMs is how long an operation waits for what could not be taken offline, and is tried again and again.
const patienceMs = 10_000

// Stalled: something could not be taken offline there, and nothing else is on its way that could change that soon. An
// operation ends then, with what a person has to do; agents go on trying.
func (w *Instance) Stalled(sp *Spot) bool {
	if sp.Fence != nil || !sp.Member || len(sp.Stuck) == 0 || !sp.Confirmed() {
		return false
	}
	repeated := false
	for _, i := range sp.Moving {
		again := slices.Contains(sp.Stuck, i)
		if !again && w.Status(sp, i).GetActivity() != v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE {
			return false
		}
		repeated = repeated || again
	}
	return !repeated || w.OutOfPatience()
}

// OutOfPatience begins the operation's wait for something that may never end, and says when that is over.
func (w *Instance) OutOfPatience() bool {
	if w.Book.WaitsSinceMs == 0 {
		w.Book.WaitsSinceMs = max(w.NowMs, 1)
	}
	return w.Due(w.Book.WaitsSinceMs + patienceMs)
}

const (
	Running = v1.OperationState_OPERATION_STATE_RUNNING
	Done    = v1.OperationState_OPERATION_STATE_DONE
	Failed  = v1.OperationState_OPERATION_STATE_FAILED
)

// WereFaulted are the nodes on which the group was faulted before this pass, sorted.
func (w *Instance) WereFaulted() (nodes []string) {
	for _, sp := range w.Spots {
		if sp.On.GetFaulted() {
			nodes = append(nodes, sp.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Event tells the world, in connection with the group's latest decision of this plan.
func (gr *Group) Event(sev v1.Severity, code, node, message string) {
	gr.Plan.Events = append(gr.Plan.Events, &v1.Event{
		TimeMs: gr.Env.NowMs, Severity: sev, Code: code, Group: gr.Config.GetName(), Node: node, Message: message,
		Decision: gr.Decision,
	})
}

// EndOperation, with the state running, only tells how far it is.
func (p *Pass) EndOperation(op *v1.Operation, st v1.OperationState, message string) {
	if st == Running && op.GetMessage() == message {
		return
	}
	p.Plan.Operations = append(p.Plan.Operations, &statepb.OperationChange{Id: op.GetId(), State: st, Message: message})
}

// ResourceSpot returns where a resource operation acts: on its node, or where
// the group is.
func (w *Instance) ResourceSpot(op *v1.Operation) *Spot {
	if op.GetNode() != "" {
		return w.Spot(op.GetNode())
	}
	if h := w.Home(); h != nil {
		return h
	}
	for _, sp := range w.Spots {
		if sp.Member && sp.Alone() != "" {
			return sp
		}
	}
	return nil
}
