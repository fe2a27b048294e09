package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Calls that only one machine can answer. The node that is asked judges the caller's role, and then asks that machine
// with its own certificate.

// NodeHeader names the node that is to answer a call of MachineService, or one of the volume manager.
const NodeHeader = "Holdfast-Node"

// nodePatience is how long another node may take. Its own limits are shorter.
const nodePatience = 40 * time.Second

// MachineBackend is a Backend with a real machine.
type MachineBackend interface {
	Machine() apiserver.MachineServiceHandler
	// ClientOf returns a client that reaches the API of another node at any https address.
	ClientOf(st *statepb.State, name string) (*http.Client, error)
}

type unary[Q, R any] = func(context.Context, *connect.Request[Q]) (*connect.Response[R], error)

type nodeMux struct {
	s    *server
	mux  *http.ServeMux
	opts []connect.HandlerOption
}

func (s *server) machineCalls(mux *http.ServeMux, opts []connect.HandlerOption) {
	b, ok := s.b.(MachineBackend)
	if !ok {
		return
	}
	m, here := nodeMux{s, mux, opts}, b.Machine()
	onNode(m, apiserver.MachineServicePreviewCommandProcedure, here.PreviewCommand)
	onNode(m, apiserver.MachineServiceStartCommandProcedure, here.StartCommand)
	onNode(m, apiserver.MachineServiceGetCommandProcedure, here.GetCommand)
	onNode(m, apiserver.MachineServiceInterruptCommandProcedure, here.InterruptCommand)
	onNode(m, apiserver.MachineServiceResourceLogProcedure, here.ResourceLog)
	onNode(m, apiserver.MachineServiceDaemonLogProcedure, here.DaemonLog)
	onNode(m, apiserver.MachineServiceUsageProcedure, here.Usage)
	onNode(m, apiserver.MachineServiceCheckMountPointProcedure, here.CheckMountPoint)
	onNode(m, apiserver.MachineServiceOpenGuestProcedure, here.OpenGuest)
	onNode(m, apiserver.MachineServiceReadGuestProcedure, here.ReadGuest)
	onNode(m, apiserver.MachineServiceWriteGuestProcedure, here.WriteGuest)
}

// onNode serves a procedure here, or on the node that the request names.
func onNode[Q, R any](m nodeMux, procedure string, here unary[Q, R]) {
	answer := func(ctx context.Context, req *connect.Request[Q]) (*connect.Response[R], error) {
		ask, err := answerer(ctx, m.s, req, here)
		if err != nil {
			return nil, err
		}
		resp, err := ask(ctx, req)
		if err == nil {
			m.s.noteMachineCall(ctx, req)
		}
		return resp, Answered(err)
	}
	m.mux.Handle(procedure, connect.NewUnaryHandler(procedure, answer, connect.WithHandlerOptions(m.opts...),
		connect.WithIdempotency(idempotencyOf(procedure))))
}

func idempotencyOf(procedure string) connect.IdempotencyLevel {
	name := protoreflect.FullName(strings.ReplaceAll(procedure[1:], "/", "."))
	method, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		panic("api: there is no procedure " + procedure)
	}
	return connect.IdempotencyLevel(method.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel())
}

// answerer returns here, or a call of the node that the request names.
func answerer[Q, R any](
	ctx context.Context, s *server, req *connect.Request[Q], here unary[Q, R],
) (unary[Q, R], error) {
	node := req.Header().Get(NodeHeader)
	client, err := s.clientOf(ctx, node)
	if client == nil {
		return here, err
	}
	// The other node trusts this one, so it would not judge the role for the kind of a run.
	if strings.HasPrefix(procedureName(req.Spec()), "RunService/") && !callerOf(ctx).administrator {
		return nil, fail(CodeRole, "ask that node itself", "only an administrator reaches another node's operations")
	}
	there := apiclient.NewConn(client, nodeURL)
	return func(ctx context.Context, req *connect.Request[Q]) (*connect.Response[R], error) {
		ctx, cancel := context.WithTimeout(ctx, nodePatience)
		defer cancel()
		resp := new(R)
		ctx = onBehalf(ctx, req)
		err := there.Call(ctx, req.Spec().Procedure, req.Any().(proto.Message), any(resp).(proto.Message))
		if err != nil {
			return nil, failureOfNode(node, audit.Changes(req), err)
		}
		return connect.NewResponse(resp), nil
	}, nil
}

// nodeURL is never looked up.
const nodeURL = "https://node.invalid"

// clientOf another node. It is nil for this one, and for no name.
func (s *server) clientOf(ctx context.Context, node string) (*http.Client, error) {
	if node == "" {
		return nil, nil
	}
	l, err := s.look(ctx)
	if err != nil || node == l.local.Node {
		return nil, err
	}
	if _, err := l.node(node); err != nil {
		return nil, err
	}
	b, ok := s.b.(MachineBackend)
	if !ok {
		return nil, fail(CodeConflict, "", "this node can't ask others")
	}
	client, err := b.ClientOf(l.State, node)
	return client, Answered(err)
}

func failureOfNode(node string, changes bool, err error) error {
	switch {
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return fail(CodeConflict, "upgrade it", "node %s runs an older release, which can't do this", node)
	case connect.IsWireError(err), errors.Is(err, context.Canceled):
		return err
	case changes:
		return fail(CodeUnknown, "look before you repeat it",
			"node %s does not answer, so this may or may not have taken effect", node)
	}
	return fail(CodeUnreachable, "", "node %s does not answer", node)
}

// noteMachineCall records who has started or interrupted a command, or has connected to a guest (S4). A node that
// passes a call on has recorded it, and what somebody types is never recorded.
func (s *server) noteMachineCall(ctx context.Context, req connect.AnyRequest) {
	switch req.Any().(type) {
	case *v1.StartCommandRequest, *v1.InterruptCommandRequest, *v1.OpenGuestRequest:
	default:
		return
	}
	by := callOf(ctx)
	if by == nil || callerOf(ctx).Node {
		return
	}
	if node := req.Header().Get(NodeHeader); node != "" {
		by = by.With("on " + node)
	}
	e := outcome(by, "")
	e.TimeMs = s.now().UnixMilli()
	s.noteOrOwe(ctx, e)
}
