package api

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
)

// VolumeBackend is a Backend whose node may have a volume manager.
type VolumeBackend interface {
	// Vold reaches it at any address.
	Vold() *http.Client
}

const (
	voldURL = "http://vold"
	// voldPatience is how long a question waits for the volume manager, unless its caller sets a limit.
	voldPatience = 10 * time.Second
)

// betweenDaemons are the procedures of the volume manager that are not passed on. Each is a step of a protocol.
var betweenDaemons = []string{
	"FileSystemService/Fit", "FileSystemService/Freeze", "FileSystemService/Thaw", "FileSystemService/Protect",
	"DiskService/Measure", "VolumeService/SetUser", "ReplicaService/Pledge",
}

// A relay passes the calls that access has admitted on to a volume manager, which records them under the caller's name.
type relay struct {
	apiserver.UnimplementedTaskServiceHandler
	s    *server
	vold *http.Client
}

func (s *server) volumeCalls(mux *http.ServeMux, opts []connect.HandlerOption) {
	b, ok := s.b.(VolumeBackend)
	if !ok {
		return
	}
	r := relay{s: s, vold: b.Vold()}
	apiserver.HandleVolumes(mux, r.call, r, opts...)
}

// ofVold marks an error that the volume manager has answered, and so has recorded.
type ofVold struct{ error }

func (e ofVold) Unwrap() error { return e.error }

func (r relay) call(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
	if name := procedureName(req.Spec()); slices.Contains(betweenDaemons, name) {
		return nil, fail(CodeRole, "", "only the daemons of a node call %s", name)
	}
	_, limited := ctx.Deadline()
	if !limited && permissionFor(procedureName(req.Spec())).role == guest {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, voldPatience)
		defer cancel()
	}
	to, err := r.hopOf(ctx, req)
	if err != nil {
		return nil, err
	}
	output := req.Spec().Schema.(protoreflect.MethodDescriptor).Output()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(output.FullName())
	if err != nil {
		return nil, Answered(err)
	}
	answer := kind.New().Interface()
	conn := apiclient.NewConn(to.client, to.url, apiclient.Uncompressed)
	if err := conn.Call(onBehalf(ctx, req), req.Spec().Procedure, req.Any().(proto.Message), answer); err != nil {
		return nil, to.failure(audit.Changes(req), err)
	}
	return connect.NewResponse(&apiclient.AnyMessage{Message: answer}), nil
}

// Watch implements apiserver.TaskServiceHandler.
func (r relay) Watch(
	ctx context.Context, req *connect.Request[v1.WatchTasksRequest], out *connect.ServerStream[v1.ListTasksResponse],
) error {
	to, err := r.hopOf(ctx, req)
	if err != nil {
		return err
	}
	tasks, err := apiclient.NewTaskService(to.client, to.url).Watch(onBehalf(ctx, req), req.Msg)
	if err != nil {
		return to.failure(false, err)
	}
	defer tasks.Close()
	for tasks.Receive() {
		st, err := r.s.b.State(ctx)
		if err != nil {
			return Answered(err)
		}
		if err := stillAllowed(ctx, st); err != nil {
			return err
		}
		if err := out.Send(tasks.Msg()); err != nil {
			return err
		}
	}
	return to.failure(false, tasks.Err())
}

// onBehalf returns the context for one call in the name of the caller.
func onBehalf(ctx context.Context, req connect.AnyRequest) context.Context {
	caller := callerOf(ctx)
	behalf := audit.Behalf{Who: caller.Who, From: caller.From}
	behalf.Reason, _ = url.PathUnescape(req.Header().Get(ReasonHeader)) // noteReason has checked it
	if caller.Node {
		behalf.Reason = audit.BehalfOf(req.Header()).Reason
	}
	return apiclient.WithHeader(ctx, audit.CallerHeader, behalf.String())
}

// A hop is the API of another node, or without a name the volume manager of this one.
type hop struct {
	// hasRun: a missing socket means that it has stopped, and not that the node has no volumes.
	hasRun    bool
	node, url string
	client    *http.Client
}

func (r relay) hopOf(ctx context.Context, req connect.AnyRequest) (hop, error) {
	node := req.Header().Get(NodeHeader)
	client, err := r.s.clientOf(ctx, node)
	if client == nil {
		return hop{url: voldURL, client: r.vold, hasRun: r.s.hasRunVold()}, err
	}
	return hop{node: node, url: nodeURL, client: client}, nil
}

func (h hop) failure(changes bool, err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return err
	case connect.IsWireError(err):
		return ofVold{err}
	case h.node != "":
		return failureOfNode(h.node, changes, err)
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return err
	case errors.Is(err, fs.ErrNotExist) && !h.hasRun:
		return fail(CodeNotFound, "", "this node runs no volume manager")
	case changes && !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, fs.ErrNotExist):
		return fail(CodeUnknown, "look before you repeat it",
			"the volume manager has stopped answering, so this may or may not have taken effect")
	}
	return fail(CodeUnreachable, "holdfast doctor on that node says why", "the volume manager does not answer")
}

// hasRunVold since the machine booted.
func (s *server) hasRunVold() bool {
	b, ok := s.b.(ContentBackend)
	if !ok {
		return false
	}
	_, err := os.Stat(filepath.Join(b.RunDir(), "vold.lock"))
	return err == nil
}
