package runhost

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
)

// Work that keeps records of its own, in the form of a run.

// What the ids of such runs begin with. An order to the planner has only its number.
const (
	TaskPrefix  = "task-"
	PlanPrefix  = "plan-"
	DrillPrefix = "drill-"
)

var (
	orderStates = map[v1.OperationState]v1.Run_State{
		v1.OperationState_OPERATION_STATE_RUNNING: v1.Run_STATE_RUNNING,
		v1.OperationState_OPERATION_STATE_DONE:    v1.Run_STATE_DONE,
		v1.OperationState_OPERATION_STATE_FAILED:  v1.Run_STATE_FAILED,
	}
	planStates = map[string]v1.Run_State{
		apiview.PlanPending:   v1.Run_STATE_PLANNED,
		apiview.PlanRunning:   v1.Run_STATE_RUNNING,
		apiview.PlanWaiting:   v1.Run_STATE_WAITING,
		apiview.PlanFailed:    v1.Run_STATE_WAITING, // a person repeats or skips the step
		apiview.PlanDone:      v1.Run_STATE_DONE,
		apiview.PlanSkipped:   v1.Run_STATE_CANCELLED,
		apiview.PlanCancelled: v1.Run_STATE_CANCELLED,
	}
	drillStates = map[string]v1.Run_State{
		apiview.DrillRunning:   v1.Run_STATE_RUNNING,
		apiview.DrillPassed:    v1.Run_STATE_DONE,
		apiview.DrillFailed:    v1.Run_STATE_FAILED,
		apiview.DrillCancelled: v1.Run_STATE_CANCELLED,
	}
)

// OfOrder shows an order to the planner.
func OfOrder(op *v1.Operation) *v1.Run {
	return &v1.Run{Id: fmt.Sprint(op.Id), Kind: "order", Title: apiview.OrderName(op), State: orderStates[op.State],
		Message: op.Message, StartedMs: op.StartedMs, EndedMs: op.EndedMs, CancelAsked: op.Cancelled}
}

// OfTask shows a copy or a scrub. It is gone once it has ended.
func OfTask(t *v1.TaskInfo) *v1.Run {
	run := &v1.Run{Id: TaskPrefix + t.Id, Kind: apiview.KindTask, Title: t.Kind + " " + t.Volume,
		State: v1.Run_STATE_RUNNING, StartedMs: t.Started.AsTime().UnixMilli(),
		Progress: &v1.RunProgress{Done: t.Done, Total: t.Total}}
	if t.Paused || t.Obstacle != "" {
		run.State, run.Progress.Text = v1.Run_STATE_WAITING, cmp.Or(t.Obstacle, "paused")
	}
	return run
}

// OfPlan shows the run of a site plan.
func OfPlan(r *v1.PlanRun) *v1.Run {
	run := &v1.Run{Id: fmt.Sprint(PlanPrefix, r.Number), Kind: "site-plan", State: planStates[r.State],
		Title: "move " + r.Name + " to site " + r.ToSite, User: r.User, StartedMs: r.StartedMs, EndedMs: r.EndedMs}
	for _, s := range r.Steps {
		run.Steps = append(run.Steps, &v1.RunStep{Title: apiview.PlanStep(s), State: planStates[s.State]})
	}
	if step, _ := apiview.PresentStep(r); step != nil {
		run.Node, run.Progress = step.Node, &v1.RunProgress{Text: step.Message}
		run.NextStep = fmt.Sprint("holdfast site plan show ", r.Number)
	}
	return run
}

// OfDrill shows the drill of a site.
func OfDrill(d *v1.SiteDrill) *v1.Run {
	return &v1.Run{Id: fmt.Sprint(DrillPrefix, d.Number), Kind: "site-drill", Title: "drill group " + d.Group,
		State: drillStates[d.State], Message: d.Message, Node: d.Node, StartedMs: d.StartedMs, EndedMs: d.EndedMs,
		CancelAsked: d.CancelAsked}
}

// Sort runs by their beginning.
func Sort(runs []*v1.Run) {
	slices.SortStableFunc(runs, func(a, b *v1.Run) int { return cmp.Compare(a.StartedMs, b.StartedMs) })
}

// Find a run in a list.
func Find(runs []*v1.Run, id string) (*v1.Run, error) {
	for _, run := range runs {
		if run.Id == id {
			return run, nil
		}
	}
	return nil, NotFound(id)
}
