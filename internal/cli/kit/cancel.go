package kit

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (a *App) cancelCommand() *cobra.Command {
	c := a.onOperation("cancel ID", "Cancel an operation", a.cancelOperation, a.cancelRun)
	c.Long = `Cancel an operation. What it has done stays. No stop and no start of a group is interrupted.

A switched group that has begun to stop starts again on its old node. Once it starts on
the new one, it is too late. A migrating guest keeps running where it is. An evacuation
moves no further group, and brings none back. A switch with --propagate can't be cancelled.`
	return c
}

func (a *App) cancelRun(ctx context.Context, c *Client, r *v1.Run) error {
	if _, err := Call(ctx, c, c.Runs.Cancel, &v1.CancelRunRequest{Id: r.GetId()}); err != nil {
		return err
	}
	return a.awaitRun(ctx, c, r, v1.Run_STATE_CANCELLED)
}

func (a *App) cancelOperation(ctx context.Context, c *Client, id uint64) error {
	m, err := Call(ctx, c, c.Operations.Get, &v1.GetOperationRequest{Id: id})
	if err != nil {
		return err
	}
	op := m.GetOperation()
	q := &v1.CancelOperationRequest{Id: id, Group: op.GetGroup()}
	if _, err := Call(ctx, c, c.Operations.Cancel, q); err != nil {
		return err
	}
	p := &Progress{A: a}
	end, err := a.Follow(ctx, c, op, p, "")
	p.End()
	if err != nil {
		return err
	}
	if end.GetState() == v1.OperationState_OPERATION_STATE_DONE {
		return &Failure{Code: errcode.Failed, Message: end.GetMessage(), Next: "move the group back"}
	}
	return a.Show("operation/1", end, func(w io.Writer) { fmt.Fprintln(w, end.GetMessage()) })
}
