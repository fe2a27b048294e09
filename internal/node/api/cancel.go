package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Cancel implements apiserver.OperationServiceHandler.
func (s *operationServer) Cancel(
	ctx context.Context, req *connect.Request[v1.CancelOperationRequest],
) (*connect.Response[v1.CancelOperationResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	id, group := req.Msg.GetId(), req.Msg.GetGroup()
	// The caller's role was judged for the group of the request.
	meant := func(op *v1.Operation) bool { return op.GetId() == id && (group == "" || op.GetGroup() == group) }
	switch {
	case !slices.ContainsFunc(l.GetOperations(), meant):
		return nil, fail(CodeNotFound, "holdfast operation list shows them", "there is no such operation %d", id)
	case l.GetProtocol() < state.CancelProtocol:
		return nil, fail(CodeConflict, "finish the upgrade", "some nodes can't cancel an operation yet")
	}
	cancel := &statepb.Command_CancelOperation{CancelOperation: &statepb.CancelOperation{Id: id}}
	if err := s.submit(ctx, &statepb.Command{Change: cancel}); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.CancelOperationResponse{}), nil
}
