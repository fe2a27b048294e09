package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// Rehearse implements apiserver.OperationServiceHandler.
func (s *operationServer) Rehearse(ctx context.Context, req *connect.Request[v1.RehearseOperationsRequest]) (
	*connect.Response[v1.RehearseOperationsResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	for _, op := range req.Msg.GetOperations() {
		kind := op.GetKind()
		if kind != v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE &&
			kind != v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE {
			return nil, fail(CodeBadRequest, "", "only the offline of a group or a resource can be rehearsed")
		}
		if _, err := l.group(op.GetGroup()); err != nil {
			return nil, err
		}
		if _, err := l.node(op.GetNode()); err != nil {
			return nil, err
		}
	}
	refusals := planner.Rehearse(l.State, s.env(l), req.Msg.GetOperations())
	return connect.NewResponse(&v1.RehearseOperationsResponse{Refusals: refusals}), nil
}
