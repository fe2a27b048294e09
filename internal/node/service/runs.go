package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// keptRuns is how many runs that have ended a node remembers.
const keptRuns = 50

// Runs are those of one node. The zero value is ready.
type Runs struct {
	mu  sync.Mutex
	all []*run
}

type run struct {
	// shown is guarded by the mutex of its Runs.
	shown  *v1.ServiceRun
	cancel context.CancelFunc
}

func (r *run) running() bool { return r.shown.GetState() == v1.ServiceRun_STATE_RUNNING }

// A Recorder records a run as an operation, and then calls do in a goroutine. Its context ends when that is cancelled.
type Recorder func(run *v1.Run, do func(context.Context, *operation.Journal)) error

// Begin carries a plan out, and calls ended with the result. The run outlives ctx, and keeps its values.
func (rs *Runs) Begin(
	ctx context.Context, p *Plan, user string, record Recorder, ended func(*v1.ServiceRun),
) (*v1.ServiceRun, error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, other := range rs.all {
		if other.running() && other.shown.GetService() == p.run.GetService() {
			return nil, operation.Refuse(errcode.Conflict, "wait for its end",
				"%s has begun to %s service %s, and that still runs",
				other.shown.GetUser(), other.shown.GetAction(), other.shown.GetService())
		}
	}
	oldest := slices.IndexFunc(rs.all, func(r *run) bool { return !r.running() })
	if len(rs.all) >= keptRuns && oldest >= 0 {
		rs.all = slices.Delete(rs.all, oldest, oldest+1)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &run{shown: proto.CloneOf(p.run), cancel: cancel}
	r.shown.Id, r.shown.User, r.shown.StartedMs = strings.ToLower(rand.Text()[:12]), user, time.Now().UnixMilli()
	r.shown.State = v1.ServiceRun_STATE_RUNNING
	err := record(asOperation(r.shown), func(recorded context.Context, journal *operation.Journal) {
		recorded, stop := context.WithCancel(recorded)
		defer stop()
		context.AfterFunc(recorded, cancel) // either API may cancel it
		context.AfterFunc(ctx, stop)
		end := rs.carryOut(ctx, p, r.shown, func(i int) error {
			step := r.shown.Steps[i]
			return journal.Take(recorded, i, rs.progress(step), func() error { return rs.take(ctx, step, p.steps[i]) })
		})
		ended(end)
		journal.End(endStates[end.GetState()])
	})
	if err != nil {
		cancel()
		return nil, err
	}
	rs.all = append(rs.all, r)
	return proto.CloneOf(r.shown), nil
}

var endStates = map[v1.ServiceRun_State]v1.Run_State{
	v1.ServiceRun_STATE_DONE:      v1.Run_STATE_DONE,
	v1.ServiceRun_STATE_FAILED:    v1.Run_STATE_FAILED,
	v1.ServiceRun_STATE_CANCELLED: v1.Run_STATE_CANCELLED,
}

func asOperation(r *v1.ServiceRun) *v1.Run {
	run := &v1.Run{Id: "service-" + r.Id, Kind: "service-" + r.Action, Title: r.Action + " service " + r.Service}
	for _, s := range r.Steps {
		run.Steps = append(run.Steps, &v1.RunStep{Title: s.Title})
	}
	return run
}

// progress has no text, which a script may have printed: guests read the list of operations.
func (rs *Runs) progress(step *v1.ServiceStep) operation.Probe {
	return func(context.Context) *v1.RunProgress {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		return &v1.RunProgress{Done: step.Done, Total: step.Total}
	}
}

func (rs *Runs) carryOut(ctx context.Context, p *Plan, shown *v1.ServiceRun, take func(int) error) *v1.ServiceRun {
	var err error
	var step *v1.ServiceStep
	for i := 0; i < len(p.steps) && err == nil; i++ {
		step = shown.Steps[i]
		err = take(i)
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	shown.EndedMs, shown.Pauses = time.Now().UnixMilli(), p.run.GetPauses()
	switch {
	case err == nil:
		shown.State, shown.Message, shown.Client = v1.ServiceRun_STATE_DONE, p.run.GetMessage(), p.run.GetClient()
	case ctx.Err() != nil, errors.Is(err, operation.ErrCancelled):
		shown.State = v1.ServiceRun_STATE_CANCELLED
		shown.Message = fmt.Sprintf("cancelled at the step %q. %s", step.GetTitle(), p.afterFailure)
	default:
		shown.State = v1.ServiceRun_STATE_FAILED
		shown.Message = printable.Line(fmt.Sprintf("could not %s: %v. %s", step.GetTitle(), err, p.afterFailure))
	}
	return proto.CloneOf(shown)
}

func (rs *Runs) take(ctx context.Context, step *v1.ServiceStep, do work) error {
	show := func(state v1.ServiceStep_State, r *v1.WorkResponse) {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		step.State, step.Progress = state, printable.Line(r.GetProgress())
		step.Done, step.Total = r.GetDone(), r.GetTotal()
	}
	show(v1.ServiceStep_STATE_RUNNING, nil)
	err := ctx.Err()
	if err == nil {
		err = do(ctx, func(r *v1.WorkResponse) { show(v1.ServiceStep_STATE_RUNNING, r) })
	}
	if err != nil {
		show(v1.ServiceStep_STATE_FAILED, nil)
		return err
	}
	show(v1.ServiceStep_STATE_DONE, nil)
	return nil
}

// List returns copies, oldest first.
func (rs *Runs) List() (all []*v1.ServiceRun) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		all = append(all, proto.CloneOf(r.shown))
	}
	return all
}

// Get returns a copy; nil if there is no such run.
func (rs *Runs) Get(id string) *v1.ServiceRun {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		if r.shown.GetId() == id {
			return proto.CloneOf(r.shown)
		}
	}
	return nil
}

// Cancel asks a run to end.
func (rs *Runs) Cancel(id string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		if r.shown.GetId() == id {
			r.cancel()
		}
	}
}
