package runhost

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// questionPatience bounds a call that changes nothing. A change takes as long as its data needs.
const questionPatience = 30 * time.Second

// cancelPatience bounds each call of a run that is cancelled.
const cancelPatience = 5 * time.Second

// runEndKey finds the channel that closes when a run is cancelled, also in the context of a step that cleans up.
type runEndKey struct{}

// Dial returns what carries a request to a target, with the rights of a caller.
type Dial func(ctx context.Context, as *v1.RunCaller, to operation.Target) (connect.HTTPClient, error)

// world implements [operation.World].
type world struct{ dial Dial }

func (world) Now() time.Time { return time.Now() }

func (world) Sleep(ctx context.Context, d time.Duration) error { return retry.Sleep(ctx, d) }

// Call gives up on a daemon that hangs during a cancelled run. The call itself goes on, since it may be cleaning up.
func (w world) Call(ctx context.Context, as *v1.RunCaller, to operation.Target, request, answer proto.Message) error {
	cancelled, ok := ctx.Value(runEndKey{}).(<-chan struct{})
	if !ok {
		return w.call(ctx, as, to, request, answer)
	}
	request, own, ended := proto.Clone(request), proto.Clone(answer), make(chan error, 1)
	go func() {
		defer func() {
			if r := recover(); r != nil { // clusterd's handlers run in this goroutine
				ended <- operation.Refuse(errcode.Unknown, "", "a call has crashed: %v", r)
			}
		}()
		ended <- w.call(ctx, as, to, request, own)
	}()
	var late <-chan time.Time
	for {
		select {
		case <-cancelled:
			cancelled, late = nil, time.After(cancelPatience)
		case <-late:
			return operation.Refuse(errcode.Unknown, "", "a daemon has not answered in time")
		case err := <-ended:
			if err == nil && answer != nil {
				proto.Merge(answer, own)
			}
			return err
		}
	}
}

func (w world) call(ctx context.Context, as *v1.RunCaller, to operation.Target, request, answer proto.Message) error {
	method := apiclient.MethodOf(request)
	if answer == nil {
		answer = &emptypb.Empty{}
	} else if proto.MessageName(answer) != method.Output().FullName() {
		return operation.Refuse(errcode.Internal, "", "%s returns no %T", method.FullName(), answer)
	}
	client, err := w.dial(ctx, as, to)
	if err != nil {
		return ErrorOf(err)
	}
	options, _ := method.Options().(*descriptorpb.MethodOptions)
	if options.GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, questionPatience)
		defer cancel()
	}
	procedure := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	conn := apiclient.NewConn(client, "http://holdfast", apiclient.Uncompressed)
	return ErrorOf(conn.Call(withoutValues{ctx}, procedure, request, answer))
}

// withoutValues keeps what belongs to the call that asks for a plan away from the calls of that plan.
type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }

// ErrorOf turns the error of a call into an [*operation.Error].
func ErrorOf(err error) error {
	failure, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	e := &operation.Error{Code: errcode.Internal, Message: failure.Message(), Tags: calltag.Of(failure)}
	for _, d := range failure.Details() {
		value, _ := d.Value()
		if detail, ok := value.(*v1.ErrorDetail); ok {
			e.Code, e.Next = detail.GetCode(), detail.GetNextStep()
			for _, fault := range detail.GetFaults() {
				line := strings.TrimPrefix(fault.GetPath()+": "+fault.GetProblem(), ": ")
				if fault.GetFix() != "" {
					line += "; " + fault.GetFix()
				}
				e.Faults = append(e.Faults, line)
			}
			return e
		}
	}
	switch code := failure.Code(); {
	case code == connect.CodeUnimplemented:
		e.Code, e.Next = errcode.Conflict, "finish the upgrade"
		e.Message = "a daemon is of an older release, which can't do this"
	case code == connect.CodeDeadlineExceeded:
		e.Code, e.Message = errcode.Unknown, "a daemon has not answered in time"
	case code == connect.CodeUnavailable, code == connect.CodeCanceled, !connect.IsWireError(failure):
		e.Code, e.Message = errcode.Unreachable, "a daemon does not answer: "+e.Message
	}
	return e
}

// Daemon makes calls as a step would.
func (h *Host) Daemon(as *v1.RunCaller, to operation.Target) operation.Daemon {
	return func(ctx context.Context, request, answer proto.Message) error {
		return h.runners[0].World.Call(ctx, as, to, request, answer)
	}
}
