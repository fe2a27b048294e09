package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

const (
	// mostDelay is how long a run may stand still. After that its facts are old, and so is the consent to its risks:
	// a lost site may have been back, or a person may have decided otherwise, and no new plan would show that.
	mostDelay = 10 * time.Second
	// planPatience is how long a resumed run waits for a plan. After a crash, daemons and disk groups come back first.
	planPatience = 30 * time.Second
	// mostAttempts end a run that is interrupted again and again, perhaps by its own doing.
	mostAttempts = 5
	retryPause   = 500 * time.Millisecond
)

var (
	errSuperseded = errors.New("another attempt has the run")
	errDelayed    = Refuse(errcode.Unknown, "repeat the command", "the steps could not be recorded in time")
)

// CarryOut a run that has begun, and record its end. life is that of the daemon: when it ends, the run stays open for
// the next. ctx lies within it, and ends with [ErrCancelled] to interrupt a step.
func (d *Draft) CarryOut(life, ctx context.Context) {
	d.env.finish(life, ctx, d.env.takeSteps(ctx, d.plan, d.made))
}

// Resume a run that nobody carries out, as CarryOut does. It does nothing if the record has changed.
func (r *Runner) Resume(life, ctx context.Context, record *v1.RunRecord) {
	if record.GetFormat() != state.RunFormat {
		return // a node of a newer release will
	}
	e := r.env(proto.CloneOf(record))
	e.record.Revision++
	e.record.Attempt++
	kind, _, _ := r.Kinds.Of(record.Request) // planning reports the error
	if !kind.Pinned && record.Request != nil {
		e.record.Run.Node = r.Node
	}
	if r.Store.Put(life, e.record) != nil {
		return
	}
	switch {
	case record.Request == nil: // a Journal's
		e.end(life, e.stoppedAtStep("it was interrupted"))
	case e.record.Run.Node != r.Node:
		e.end(life, Refuse(errcode.Failed, record.Memory[byHandKey], "node %s has left during it", record.Run.Node))
	case record.Run.CancelAsked:
		e.cleanUpAgain(life, ErrCancelled)
	case e.Begun(CleanupStep):
		e.cleanUpAgain(life, Refuse(errcode.Failed, "", "%s", record.Memory[failureKey]))
	case e.record.Attempt > mostAttempts:
		e.cleanUpAgain(life,
			Refuse(errcode.Failed, "see the daemon's log", "it was interrupted %d times", e.record.Attempt))
	default:
		e.finish(life, ctx, e.goOn(ctx))
	}
}

// finish an attempt that has ended with err. Another follows if a daemon was only away.
func (e *Env) finish(life, ctx context.Context, err error) {
	if err != nil && errors.Is(context.Cause(ctx), ErrCancelled) {
		e.record.Run.NextStep = ErrorOf(err).Next // it may name what a step could not clear away
		err = ErrCancelled
	}
	_, isFinal := errors.AsType[final](err)
	switch {
	case life.Err() != nil, errors.Is(err, errSuperseded):
	case Unanswered(err) && !isFinal && e.record.Attempt < mostAttempts:
		e.Say("A step was interrupted: %v", err)
		if e.runner.World.Sleep(life, retryPause) == nil && e.save(life) == nil {
			e.runner.Resume(life, ctx, e.record)
		}
	case err != nil:
		e.cleanUp(life, err)
	default:
		e.end(life, nil)
	}
}

// final is an error that has been waited out already.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// goOn after an interruption: O4.
func (e *Env) goOn(ctx context.Context) error {
	p, err := e.planAgain(ctx)
	if err != nil {
		return final{fmt.Errorf("it was interrupted, and can't go on: %w", err)}
	}
	run := e.record.Run
	accepted := identities(run.Risks)
	added := slices.DeleteFunc(p.risks, func(r *v1.Risk) bool { return slices.Contains(accepted, identity(r)) })
	if len(added) > 0 {
		return unaccepted(errcode.Stale, "it was interrupted, and now has risks that nobody has accepted", added)
	}
	now := e.Now()
	if len(accepted) > 0 && now.Sub(e.lastAtWork()).Abs() > mostDelay {
		return Refuse(errcode.Stale, askAgain, "it was interrupted, and the consent to its risks is too old")
	}
	for _, s := range run.Steps {
		isNeeded := slices.ContainsFunc(p.steps, func(planned step) bool { return planned.name == s.Name })
		if s.State == v1.Run_STATE_RUNNING && !isNeeded {
			s.State = v1.Run_STATE_DONE
		}
	}
	e.listSteps(p)
	return e.takeSteps(ctx, p, now)
}

// Keys of the memory that no kind uses.
const (
	// atWorkKey has the time at which the run was last known to be at work, in Unix milliseconds.
	atWorkKey   = "(at work)"
	byHandKey   = "(by hand)"
	cleansUpKey = "(cleans up)"
)

func (e *Env) lastAtWork() time.Time {
	ms, _ := strconv.ParseInt(e.record.Memory[atWorkKey], 10, 64) // it is unset before the first step
	return time.UnixMilli(max(ms, e.record.Run.StartedMs))
}

func (e *Env) planAgain(ctx context.Context) (*Plan, error) {
	kind, q, err := e.runner.Kinds.Of(e.record.Request)
	if err != nil {
		return nil, err
	}
	for began := e.Now(); ; {
		p, err := kind.plan(ctx, e, q)
		if err == nil || e.Now().Sub(began).Abs() > planPatience {
			return p, err
		}
		e.Show("interrupted, and waiting: " + err.Error())
		if err := e.runner.World.Sleep(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// takeSteps of a plan that was made at the time last.
func (e *Env) takeSteps(ctx context.Context, p *Plan, last time.Time) error {
	e.cleanup = p.Cleanup
	for _, s := range p.steps {
		if e.Done(s.name) && !s.again {
			continue
		}
		if err := e.announce(ctx, e.step(s.name), last); err != nil {
			return err
		}
		e.ShowBy(nil)
		if err := s.do(ctx); err != nil {
			return err
		}
		e.step(s.name).State = v1.Run_STATE_DONE
		last = e.Now()
	}
	if p.Conclusion != nil {
		p.Conclusion()
	}
	return nil
}

// announce a step, and fail unless it may begin: O2.
func (e *Env) announce(ctx context.Context, s *v1.RunStep, last time.Time) error {
	delete(e.record.Memory, atWorkKey)
	e.Remember(atWorkKey, fmt.Sprint(last.UnixMilli()))
	before := s.State
	s.State = v1.Run_STATE_RUNNING
	err := e.save(ctx)
	switch {
	case err != nil:
	case e.record.Run.CancelAsked:
		err = ErrCancelled
	case e.Now().Sub(last).Abs() > mostDelay:
		err = errDelayed
	default:
		return nil
	}
	s.State = before
	return err
}

// save the record, however long that takes.
func (e *Env) save(ctx context.Context) error {
	for {
		err := e.trySave(ctx)
		if err == nil || errors.Is(err, errSuperseded) || HasCode(err, errcode.Invalid) {
			return err
		}
		e.Show("waiting until the operation can be recorded: " + err.Error())
		if err := e.runner.World.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

func (e *Env) trySave(ctx context.Context) error {
	stored, err := e.runner.read(ctx, e.record.Run.Id)
	if err != nil {
		return err
	}
	if !state.IsOpen(stored) || stored.Attempt != e.record.Attempt {
		return errSuperseded
	}
	e.record.Revision = stored.Revision + 1
	e.record.Run.CancelAsked = stored.Run.CancelAsked
	return e.runner.Store.Put(ctx, e.record)
}

// end the run: O5.
func (e *Env) end(life context.Context, err error) {
	run := e.record.Run
	switch {
	case err == nil:
		run.State = v1.Run_STATE_DONE
	case errors.Is(err, ErrCancelled):
		run.State, run.Message = v1.Run_STATE_CANCELLED, "cancelled; what it has done stays"
	default:
		f := ErrorOf(err)
		run.State, run.Message = v1.Run_STATE_FAILED, strings.ToValidUTF8(f.Message, "?")
		run.ErrorCode, run.NextStep, run.Faults, run.ErrorTags = f.Code, f.Next, f.Faults, f.Tags.Wire()
	}
	for _, s := range run.Steps {
		if s.State == v1.Run_STATE_RUNNING {
			s.State = run.State
		}
	}
	run.EndedMs = e.Now().UnixMilli()
	request := e.record.Request
	e.record.Request, e.record.Memory = nil, nil
	unsaved := e.save(life)
	if HasCode(unsaved, errcode.Invalid) {
		run.Result, run.Faults, run.Message = nil, nil, fmt.Sprintf("%.1000s", run.Message)
		run.Notes = []string{"The details of the result are too large to be kept."}
		unsaved = e.save(life) // else the next daemon ends it
	}
	if unsaved == nil && run.State == v1.Run_STATE_FAILED && e.runner.Failed != nil {
		e.runner.Failed(e.record, request)
	}
}
