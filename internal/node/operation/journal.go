package operation

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A Journal records a run that nobody may resume: its steps run a user's scripts, and its request has secrets. So the
// record has no request. After an interruption the run ends with its step, and a person repeats the command.
type Journal struct {
	env *Env
	// life is that of the daemon.
	life context.Context
}

// Journal records a run, of which the caller gives the id, the kind, the title and the titles of the steps.
func (r *Runner) Journal(life, ctx context.Context, as *v1.RunCaller, run *v1.Run) (*Journal, error) {
	run.State, run.User, run.Node, run.StartedMs = v1.Run_STATE_RUNNING, as.GetWho(), r.Node, r.World.Now().UnixMilli()
	for i, s := range run.Steps {
		s.Name, s.State = fmt.Sprint(i+1), v1.Run_STATE_PLANNED
	}
	record := &v1.RunRecord{Format: state.RunFormat, Revision: 1, Run: run, Caller: as}
	return &Journal{r.env(record), life}, r.Store.Put(ctx, record)
}

// Take a step once it is recorded. probe says how far it is.
func (j *Journal) Take(ctx context.Context, number int, probe Probe, do func() error) error {
	s := j.env.record.Run.Steps[number]
	if err := j.env.announce(ctx, s, j.env.Now()); err != nil {
		return err
	}
	j.env.ShowBy(probe)
	if err := do(); err != nil {
		return err
	}
	s.State = v1.Run_STATE_DONE
	return nil
}

// End the run so. The reason of a failure is left out, since a script's output may have secrets.
func (j *Journal) End(how v1.Run_State) {
	switch {
	case j.life.Err() != nil && how != v1.Run_STATE_DONE: // the next daemon finds it interrupted
	case how == v1.Run_STATE_DONE:
		j.env.end(j.life, nil)
	case how == v1.Run_STATE_CANCELLED:
		j.env.end(j.life, ErrCancelled)
	default:
		j.env.end(j.life, j.env.stoppedAtStep("it has failed"))
	}
}

func (e *Env) stoppedAtStep(how string) error {
	for _, s := range e.record.Run.Steps {
		if s.State != v1.Run_STATE_DONE {
			how += fmt.Sprintf(" at the step %q", s.Title)
			break
		}
	}
	return Refuse(errcode.Failed, "repeat the command: it finds out what is done", "%s", how)
}
