package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// OperationCommand is holdfast operation.
func (a *App) OperationCommand() *cobra.Command {
	return Grouped(&cobra.Command{Use: "operation", Short: "List, follow and cancel running operations"},
		a.listOperationsCommand(), a.onOperation("show ID", "Show an operation", a.showOrder, a.showRun),
		a.waitOperationCommand(), a.cancelCommand())
}

// onOperation makes a command for an order to the planner, which has a number, or for any other run.
func (a *App) onOperation(
	use, short string,
	onOrder func(context.Context, *Client, uint64) error, onRun func(context.Context, *Client, *v1.Run) error,
) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *Client, args []string) error {
			if number, err := strconv.ParseUint(args[0], 10, 64); err == nil && number > 0 {
				return onOrder(ctx, c, number)
			}
			if strings.Index(args[0], "-") < 1 {
				return Usage("%q is not an operation number; holdfast operation list shows them", args[0])
			}
			q := &v1.GetRunRequest{Id: args[0]}
			m, err := Call(ctx, c, c.Runs.Get, q)
			if vold := a.voldInstead(err); vold != nil {
				c = vold
				m, err = Call(ctx, c, c.Runs.Get, q)
			}
			if err != nil {
				return err
			}
			return onRun(ctx, c, m.GetRun())
		}),
	})
}

// voldInstead returns a client of vold if a call has failed because this machine has only that daemon.
func (a *App) voldInstead(err error) *Client {
	if !HasCode(err, errcode.Unreachable) || admin.IsNode() || !a.HasVolumes() {
		return nil
	}
	v, err := a.DialVolumes()
	if err != nil {
		return nil
	}
	return v.Client
}

func (a *App) listOperationsCommand() *cobra.Command {
	all := false
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the operations that run, or all that are kept", Args: Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *Client, _ []string) error {
			m, err := Call(ctx, c, c.Operations.List, &v1.ListOperationsRequest{All: all, EveryKind: true})
			if vold := a.voldInstead(err); vold != nil {
				var own *v1.ListRunsResponse
				own, err = Call(ctx, vold, vold.Runs.List, &v1.ListRunsRequest{All: all})
				m = &v1.ListOperationsResponse{Runs: own.GetRuns()}
			}
			if err != nil {
				return err
			}
			for _, r := range m.GetRuns() {
				r.Result = nil
			}
			for _, gap := range m.GetGaps() {
				fmt.Fprintln(a.Err, "warning:", gap)
			}
			return a.Show("operations/1", m, func(w io.Writer) { writeOperations(w, m) })
		}),
	})
	list.Flags().BoolVar(&all, "all", false, "include finished operations")
	return list
}

func writeOperations(w io.Writer, m *v1.ListOperationsResponse) {
	if m.GetSource() != nil {
		Heading(w, m.GetSource())
	}
	rows := [][]string{{"ID", "WHAT", "STATE", "BEGUN", "ENDED", "NOTE"}}
	for _, r := range m.GetRuns() {
		rows = append(rows, []string{r.GetId(), r.GetTitle(), apiview.State(r.GetState()), Clock(r.GetStartedMs()),
			Clock(r.GetEndedMs()), firstLine(cmp.Or(r.GetMessage(), apiview.Progress(r)))})
	}
	if len(m.GetRuns()) == 0 { // an older release has only these
		for _, o := range m.GetOperations() {
			rows = append(rows, []string{fmt.Sprint(o.GetId()), OperationName(o), Word(o.GetState()),
				Clock(o.GetStartedMs()), Clock(o.GetEndedMs()), firstLine(o.GetMessage())})
		}
	}
	Table(w, rows...)
}

func (a *App) showOrder(ctx context.Context, c *Client, id uint64) error {
	m, err := Call(ctx, c, c.Operations.Get, &v1.GetOperationRequest{Id: id})
	if err != nil {
		return err
	}
	o := m.GetOperation()
	return a.Show("operation/1", o, func(w io.Writer) {
		Heading(w, m.GetSource())
		Pairs(w, [][2]string{{"Operation", fmt.Sprintf("%d, %s", o.GetId(), OperationName(o))},
			{"State", Word(o.GetState())}, {"Message", o.GetMessage()}, {"Progress", m.GetProgress()},
			{"Begun", Clock(o.GetStartedMs())}, {"Ended", Clock(o.GetEndedMs())}}...)
	})
}

func (a *App) showRun(_ context.Context, _ *Client, r *v1.Run) error {
	r.Result = nil // it is for the command that has begun the run
	return a.Show("run/1", r, func(w io.Writer) {
		Pairs(w, [][2]string{{"Operation", r.GetId() + ", " + r.GetTitle()}, {"State", apiview.State(r.GetState())},
			{"Message", r.GetMessage()}, {"Progress", apiview.Progress(r)}, {"To do", r.GetNextStep()},
			{"By", r.GetUser()}, {"Node", r.GetNode()},
			{"Begun", Clock(r.GetStartedMs())}, {"Ended", Clock(r.GetEndedMs())}}...)
		rows := [][]string{{"STEP", "STATE"}}
		for _, s := range r.GetSteps() {
			rows = append(rows, []string{OneLine(s.GetTitle()), apiview.State(s.GetState())})
		}
		Section(w, "Steps", rows...)
		writeLines(w, "Accepted risks", apiview.Risks(r))
		writeLines(w, "Notes", slices.Concat(r.GetNotes(), r.GetFaults()))
	})
}

func writeLines(w io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "\n%s:\n  %s\n", title, strings.Join(lines, "\n  "))
	}
}

func (a *App) waitOperationCommand() *cobra.Command {
	w := &Waiting{}
	onOrder := func(ctx context.Context, c *Client, id uint64) error {
		return a.Finish(ctx, c, &v1.Operation{Id: id}, w, "")
	}
	wait := a.onOperation("wait ID", "Follow an operation to its end", onOrder,
		func(ctx context.Context, c *Client, r *v1.Run) error {
			if w.Timeout > 0 {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, w.Timeout)
				defer cancel()
			}
			return a.awaitRun(ctx, c, r, v1.Run_STATE_DONE)
		})
	wait.Aliases = []string{"watch"}
	wait.Flags().DurationVar(&w.Timeout, "timeout", 0, "wait no longer than this (default: as long as it takes)")
	return wait
}

// awaitRun fails unless it ends as wanted. An interrupt ends only the wait.
func (a *App) awaitRun(ctx context.Context, c *Client, r *v1.Run, want v1.Run_State) error {
	f := &follower{App: a, c: c, run: r, steps: true}
	switch err := f.follow(ctx); {
	case HasCode(err, errcode.NotFound):
		return a.Did(r.GetId(), r.GetTitle()+" has ended; holdfast volume show says how the volume stands")
	case errors.Is(err, context.DeadlineExceeded):
		return &Failure{Code: errcode.WaitedTooLong, Message: r.GetTitle() + " has not ended yet"}
	case err != nil:
		return err
	case f.run.GetState() != want:
		return cmp.Or(runFailure(f.run), error(&Failure{Code: errcode.Failed, Message: "too late: it is done"}))
	}
	f.run.Result = nil
	return a.Show("run/1", f.run, func(w io.Writer) {
		fmt.Fprintln(w, cmp.Or(f.run.GetMessage(), r.GetTitle()+": "+apiview.State(want)))
	})
}
