package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The record of a plan's run. Only its present step changes, and each change names the revision before it. So no two
// nodes begin one step, and a late result changes nothing. Package node/siteplan carries the steps out.

// The state has at most so many runs that have not ended, and keeps so many that have.
const mostOpenPlans, keptPlans = 20, 30

// PlanRunOf a number; nil: the state has none.
func PlanRunOf(s *pb.State, number uint64) *v1.PlanRun {
	for _, run := range s.GetSites().GetPlans() {
		if run.GetNumber() == number {
			return run
		}
	}
	return nil
}

// MayRunPlan says why a run can't begin beside the others; nil: it can.
func MayRunPlan(s *pb.State, run *v1.PlanRun) *Refused {
	groups, open := map[string]bool{}, 0
	for _, step := range run.GetSteps() {
		groups[step.GetGroup()] = step.GetGroup() != ""
	}
	for _, other := range s.GetSites().GetPlans() {
		if step, _ := apiview.PresentStep(other); step == nil {
			continue
		}
		open++
		if slices.ContainsFunc(other.Steps, func(step *v1.PlanStep) bool { return groups[step.GetGroup()] }) {
			return refuse(CodeConflict, "run %d of plan %s has one of these groups, and has not ended: "+
				"holdfast site plan show %[1]d", other.GetNumber(), other.GetName())
		}
	}
	if open >= mostOpenPlans {
		return refuse(CodeConflict, "%d plans have not ended: holdfast site plan list shows them", open)
	}
	return nil
}

func (a *applier) beginPlan(c *v1.PlanRun) *Refused {
	if len(c.GetSteps()) == 0 {
		return refuse(CodeInvalid, "the plan has no steps")
	}
	if refused := MayRunPlan(a.s, c); refused != nil {
		return refused
	}
	sites, run := a.s.Sites, proto.CloneOf(c)
	run.Number, run.State, run.StartedMs = 1, apiview.PlanRunning, a.c.GetTimeMs()
	if n := len(sites.Plans); n > 0 {
		run.Number = sites.Plans[n-1].GetNumber() + 1
	}
	surplus := len(sites.Plans) - keptPlans
	sites.Plans = slices.DeleteFunc(sites.Plans, func(old *v1.PlanRun) bool {
		surplus--
		step, _ := apiview.PresentStep(old)
		return surplus >= 0 && step == nil
	})
	sites.Plans = append(sites.Plans, run)
	return nil
}

func (a *applier) changePlan(c *pb.PlanChange) *Refused {
	run := PlanRunOf(a.s, c.GetNumber())
	step, number := apiview.PresentStep(run)
	if step == nil || run.GetRevision() != c.GetBaseRevision() {
		return refuse(CodeStale, "run %d has gone on meanwhile: holdfast site plan show %[1]d", c.GetNumber())
	}
	now := a.c.GetTimeMs()
	run.Revision++
	step.State, step.Message = c.GetState(), c.GetMessage()
	switch run.State = apiview.PlanRunning; step.State {
	case apiview.PlanRunning, apiview.PlanWaiting:
		step.Node, step.StartedMs, step.EndedMs = c.GetNode(), now, 0
	case apiview.PlanFailed, apiview.PlanDone, apiview.PlanSkipped, apiview.PlanCancelled:
		step.EndedMs = now
	}
	next, _ := apiview.PresentStep(run)
	switch {
	case step.State == apiview.PlanWaiting || step.State == apiview.PlanFailed:
		run.State = step.State
		a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.plan-waits", "", "run %d of plan %s waits at step %d: %s",
			run.GetNumber(), run.GetName(), number, step.GetMessage())
	case step.State == apiview.PlanCancelled || next == nil:
		run.State, run.EndedMs = apiview.PlanDone, now
		if step.State == apiview.PlanCancelled {
			run.State = apiview.PlanCancelled
		}
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.plan-ended", "", "run %d of plan %s is %s",
			run.GetNumber(), run.GetName(), run.GetState())
	}
	return nil
}
