package kit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// Waiting flags of a command that starts an operation.
type Waiting struct {
	No      bool
	Timeout time.Duration
}

func (w *Waiting) Flags(c *cobra.Command) {
	c.Flags().BoolVar(&w.No, "no-wait", false, "start the operation, print its number and return")
	c.Flags().DurationVar(&w.Timeout, "timeout", 0,
		"stop waiting after this time; the operation continues (default: no limit)")
}

// Finish follows an operation that was begun, and prints how it ended. gone is
// the node whose daemon ends with it, if any: then no more answers are success.
func (a *App) Finish(ctx context.Context, c *Client, op *v1.Operation, w *Waiting, gone string) error {
	if w.No {
		return a.Show("operation/1", op, func(out io.Writer) {
			at := Either(a.Site == "", "", " at site "+a.Site)
			fmt.Fprintf(out, "operation %d%s: %s\n", op.GetId(), at, OperationName(op))
		})
	}
	if w.Timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
	}
	p := &Progress{A: a}
	end, err := a.Follow(ctx, c, op, p, gone)
	p.End()
	if err != nil {
		return err
	}
	action := end.GetKind() == v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION
	if end.GetState() == v1.OperationState_OPERATION_STATE_FAILED && action {
		return &Failure{Code: errcode.Failed,
			Message: fmt.Sprintf("%s failed: %s", OperationName(end), end.GetMessage())}
	}
	if end.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
		return apiview.OrderFailure(end, p.last != "")
	}
	return a.ShowEnd(end)
}

// ShowEnd prints an order that is done.
func (a *App) ShowEnd(end *v1.Operation) error {
	action := end.GetKind() == v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION
	return a.Show("operation/1", end, func(out io.Writer) {
		took := ""
		if end.GetEndedMs() > end.GetStartedMs() && end.GetStartedMs() > 0 {
			took = fmt.Sprintf(" (%d ms)", end.GetEndedMs()-end.GetStartedMs())
		}
		message := end.GetMessage()
		if message == "" {
			message = OperationName(end) + ": done"
		} else if action { // as it said it
			took = ""
		}
		fmt.Fprintln(out, message+took)
	})
}

const (
	Reconnect    = 100 * time.Millisecond
	catchUpTries = 300
)

// Follow an operation to its end. A daemon that restarts meanwhile is asked
// again: operations survive it.
func (a *App) Follow(
	ctx context.Context, c *Client, op *v1.Operation, p *Progress, gone string,
) (*v1.Operation, error) {
	lost := 0
	for {
		stream, err := c.Operations.Watch(ctx, &v1.WatchOperationRequest{Id: op.GetId()})
		if err == nil {
			for stream.Receive() {
				lost = 0
				op = stream.Msg().GetOperation()
				if op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING {
					stream.Close()
					return op, nil
				}
				p.Show(stream.Msg().GetProgress())
			}
			err = stream.Err()
			stream.Close()
		}
		var e *connect.Error
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded), errors.As(err, &e) &&
			e.Code() == connect.CodeDeadlineExceeded:
			return nil, &Failure{Code: errcode.WaitedTooLong,
				Message: fmt.Sprintf("%s has not ended yet", OperationName(op)),
				Next:    "it continues; follow it with: " + a.waitCommand(op)}
		case ctx.Err() != nil:
			return nil, &Failure{Message: "interrupted",
				Next: fmt.Sprintf("%s continues; follow it with: %s", OperationName(op), a.waitCommand(op))}
		case lost > 0 && lost < catchUpTries && errors.As(err, &e) &&
			(DetailOf(e).GetCode() == errcode.NotFound || DetailOf(e).GetCode() == errcode.Conflict):
			// The daemon has restarted, and has not caught up with the operation yet.
		case errors.As(err, &e) && DetailOf(e) != nil &&
			(gone == "" || DetailOf(e).GetCode() != errcode.Internal): // else it is ending
			return nil, c.Failed(err)
		}
		lost++
		if gone != "" && lost > 5 {
			op.State, op.Message = v1.OperationState_OPERATION_STATE_DONE,
				gone+" has stopped: its daemon answers no more"
			return op, nil
		}
		if lost > 1 {
			p.Show("the daemon does not answer; asking again")
		}
		select {
		case <-ctx.Done():
		case <-time.After(Reconnect):
		}
	}
}

func (a *App) waitCommand(op *v1.Operation) string {
	return fmt.Sprintf("holdfast %soperation wait %d", Either(a.Site == "", "", "site run "+a.Site+" "), op.GetId())
}

func Clipped(s string, most int) string {
	r := []rune(s)
	if len(r) <= most {
		return s
	}
	return strings.TrimRight(string(r[:most-1]), " ") + "…"
}

func firstLine(s string) string {
	line, more, _ := strings.Cut(s, "\n")
	if more != "" {
		line += " …"
	}
	return line
}

// OperationName says in words what an operation is.
func OperationName(o *v1.Operation) string { return apiview.OrderName(o) }
