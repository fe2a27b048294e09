package vold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/linux/footprint"
	"github.com/holdfast-ha/holdfast/internal/volume/keypb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// watchEvery is how often watchers of tasks get their progress.
const watchEvery = 250 * time.Millisecond

// listen on the socket for root.
func listen(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	defer unix.Umask(unix.Umask(0o177))
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("socket of vold: %w", err)
	}
	return l, nil
}

// serve the API on a listener, until the server is closed or vold ends.
func (v *vold) serve(l net.Listener, handler http.HandlerFunc) *http.Server {
	srv := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, Protocols: new(http.Protocols),
		BaseContext: func(net.Listener) context.Context { return v.life }, ConnContext: withCaller,
		ConnState: identity.NewGate(v.StateDir).ConnState,
		ErrorLog:  slog.NewLogLogger(v.Log.Handler(), slog.LevelDebug), // strangers that knock
	}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // gRPC
	context.AfterFunc(v.life, func() { _ = srv.Close() })
	v.work.Go(func() { _ = srv.Serve(l) })
	return srv
}

// newServices are for people and programs of this machine, and for the other nodes of its cluster.
func (v *vold) newServices(first connect.Interceptor) http.Handler {
	mux := http.NewServeMux()
	apiserver.HandleVolumes(mux, v.command, taskService{vold: v}, connect.WithInterceptors(first))
	mux.Handle(apiserver.NewFootprintServiceHandler(footprint.Service{}, connect.WithInterceptors(first)))
	mux.Handle(apiserver.NewRunServiceHandler(runService{v, v.runs}, connect.WithInterceptors(first)))
	last := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc { return v.command })
	keys := keypb.UnimplementedPeerKeyServiceHandler{}
	mux.Handle(keypb.NewPeerKeyServiceHandler(keys, connect.WithInterceptors(last)))
	return mux
}

func (v *vold) command(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
	answer, err := v.do(ctx, r, r.Any().(proto.Message))
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&apiclient.AnyMessage{Message: answer}), nil
}

// do a request for the caller of r.
func (v *vold) do(ctx context.Context, r connect.AnyRequest, q proto.Message) (proto.Message, error) {
	// An agent acts on its own node: what it takes down is never another node's.
	from := manager.Caller{Local: r.Header().Get(audit.AgentHeader) != ""}
	from.Name = behalfOf(ctx, r).Who
	if strings.Contains(r.Peer().Addr, ":") { // not the unix socket
		from.Peer, from.Name = true, cmp.Or(r.Header().Get(callerHeader), "another node")
	}
	if deadline, ok := ctx.Deadline(); ok {
		from.Within = time.Until(deadline)
	}
	answer, err := live.Call(ctx, v.loop, func() (proto.Message, error) { return v.manager.Do(ctx, from, q) })
	return answer, answered(err)
}

type taskService struct {
	apiserver.UnimplementedTaskServiceHandler
	vold *vold
}

// Watch implements apiserver.TaskServiceHandler.
func (s taskService) Watch(
	ctx context.Context, q *connect.Request[v1.WatchTasksRequest], out *connect.ServerStream[v1.ListTasksResponse],
) error {
	var last *v1.ListTasksResponse
	for {
		answer, err := s.vold.do(ctx, q, &v1.ListTasksRequest{Volume: q.Msg.Volume})
		if err != nil {
			return err
		}
		now := answer.(*v1.ListTasksResponse)
		now.Tasks = slices.DeleteFunc(now.Tasks, (*v1.TaskInfo).GetScheduled) // nobody waits for those
		if !proto.Equal(now, last) {
			if err := out.Send(now); err != nil {
				return err
			}
		}
		if last = now; len(now.Tasks) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(watchEvery):
		}
	}
}
