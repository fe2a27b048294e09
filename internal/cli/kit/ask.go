package kit

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// Ask is [Call] for the procedures of internal/admin. The request's type chooses what is called. answer may be nil.
func (c *Client) Ask(ctx context.Context, request, answer proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, CallLimit)
	defer cancel()
	return c.AskUnlimited(ctx, request, answer)
}

// AskUnlimited is Ask for work that takes as long as its data needs.
func (c *Client) AskUnlimited(ctx context.Context, request, answer proto.Message) error {
	if answer == nil {
		answer = &emptypb.Empty{}
	}
	method := apiclient.MethodOf(request)
	procedure := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	return c.Failed(c.conn.Call(ctx, procedure, request, answer))
}

// Session is for a procedure of internal/admin. A client that it does not need may be nil.
func (a *App) Session(c *Client, v *VolumeClient) admin.Session {
	s := admin.Session{Out: a.Out, Err: a.Err, Progress: &Progress{A: a}}
	if c != nil {
		s.Cluster = c.Ask
		s.Await = func(ctx context.Context, op *v1.Operation) error { return a.await(ctx, c, op) }
	}
	if v != nil {
		s.Volumes = v.Ask
	}
	return s
}

func (a *App) await(ctx context.Context, c *Client, op *v1.Operation) error {
	p := &Progress{A: a}
	defer p.End()
	end, err := a.Follow(ctx, c, op, p, "")
	if err == nil && end.State != v1.OperationState_OPERATION_STATE_DONE {
		return &Failure{Code: errcode.Failed, Message: OperationName(end) + " failed: " + end.Message}
	}
	return err
}
