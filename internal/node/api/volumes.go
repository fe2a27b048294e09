package api

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// VolumeBackend is a Backend whose node may have a volume manager.
type VolumeBackend interface {
	// Vold reaches it at any address.
	Vold() *http.Client
}

// voldPatience is how long a question waits for the volume manager.
const voldPatience = 10 * time.Second

// volumeQuestions passes on what shows disk groups, tasks and replicas. Changes stay with vold's socket.
func (s *server) volumeQuestions(mux *http.ServeMux, opts []connect.HandlerOption) {
	b, ok := s.b.(VolumeBackend)
	if !ok {
		return
	}
	const base = "http://vold"
	groups := v1.NewDiskGroupServiceClient(b.Vold(), base)
	mux.Handle(passOn(v1.DiskGroupServiceListProcedure, groups.List, opts))
	mux.Handle(passOn(v1.DiskGroupServiceShowProcedure, groups.Show, opts))
	mux.Handle(passOn(v1.DiskGroupServiceShowClusterProcedure, groups.ShowCluster, opts))
	mux.Handle(passOn(v1.TaskServiceListProcedure, v1.NewTaskServiceClient(b.Vold(), base).List, opts))
	mux.Handle(passOn(v1.ReplicaServiceListProcedure, v1.NewReplicaServiceClient(b.Vold(), base).List, opts))
	mux.Handle(passOn(v1.SiteServiceListProcedure, v1.NewSiteServiceClient(b.Vold(), base).List, opts))
}

func passOn[Q, R any](
	procedure string, ask func(context.Context, *connect.Request[Q]) (*connect.Response[R], error),
	opts []connect.HandlerOption,
) (string, http.Handler) {
	answer := func(ctx context.Context, req *connect.Request[Q]) (*connect.Response[R], error) {
		ctx, cancel := context.WithTimeout(ctx, voldPatience)
		defer cancel()
		resp, err := ask(ctx, connect.NewRequest(req.Msg))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, fail(CodeNotFound, "", "this node runs no volume manager")
		case err != nil:
			return nil, err
		}
		return connect.NewResponse(resp.Msg), nil
	}
	return procedure, connect.NewUnaryHandler(procedure, answer, connect.WithHandlerOptions(opts...),
		connect.WithIdempotency(connect.IdempotencyNoSideEffects))
}
