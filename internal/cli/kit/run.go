package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const (
	// runPatience is how long a command waits for a daemon that has died during a run.
	runPatience = time.Minute
	// cancelPatience is how long an interrupted command waits for its run to end.
	cancelPatience = 10 * time.Second
)

// Plan asks a daemon what it would do for a request. preview gets the plan's result, unless it is nil.
func Plan(ctx context.Context, c *Client, request, preview proto.Message) (*v1.Run, error) {
	packed, err := anypb.New(request)
	if err != nil {
		return nil, Usage("%v", err)
	}
	m, err := c.Runs.Plan(ctx, &v1.PlanRunRequest{Request: packed})
	if err != nil {
		return nil, c.runFailed(err)
	}
	return m.GetRun(), unpack(m.GetRun(), preview)
}

func (c *Client) runFailed(err error) error {
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return c.HandBack()
	}
	return c.Failed(err)
}

func unpack(run *v1.Run, into proto.Message) error {
	if into == nil || run.GetResult() == nil {
		return nil
	}
	return run.GetResult().UnmarshalTo(into)
}

// WritePlan prints the risks and notes of a plan.
func WritePlan(w io.Writer, plan *v1.Run) {
	for _, line := range append(apiview.Risks(plan), plan.GetNotes()...) {
		fmt.Fprintln(w, line)
	}
}

// Run has a daemon carry a request out, and follows that. accepted is the plan whose risks a person has accepted, if
// any. result gets that of the run, unless it is nil. An interrupt cancels the run, and a deadline does not.
func (a *App) Run(
	ctx context.Context, c *Client, request proto.Message, accepted *v1.Run, result proto.Message,
) (*v1.Run, error) {
	packed, err := anypb.New(request)
	if err != nil {
		return nil, Usage("%v", err)
	}
	q := &v1.StartRunRequest{Request: packed, Consent: accepted.GetDigest(), Id: apiclient.NewRunID()}
	f := &follower{App: a, c: c, run: &v1.Run{Id: q.Id}}
	if _, err = c.Runs.Start(ctx, q); err != nil {
		err = c.runFailed(err)
	} else {
		err = f.follow(ctx)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = &Failure{Code: errcode.WaitedTooLong, Message: "operation " + q.Id + " has not ended yet",
			Next: "it continues; follow it with: holdfast operation wait " + q.Id}
	} else if err != nil && terminated(ctx) {
		err = &Failure{Code: errcode.Unknown, Message: "the command was terminated"}
	} else if err != nil && ctx.Err() != nil {
		err = f.cancel(ctx)
	}
	if HasCode(err, errcode.Unknown) {
		return nil, FailureOf(err).Then("it may go on: see holdfast operation show " + q.Id)
	}
	if err != nil {
		return nil, err
	}
	return f.run, cmp.Or(unpack(f.run, result), runFailure(f.run))
}

// runFailure is nil for a run that is done.
func runFailure(run *v1.Run) error {
	switch run.GetState() {
	case v1.Run_STATE_DONE:
		return nil
	case v1.Run_STATE_WAITING:
		return &Failure{Code: errcode.WaitedTooLong, Next: run.GetNextStep(),
			Message: "operation " + run.GetId() + " waits for a person: " + apiview.Progress(run)}
	}
	return &Failure{Code: cmp.Or(run.GetErrorCode(), errcode.Failed), Next: run.GetNextStep(), Faults: run.GetFaults(),
		Message: cmp.Or(run.GetMessage(), apiview.State(run.GetState())), Tags: errtag.FromWire(run.GetErrorTags(), "")}
}

// A follower prints what a run says.
type follower struct {
	*App
	c   *Client
	run *v1.Run
	// steps: progress names each step, and not only what one waits for.
	steps bool
	said  []string
}

// follow the run until it ends or waits for a person. It outlasts a restart of the daemon.
func (f *follower) follow(ctx context.Context) error {
	p := &Progress{A: f.App}
	defer p.End()
	pauses := backoff.Doubling(5*time.Millisecond, PollEvery)
	for answered := time.Now(); ; {
		m, err := Call(ctx, f.c, f.c.Runs.Get, &v1.GetRunRequest{Id: f.run.GetId()})
		switch {
		case err == nil:
			f.run, answered = m.GetRun(), time.Now()
			f.print(p)
			if f.run.GetState() != v1.Run_STATE_RUNNING {
				return nil
			}
		case ctx.Err() != nil:
		case HasCode(err, errcode.NotFound) && f.run.GetKind() == apiview.KindTask:
			return err
		case time.Since(answered) > runPatience:
			return &Failure{Code: errcode.Unknown, Message: "the end of the operation is not known: " + err.Error()}
		default:
			p.Show("the daemon does not answer; asking again")
		}
		if retry.Sleep(ctx, pauses.Next()) != nil {
			return ctx.Err()
		}
	}
}

func (f *follower) print(p *Progress) {
	for _, note := range f.run.GetNotes() {
		if !slices.Contains(f.said, note) {
			f.said = append(f.said, note)
			p.End()
			fmt.Fprintln(f.Err, note)
		}
	}
	if f.steps {
		p.ShowCalmly(apiview.Progress(f.run))
	} else {
		p.ShowCalmly(f.run.GetProgress().GetText())
	}
}

// cancel the run of a command that was interrupted. It returns nil if the run has come to its own end first.
func (f *follower) cancel(ctx context.Context) error {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelPatience)
	defer stop()
	_, err := Call(ctx, f.c, f.c.Runs.Cancel, &v1.CancelRunRequest{Id: f.run.GetId()})
	if HasCode(err, errcode.NotFound) || f.follow(ctx) != nil {
		return &Failure{Message: "interrupted", Next: "holdfast operation list shows whether it goes on"}
	}
	if f.run.GetState() == v1.Run_STATE_CANCELLED {
		return &Failure{Message: "interrupted", Next: "holdfast operation show " + f.run.GetId() + " says what is done"}
	}
	return nil
}
