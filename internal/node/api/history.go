package api

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// HistoryBackend is a Backend whose node keeps its metrics.
type HistoryBackend interface {
	History(context.Context, *v1.QueryHistoryRequest) (*v1.QueryHistoryResponse, error)
}

const weekSeconds = 7 * 24 * 3600

type historyServer struct{ *server }

func (s *historyServer) Query(ctx context.Context, req *connect.Request[v1.QueryHistoryRequest]) (
	*connect.Response[v1.QueryHistoryResponse], error,
) {
	b, ok := s.b.(HistoryBackend)
	switch m := req.Msg; {
	case !ok:
		return nil, fail(CodeConflict, "", "this node keeps no history")
	case m.GetMetric() == "":
		return nil, fail(CodeBadRequest, "holdfast metrics prints all", "name a metric")
	case m.GetSeconds() == 0 || m.GetSeconds() > weekSeconds:
		return nil, fail(CodeBadRequest, "", "the history reaches back 1 to %d seconds", weekSeconds)
	}
	resp, err := b.History(ctx, req.Msg)
	if err != nil {
		return nil, Answered(err)
	}
	return connect.NewResponse(resp), nil
}
