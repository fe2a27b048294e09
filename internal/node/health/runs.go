package health

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// remindOfRun is how long an unfinished operation is told, unless it is repeated.
const remindOfRun = 7 * 24 * time.Hour

// runs finds the operations that have ended half way, by an interruption or among risky steps.
func (j *judge) runs() {
	repeated := map[string]bool{}
	for _, record := range slices.Backward(j.GetRuns()) {
		run := record.GetRun()
		unfinished := !state.IsOpen(record) && run.GetState() != v1.Run_STATE_DONE && !repeated[run.GetTitle()]
		repeated[run.GetTitle()] = true
		a := args{"name": run.GetId(), "title": run.GetTitle()}
		isDone := func(s *v1.RunStep) bool { return s.GetState() == v1.Run_STATE_DONE }
		matters := record.GetAttempt() > 0 || len(run.GetRisks()) > 0 && slices.ContainsFunc(run.GetSteps(), isDone)
		switch {
		case !unfinished:
		case run.GetKind() == RotateAll:
			j.add(secretsRemain, a)
		case matters && j.Now.Sub(time.UnixMilli(run.GetEndedMs())) < remindOfRun:
			j.add(runUnfinished, a)
		}
	}
}

// RotateAll is the kind of operation that follows a theft.
const RotateAll = "rotate-all"
