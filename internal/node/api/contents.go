package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/node/contents"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A ContentBackend is a Backend with block devices and mounts.
type ContentBackend interface {
	// RunDir has the sockets of its daemons.
	RunDir() string
}

// contentCalls serves ContentService.
func (s *server) contentCalls(mux *http.ServeMux, opts []connect.HandlerOption) {
	if _, ok := s.b.(ContentBackend); !ok {
		return
	}
	answer := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc { return s.answerContent })
	mux.Handle(apiserver.NewContentServiceHandler(contentServer{s: s},
		connect.WithHandlerOptions(opts...), connect.WithInterceptors(answer)))
}

// contentsFor a caller who was admitted. The calls that follow from it have the caller's name, and the node's rights.
func (s *server) contentsFor(ctx context.Context) contents.Node {
	as := &v1.RunCaller{Who: callerOf(ctx).Who, From: callerOf(ctx).From, Trusted: true}
	return contents.Node{
		Cluster: s.host().Daemon(as, operation.Target{}),
		Volumes: s.host().Daemon(as, operation.Target{Volumes: true}),
		RunDir:  s.b.(ContentBackend).RunDir(),
	}
}

// requireHere keeps a call that was meant for another node's disk away from this one's of the same path.
func (s *server) requireHere(ctx context.Context, req connect.AnyRequest) error {
	other, err := s.clientOf(ctx, req.Header().Get(NodeHeader))
	if other != nil {
		return fail(CodeBadRequest, "call that node itself", "this call is not passed on to another node")
	}
	return err
}

func (s *server) answerContent(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
	if err := s.requireHere(ctx, req); err != nil {
		return nil, err
	}
	answer, err := askContents(ctx, s.contentsFor(ctx), req.Any())
	if err != nil {
		_, err = RunAnswer(nil, err)
		return nil, err
	}
	if audit.Changes(req) {
		s.noteDone(ctx, callOf(ctx))
	}
	return connect.NewResponse(&apiclient.AnyMessage{Message: answer}), nil
}

func askContents(ctx context.Context, n contents.Node, request any) (proto.Message, error) {
	done := &v1.ContentResponse{}
	switch q := request.(type) {
	case *v1.ShowFSRequest:
		return n.ShowFS(ctx, q.GetFs(), callerOf(ctx).administrator)
	case *v1.ListFSQuotasRequest:
		return n.ListQuotas(ctx, q)
	case *v1.SetFSQuotaRequest:
		return n.SetQuota(ctx, q)
	case *v1.ForgetFSClientsRequest:
		return done, n.ForgetClients(ctx, q)
	case *v1.FillVolumeRequest:
		return n.FillVolume(ctx, q)
	case *v1.FormatFSRequest:
		return done, n.FormatFS(ctx, q)
	case *v1.ExamineFSRequest:
		return done, n.ExamineFS(ctx, q)
	case *v1.MakePlainFSRequest:
		return done, n.MakePlain(ctx, q)
	case *v1.ReplayFSLogRequest:
		return done, n.ReplayLog(ctx, q)
	case *v1.CheckGuestRequest:
		return n.CheckGuest(ctx, q)
	case *v1.WriteSeedRequest:
		return n.WriteSeed(ctx, q)
	case *v1.CreateGuestStateRequest:
		return done, n.CreateGuestState(ctx, q)
	case *v1.ResetGuestVariablesRequest:
		return done, n.ResetGuestVariables(ctx, q)
	}
	return nil, fmt.Errorf("nothing answers a %T", request)
}

// contentServer has the one stream of the service.
type contentServer struct {
	apiserver.UnimplementedContentServiceHandler
	s *server
}

func (c contentServer) CheckFS(
	ctx context.Context, req *connect.Request[v1.CheckFSRequest], out *connect.ServerStream[v1.CheckFSResponse],
) error {
	by := auditOf(ctx, req.Spec(), req.Msg) // the stream was admitted without its request
	ctx = context.WithValue(ctx, auditKey{}, by)
	if err := cmp.Or(c.s.requireHere(ctx, req), c.s.noteReason(ctx, req)); err != nil {
		return err
	}
	c.s.noteDone(ctx, by)
	_, err := RunAnswer(nil, c.s.contentsFor(ctx).CheckFS(ctx, req.Msg, checkOutput{out}))
	if err != nil {
		c.s.noteMishap(ctx, by, err)
	}
	return err
}

type checkOutput struct {
	to *connect.ServerStream[v1.CheckFSResponse]
}

func (o checkOutput) Write(p []byte) (int, error) {
	return len(p), o.to.Send(&v1.CheckFSResponse{Output: p})
}
