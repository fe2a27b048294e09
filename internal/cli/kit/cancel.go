package kit

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (a *App) cancelCommand(number func(string) (uint64, error)) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "cancel NUMBER", Short: "Cancel a switch, a migration or an evacuation",
		Long: `Cancel a switch, a migration or an evacuation. No stop and no start is interrupted.

A switched group that has begun to stop starts again on its old node. Once it starts on
the new one, it is too late. A migrating guest keeps running where it is. An evacuation
moves no further group, and brings none back. A switch with --propagate can't be cancelled.`,
		Args: Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *Client, args []string) error {
			id, err := number(args[0])
			if err != nil {
				return err
			}
			return a.cancelOperation(ctx, c, id)
		}),
	})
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
