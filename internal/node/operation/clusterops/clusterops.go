// Package clusterops has the operations on nodes and groups that take more than one order to the planner.
package clusterops

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// The kinds.
var (
	Retire  = operation.Define("node-retire", planRetirement)
	StopAll = operation.Define("stop-all-groups", planStop)
	AddHeld = operation.Define("add-held-group", planHeldGroup)
)

// running returns an order that does what want would; nil: there is none.
func running(ctx context.Context, e *operation.Env, want *v1.Operation) (*v1.Operation, error) {
	m, err := operation.Ask[v1.ListOperationsResponse](ctx, e.Cluster, &v1.ListOperationsRequest{})
	for _, op := range m.GetOperations() {
		if op.Kind == want.Kind && op.Group == want.Group && op.Node == want.Node {
			return op, nil
		}
	}
	return nil, err
}

// follow an order to its end, or until it has begun. It fails if the order does.
func follow(ctx context.Context, e *operation.Env, op *v1.Operation, toItsEnd bool) (*v1.Operation, error) {
	begun := false
	err := e.Until(ctx, func() (bool, error) {
		m, err := operation.Ask[v1.GetOperationResponse](ctx, e.Cluster, &v1.GetOperationRequest{Id: op.GetId()})
		op = m.GetOperation()
		if op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING {
			return true, err
		}
		e.Show(m.GetProgress())
		begun = begun || m.GetProgress() != ""
		return begun && !toItsEnd, nil
	})
	if op.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
		return nil, apiview.OrderFailure(op, begun)
	}
	return op, err
}

func offlineOf(group, node string) *v1.Operation {
	return &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: group, Node: node}
}

// orderOffline gives that order, unless an earlier attempt or command has.
func orderOffline(ctx context.Context, e *operation.Env, group string) (*v1.Operation, error) {
	if op, err := running(ctx, e, offlineOf(group, "")); op != nil || err != nil {
		return op, err
	}
	m, err := operation.Ask[v1.OfflineGroupResponse](ctx, e.Cluster, &v1.OfflineGroupRequest{Group: group})
	return m.GetOperation(), err
}

func configuration(ctx context.Context, e *operation.Env) (*v1.Configuration, error) {
	m, err := operation.Ask[v1.ExportResponse](ctx, e.Cluster, &v1.ExportRequest{HideSecrets: true})
	return m.GetConfiguration(), err
}
