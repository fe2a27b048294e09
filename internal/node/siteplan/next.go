package siteplan

import (
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Decisions of a person.
const (
	Continue = apiview.DecideContinue
	Skip     = apiview.DecideSkip
	Cancel   = apiview.DecideCancel
)

// Next says what a node records about a run that it is not working on; nil: nothing. If the change begins a step, the
// node carries that out once the change is committed.
func Next(s *statepb.State, run *v1.PlanRun, node string, leads bool) *statepb.PlanChange {
	step, _ := apiview.PresentStep(run)
	switch {
	case step == nil:
		return nil
	case step.GetState() == apiview.PlanPending && leads:
		return begin(run, step, node)
	case !isCarriedOut(step):
		return nil
	case step.GetNode() == node:
		return interrupted(run, step, "clusterd on "+node+" has lost track of it")
	case leads && state.MemberOf(s, step.GetNode()) == nil:
		return interrupted(run, step, step.GetNode()+" has left the cluster")
	}
	return nil
}

// isCarriedOut says whether a node works on a step. It does for a takeover, which ends when the group is online.
func isCarriedOut(step *v1.PlanStep) bool {
	return step.GetState() == apiview.PlanRunning ||
		step.GetState() == apiview.PlanWaiting && step.GetKind() == Takeover
}

func change(run *v1.PlanRun, to, message string) *statepb.PlanChange {
	return &statepb.PlanChange{Number: run.GetNumber(), BaseRevision: run.GetRevision(), State: to, Message: message}
}

func begin(run *v1.PlanRun, step *v1.PlanStep, node string) *statepb.PlanChange {
	c := change(run, apiview.PlanRunning, "")
	switch step.GetKind() {
	case Confirm:
		return change(run, apiview.PlanWaiting, "confirm this: "+step.GetText())
	case Takeover: // O3
		c.State = apiview.PlanWaiting
		c.Message = fmt.Sprintf("run holdfast site takeover %s at site %s; the plan then goes on by itself",
			step.GetGroup(), step.GetSite())
	}
	c.Node = node
	return c
}

// interrupted begins a step again, unless it is a script (O2).
func interrupted(run *v1.PlanRun, step *v1.PlanStep, why string) *statepb.PlanChange {
	if step.GetKind() != Run {
		return change(run, apiview.PlanPending, "")
	}
	return change(run, apiview.PlanFailed, why+", so the script may have done all, a part or nothing")
}

// Steer returns the change for a person's decision, or says why it does not fit.
func Steer(run *v1.PlanRun, q *v1.SteerPlanRequest, who string) (*statepb.PlanChange, error) {
	step, number := apiview.PresentStep(run)
	switch {
	case step == nil:
		return nil, fmt.Errorf("run %d is %s already", run.GetNumber(), run.GetState())
	case q.GetDecision() == Cancel:
		return change(run, apiview.PlanCancelled, "cancelled by "+who), nil
	case q.GetDecision() != Continue && q.GetDecision() != Skip:
		return nil, fmt.Errorf("the decision must be %s, %s or %s", Continue, Skip, Cancel)
	case int(q.GetStep()) != number:
		return nil, fmt.Errorf("run %d is at step %d, and not at step %d", run.GetNumber(), number, q.GetStep())
	case step.GetState() != apiview.PlanWaiting && step.GetState() != apiview.PlanFailed:
		return nil, fmt.Errorf("step %d waits for no person", number)
	case q.GetDecision() == Skip:
		return change(run, apiview.PlanSkipped, "skipped by "+who), nil
	case step.GetKind() == Confirm:
		return change(run, apiview.PlanDone, "confirmed by "+who), nil
	case step.GetState() == apiview.PlanWaiting:
		return nil, fmt.Errorf("step %d needs no confirmation: %s", number, step.GetMessage())
	}
	return change(run, apiview.PlanPending, ""), nil
}

// Command records a change.
func Command(c *statepb.PlanChange) *statepb.Command {
	sites := &statepb.ChangeSites{What: &statepb.ChangeSites_ChangePlan{ChangePlan: c}}
	return &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: sites}}
}
