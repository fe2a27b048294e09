package kit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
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

// OperationName says in words what an operation is.
func OperationName(o *v1.Operation) string {
	at := func(word string) string {
		if o.GetNode() == "" {
			return ""
		}
		return " " + word + " " + o.GetNode()
	}
	switch o.GetKind() {
	case v1.OperationKind_OPERATION_KIND_GROUP_ONLINE:
		return "online group " + o.GetGroup() + at("on")
	case v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE:
		return "offline group " + o.GetGroup() + at("on")
	case v1.OperationKind_OPERATION_KIND_GROUP_SWITCH:
		return "switch group " + o.GetGroup() + at("to")
	case v1.OperationKind_OPERATION_KIND_SITE_SWITCH:
		return "switch group " + o.GetGroup() + " to site " + o.GetSite()
	case v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE:
		return "migrate group " + o.GetGroup() + at("to")
	case v1.OperationKind_OPERATION_KIND_RESOURCE_ONLINE:
		return "online resource " + o.GetResource() + at("on")
	case v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE:
		return "offline resource " + o.GetResource() + at("on")
	case v1.OperationKind_OPERATION_KIND_NODE_STOP:
		if o.GetDetach() {
			return "stop node " + o.GetNode() + ", detaching its groups"
		}
		return "stop node " + o.GetNode()
	case v1.OperationKind_OPERATION_KIND_NODE_EVACUATE:
		return "evacuate node " + o.GetNode()
	case v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION:
		return "action " + o.GetAction() + " of resource " + o.GetResource() + at("on")
	}
	return "operation"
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
		return OperationFailure(end, p.last != "")
	}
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

// OperationFailure tells a refusal, which has changed nothing, from a failure. An offline that has set its hold has
// changed something, even if it never showed progress.
func OperationFailure(op *v1.Operation, progressed bool) *Failure {
	f := &Failure{Code: errcode.Conflict, Message: OperationName(op) + " was refused: " + op.GetMessage()}
	moved := op.GetKind() == v1.OperationKind_OPERATION_KIND_SITE_SWITCH // its refusals come before it begins
	if progressed || moved || strings.Contains(op.GetMessage(), op.GetGroup()+state.HeldBut) {
		f = &Failure{Code: errcode.Failed, Message: OperationName(op) + " failed: " + op.GetMessage()}
	}
	if op.GetGroup() != "" {
		f.Next = "holdfast explain group " + op.GetGroup() + " says more"
	}
	return f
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

func (a *App) OperationCommand() *cobra.Command {
	number := func(s string) (uint64, error) {
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil || n == 0 {
			return 0, Usage("%q is not an operation number; holdfast operation list shows them", s)
		}
		return n, nil
	}
	show := a.WithOutput(&cobra.Command{
		Use: "show NUMBER", Short: "Show an operation", Args: Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *Client, args []string) error {
			id, err := number(args[0])
			if err != nil {
				return err
			}
			m, err := Call(ctx, c, c.Operations.Get, &v1.GetOperationRequest{Id: id})
			if err != nil {
				return err
			}
			o := m.GetOperation()
			return a.Show("operation/1", o, func(w io.Writer) {
				Heading(w, m.GetSource())
				Pairs(w, [][2]string{{"Operation", fmt.Sprintf("%d, %s", o.GetId(), OperationName(o))},
					{"State", Word(o.GetState())}, {"Message", o.GetMessage()},
					{"Progress", m.GetProgress()}, {"Begun", Clock(o.GetStartedMs())},
					{"Ended", Clock(o.GetEndedMs())}}...)
			})
		}),
	})
	w := &Waiting{}
	wait := a.WithOutput(&cobra.Command{
		Use: "wait NUMBER", Short: "Follow an operation to its end", Args: Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *Client, args []string) error {
			id, err := number(args[0])
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, &v1.Operation{Id: id}, w, "")
		}),
	})
	wait.Flags().DurationVar(&w.Timeout, "timeout", 0, "wait no longer than this (default: as long as it takes)")
	all := false
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the operations that run, or all that are kept", Args: Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *Client, _ []string) error {
			m, err := Call(ctx, c, c.Operations.List, &v1.ListOperationsRequest{All: all})
			if err != nil {
				return err
			}
			return a.Show("operations/1", m, func(w io.Writer) {
				Heading(w, m.GetSource())
				rows := [][]string{{"ID", "WHAT", "STATE", "BEGUN", "ENDED", "NOTE"}}
				for _, o := range m.GetOperations() {
					rows = append(rows, []string{fmt.Sprint(o.GetId()), OperationName(o), Word(o.GetState()),
						Clock(o.GetStartedMs()), Clock(o.GetEndedMs()), firstLine(o.GetMessage())})
				}
				Table(w, rows...)
			})
		}),
	})
	list.Flags().BoolVar(&all, "all", false, "include finished operations")
	return Grouped(&cobra.Command{Use: "operation", Short: "List, follow and cancel running operations"},
		list, show, wait, a.cancelCommand(number))
}
