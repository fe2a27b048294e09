package clitest

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/kinds"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// runs carries real operations out against the fake daemons of a directory, which so see the calls of their steps.
type runs struct {
	apiserver.UnimplementedRunServiceHandler
	host *runhost.Host
}

type runAnswer = connect.Response[v1.RunResponse]

func newRuns(t *testing.T, dir string) runs {
	dial := func(_ context.Context, _ *v1.RunCaller, to operation.Target) (connect.HTTPClient, error) {
		socket := filepath.Join(dir, "api.sock")
		if to.Volumes {
			socket = filepath.Join(dir, "vold.sock")
		}
		open := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
		return &http.Client{Transport: &http.Transport{DialContext: open, DisableKeepAlives: true}}, nil
	}
	return runs{host: runhost.New(t.Context(), runhost.Options{Kinds: kinds.All, Dial: dial})}
}

func (r runs) Plan(ctx context.Context, q *connect.Request[v1.PlanRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(r.host.Plan(ctx, nil, q.Msg.GetRequest()))
}

func (r runs) Start(ctx context.Context, q *connect.Request[v1.StartRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(r.host.Start(ctx, nil, q.Msg))
}

func (r runs) Get(ctx context.Context, q *connect.Request[v1.GetRunRequest]) (*runAnswer, error) {
	return api.RunAnswer(r.host.Get(ctx, q.Msg.GetId()), nil)
}
