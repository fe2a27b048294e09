package state

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// cancelOperation takes back no order that an agent may have begun: a stop or a start that is interrupted leaves a
// state that nobody knows.
func (a *applier) cancelOperation(c *pb.CancelOperation) *Refused {
	i := slices.IndexFunc(a.s.Operations, func(op *v1.Operation) bool { return op.GetId() == c.GetId() })
	if i < 0 || a.s.Operations[i].GetState() != v1.OperationState_OPERATION_STATE_RUNNING {
		return refuse(CodeConflict, "operation %d has ended already: holdfast operation show %[1]d", c.GetId())
	}
	switch op := a.s.Operations[i]; op.GetKind() {
	case v1.OperationKind_OPERATION_KIND_GROUP_SWITCH:
		return a.cancelSwitch(op)
	case v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE:
		return a.cancelMigration(op.GetGroup())
	case v1.OperationKind_OPERATION_KIND_NODE_EVACUATE:
		a.cancelEvacuation(op)
		return nil
	}
	return refuse(CodeConflict, "only a switch between nodes, a migration and an evacuation can be cancelled: wait "+
		"for operation %d", c.GetId())
}

// cancelSwitch leaves it to the planner, which knows how far the switch is.
func (a *applier) cancelSwitch(op *v1.Operation) *Refused {
	if op.GetPropagate() {
		return refuse(CodeConflict, "operation %d moves several groups together, and can't be cancelled: wait for it, "+
			"and switch back", op.GetId())
	}
	op.Cancelled = true
	a.planChanged()
	return nil
}

// cancelEvacuation ends it at once. The groups that it has stopped find a node as after a fault, its own included.
func (a *applier) cancelEvacuation(op *v1.Operation) {
	for _, group := range SortedKeys(a.s.GroupStatus) {
		books := a.s.GroupStatus[group].GetInstances()
		for _, key := range SortedKeys(books) {
			book := books[key]
			if book.GetEvacuation() != op.GetId() {
				continue
			}
			if book.GetCause() != "" && book.GetActive() == "" {
				book.Cause = "an administrator cancelled the evacuation of " + op.GetNode() + ", which had stopped it"
			}
			if book.GetParting() != "" && book.GetOperation() == 0 && !book.GetHeldOffline() {
				// It still runs, and only waits for the groups that require it. The planner finds any other reason
				// to stop it again.
				book.Parting, book.PartingMs, book.Waiting, book.Cause, book.Online = "", 0, "", "", true
			}
			_ = a.cancelMigration(group) // it may have ended, or be too far
		}
	}
	op.Cancelled = true
	a.endOperation(op, v1.OperationState_OPERATION_STATE_FAILED,
		Cancelled+": no further group leaves "+op.GetNode()+", and those that have stopped start again")
	a.planChanged()
}
