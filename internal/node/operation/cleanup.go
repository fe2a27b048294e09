package operation

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// CleanupStep is the name under which [Plan.Cleanup] is recorded.
const CleanupStep = "(clean up)"

// failureKey has, in a run's memory, why it cleans up.
const failureKey = "(failure)"

// cleanUp after a run that has failed or was cancelled, and end it. From here on, no attempt takes another step.
func (e *Env) cleanUp(life context.Context, cause error) {
	if e.cleanup == nil {
		e.end(life, cause)
		return
	}
	run := e.record.Run
	e.Remember(failureKey, cause.Error())
	run.Steps = slices.DeleteFunc(run.Steps, func(s *v1.RunStep) bool { return s.Name == CleanupStep })
	step := &v1.RunStep{Name: CleanupStep, Title: "clean up", State: v1.Run_STATE_RUNNING}
	run.Steps = append(run.Steps, step)
	if e.save(life) != nil {
		return // another attempt has it, or will
	}
	err := e.cleanup(life)
	for end := e.Now().Add(planPatience); Unanswered(err) && e.Now().Before(end); err = e.cleanup(life) {
		if e.Sleep(life, retryPause) != nil || e.save(life) != nil {
			return
		}
	}
	switch {
	case life.Err() != nil:
		return
	case err != nil:
		e.Say("The cleanup has failed: %v", err)
	default:
		step.State = v1.Run_STATE_DONE
	}
	e.end(life, cause)
}

// cleanUpAgain is cleanUp for a daemon that has no plan yet.
func (e *Env) cleanUpAgain(life context.Context, cause error) {
	if e.record.Memory[cleansUpKey] == "" || e.record.Attempt > 2*mostAttempts {
		e.end(life, cause)
		return
	}
	p, err := e.planAgain(life)
	if life.Err() != nil {
		return
	}
	if err != nil {
		e.Say("It can't clean up: %v", err)
	} else {
		e.cleanup = p.Cleanup
	}
	e.cleanUp(life, cause)
}
