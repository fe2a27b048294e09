package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/kinds"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

// What connects the operations of clusterd to the log and to the API.

// A RunBackend has a host that outlives its handlers.
type RunBackend interface {
	Runs() *runhost.Host
}

type runCallerKey struct{}

// NewRunHost makes the host of a node. Its steps call the API as the user who has begun them, so roles and events are
// those of that user's own calls, also at other sites.
func NewRunHost(life context.Context, b Backend, node, file string) *runhost.Host {
	handler := sync.OnceValue(func() http.Handler {
		return NewHandler(b, func(r *http.Request) Caller { return r.Context().Value(runCallerKey{}).(Caller) })
	})
	dial := func(ctx context.Context, as *v1.RunCaller, to operation.Target) (connect.HTTPClient, error) {
		caller := Caller{Who: as.Who, From: as.From, User: as.User, Trusted: as.Trusted, AtMost: as.AtMost}
		volumes, hasVold := b.(VolumeBackend)
		if hasVold && to == (operation.Target{Volumes: true}) && administers(ctx, b, caller) {
			return Addressed(volumes.Vold(), to, as), nil
		}
		return Addressed(inProcess{handler(), caller}, to, as), nil
	}
	log := runLog{&server{b: b, now: time.Now}}
	failed := func(call *audit.Call, why string) {
		e := call.Failed(why)
		e.TimeMs = log.now().UnixMilli()
		log.noteOrOwe(life, e)
	}
	return runhost.New(life, runhost.Options{
		Node: node, Kinds: kinds.All, Dial: dial, Log: log, File: file, Failed: failed,
	})
}

// administers says whether a caller may do everything, so that nobody has to judge its calls of vold.
func administers(ctx context.Context, b Backend, caller Caller) bool {
	st, _ := b.State(ctx) // without one there are no users
	return !caller.below(administrator) && allowed(st, caller, permission{administrator, cluster}, nil) == nil
}

// Addressed returns a client whose requests name their target, and who is behind them.
func Addressed(next connect.HTTPClient, to operation.Target, as *v1.RunCaller) connect.HTTPClient {
	behalf := audit.Behalf{Who: as.GetWho(), From: as.GetFrom()}.String()
	return withHeaders{next, map[string]string{SiteHeader: to.Site, NodeHeader: to.Node, audit.CallerHeader: behalf}}
}

type withHeaders struct {
	next    connect.HTTPClient
	headers map[string]string
}

func (c withHeaders) Do(r *http.Request) (*http.Response, error) {
	for name, value := range c.headers {
		if value != "" {
			r.Header.Set(name, value)
		}
	}
	return c.next.Do(r)
}

// inProcess has a handler answer without a connection.
type inProcess struct {
	handler http.Handler
	caller  Caller
}

func (c inProcess) Do(r *http.Request) (*http.Response, error) {
	// As with a server, the context ends with the call. Handlers hold things until then.
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	answer := httptest.NewRecorder()
	c.handler.ServeHTTP(answer, r.WithContext(context.WithValue(ctx, runCallerKey{}, c.caller)))
	return answer.Result(), nil
}

// runLog implements [runhost.Log].
type runLog struct{ *server }

func (s runLog) Records(ctx context.Context) ([]*v1.RunRecord, error) {
	st, err := s.b.State(ctx)
	return st.GetRuns(), err
}

func (s runLog) Put(ctx context.Context, r *v1.RunRecord) error {
	record := &statepb.Command_RecordRun{RecordRun: proto.CloneOf(r)}
	return runhost.ErrorOf(s.submit(ctx, &statepb.Command{Change: record}))
}

func (s runLog) Writable(ctx context.Context) bool {
	l, err := s.look(ctx)
	return err == nil && l.quorum() && l.GetProtocol() >= state.RunsProtocol
}

func (s runLog) Inherits(ctx context.Context, node string) bool {
	l, err := s.look(ctx)
	return err == nil && l.quorum() && l.local.Leader == l.local.Node && state.MemberOf(l.State, node) == nil
}
