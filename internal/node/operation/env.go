package operation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
)

// A Target is who answers a call. The zero value is this node's clusterd.
type Target struct {
	// Volumes: vold.
	Volumes    bool
	Site, Node string
}

// A World is all that an operation can see and do.
type World interface {
	// Call the procedure that takes the request, with the rights of a caller. It fails with an [*Error].
	Call(ctx context.Context, as *v1.RunCaller, to Target, request, answer proto.Message) error
	Now() time.Time
	// Sleep fails if ctx ends first.
	Sleep(ctx context.Context, d time.Duration) error
}

// A Daemon answers calls.
type Daemon func(ctx context.Context, request, answer proto.Message) error

// Ask a daemon. The request's type chooses the procedure, whose answer must be an R.
func Ask[R any](ctx context.Context, d Daemon, request proto.Message) (*R, error) {
	answer := new(R)
	if err := d(ctx, request, any(answer).(proto.Message)); err != nil {
		return nil, err
	}
	return answer, nil
}

// Tell is Ask without the answer.
func Tell(ctx context.Context, d Daemon, request proto.Message) error { return d(ctx, request, nil) }

// A Probe finds out how far a step is. The driver calls it beside the step, when somebody asks.
type Probe func(context.Context) *v1.RunProgress

// An Env is what a plan and its steps work with.
type Env struct {
	// Cluster and Volumes are the daemons of this machine.
	Cluster, Volumes Daemon

	runner  *Runner
	record  *v1.RunRecord
	probe   Probe
	cleanup func(context.Context) error
}

// mostNotes of a run are kept.
const mostNotes = 200

func (r *Runner) env(record *v1.RunRecord) *Env {
	e := &Env{runner: r, record: record}
	e.Cluster = e.At(Target{})
	e.Volumes = e.At(Target{Volumes: true})
	return e
}

// At returns any daemon.
func (e *Env) At(to Target) Daemon {
	as := e.record.GetCaller()
	return func(ctx context.Context, request, answer proto.Message) error {
		return e.runner.World.Call(ctx, as, to, request, answer)
	}
}

// Site is another cluster; without a name, this one.
func (e *Env) Site(name string) Daemon { return e.At(Target{Site: name}) }

// Node answers the calls that are about one machine.
func (e *Env) Node(name string) Daemon { return e.At(Target{Node: name}) }

// Now is the time of day.
func (e *Env) Now() time.Time { return e.runner.World.Now() }

// Sleep fails if ctx ends first.
func (e *Env) Sleep(ctx context.Context, d time.Duration) error { return e.runner.World.Sleep(ctx, d) }

// ID is empty until the run has begun.
func (e *Env) ID() string { return e.record.Run.Id }

func (e *Env) step(name string) *v1.RunStep {
	for _, s := range e.record.Run.Steps {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// Resumed says whether the run has been interrupted.
func (e *Env) Resumed() bool { return e.record.Attempt > 0 }

// Begun tells a plan whether a step may have had its effect.
func (e *Env) Begun(step string) bool { return e.step(step).GetState() > v1.Run_STATE_PLANNED }

// Done says whether a step has ended.
func (e *Env) Done(step string) bool { return e.step(step).GetState() == v1.Run_STATE_DONE }

// Remember returns the first value that the run has given for a key. It is recorded before the next step.
func (e *Env) Remember(key, value string) string {
	if first, ok := e.record.Memory[key]; ok {
		return first
	}
	if e.record.Memory == nil {
		e.record.Memory = map[string]string{}
	}
	e.record.Memory[key] = value
	return value
}

// Attempt a plan. If it fails, the run forgets what it has remembered meanwhile, so that the next one decides anew.
func (e *Env) Attempt(plan func() (*Plan, error)) (*Plan, error) {
	before := maps.Clone(e.record.Memory)
	p, err := plan()
	if err != nil {
		e.record.Memory = before
	}
	return p, err
}

// Say something that stays in the record.
func (e *Env) Say(format string, args ...any) {
	run, note := e.record.Run, fmt.Sprintf(format, args...)
	if len(run.Notes) < mostNotes && !slices.Contains(run.Notes, note) {
		run.Notes = append(run.Notes, note)
	}
	e.ShowBy(e.probe)
}

// Show what the step does or waits for now.
func (e *Env) Show(text string) {
	e.ShowBy(func(context.Context) *v1.RunProgress { return &v1.RunProgress{Text: text} })
}

// ShowBy is Show for a step that spends its time in one call.
func (e *Env) ShowBy(probe Probe) {
	e.probe = probe
	if e.runner.Show != nil {
		e.runner.Show(e.record.Run.Id, slices.Clone(e.record.Run.Notes), probe)
	}
}

// Conclude sets the result of the run, which may be nil, and the sentence with which it ends.
func (e *Env) Conclude(result proto.Message, format string, args ...any) {
	e.record.Run.Result = packed(result)
	e.record.Run.Message = fmt.Sprintf(format, args...)
}

// Until calls ask until that is done or fails.
func (e *Env) Until(ctx context.Context, ask func() (done bool, err error)) error {
	pauses := backoff.Doubling(10*time.Millisecond, 200*time.Millisecond)
	for {
		if done, err := ask(); done || err != nil {
			return err
		}
		if err := e.runner.World.Sleep(ctx, pauses.Next()); err != nil {
			return err
		}
	}
}

// Await the end of an order to the planner. The caller judges how it has ended.
func (e *Env) Await(ctx context.Context, at Daemon, op *v1.Operation) (*v1.Operation, error) {
	err := e.Until(ctx, func() (bool, error) {
		m, err := Ask[v1.GetOperationResponse](ctx, at, &v1.GetOperationRequest{Id: op.GetId()})
		if err != nil {
			return false, err
		}
		op = m.GetOperation()
		e.Show(m.GetProgress())
		return op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING, nil
	})
	return op, err
}
