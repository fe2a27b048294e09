package siteplan

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	pollEvery = 100 * time.Millisecond
	// patience outlasts an election at any site. A step fails when its calls have failed for so long.
	patience = 15 * time.Second
)

// A Runner carries steps out on one node.
type Runner struct {
	Sites Sites
	// Record commits a change, or fails.
	Record func(context.Context, *statepb.PlanChange) error
	// Script runs a step's command, and returns the end of its output.
	Script func(context.Context, *v1.PlanRun, *v1.PlanStep) (string, error)
	Sleep  func(context.Context, time.Duration) error
}

// Do records a change that [Next] has returned. If that begins a step, it carries the step out and records the result.
func (r Runner) Do(ctx context.Context, run *v1.PlanRun, c *statepb.PlanChange) error {
	if err := r.Record(ctx, c); err != nil || c.GetNode() == "" {
		return err
	}
	step, _ := state.PresentStep(run)
	message, err := r.carryOut(ctx, run, step)
	if ctx.Err() != nil { // a person has decided, or the node ends
		return ctx.Err()
	}
	result := &statepb.PlanChange{
		Number: run.GetNumber(), BaseRevision: c.GetBaseRevision() + 1, State: state.PlanDone, Message: message,
	}
	if err != nil {
		result.State, result.Message = state.PlanFailed, err.Error()
	}
	// Only this node knows the result, so an election must not lose it.
	return r.persist(ctx, func() (done bool, _ error) { return true, r.Record(ctx, result) })
}

func (r Runner) carryOut(ctx context.Context, run *v1.PlanRun, step *v1.PlanStep) (string, error) {
	switch step.GetKind() {
	case Run:
		return r.Script(ctx, run, step)
	case Stop:
		return r.operate(ctx, step, r.stop)
	case Move:
		return r.operate(ctx, step, r.move)
	case Takeover:
		return r.awaitTakeover(ctx, step)
	}
	return "", fmt.Errorf("this release does not know steps of the kind %q", step.GetKind())
}

// persist repeats a try until it is done, or has failed for too long.
func (r Runner) persist(ctx context.Context, try func() (done bool, _ error)) error {
	for failing := time.Duration(0); ; failing += pollEvery {
		done, err := try()
		switch {
		case err == nil && done:
			return nil
		case err == nil:
			failing = 0
		case failing >= patience:
			return err
		}
		if err := r.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// An order begins an operation at a site. It goes by how things stand, so it can be given again after a crash.
type order func(context.Context, *v1.PlanStep, *v1.GlobalGroup) (site string, _ *v1.Operation, _ error)

func (r Runner) stop(ctx context.Context, step *v1.PlanStep, g *v1.GlobalGroup) (string, *v1.Operation, error) {
	if g.GetHolder() == "" || g.GetHolder() == step.GetSite() {
		return "", &v1.Operation{State: done, Message: "no other site has it any more"}, nil
	}
	op, err := r.Sites.Offline(ctx, g.GetHolder(), step.GetGroup())
	return g.GetHolder(), op, err
}

func (r Runner) move(ctx context.Context, step *v1.PlanStep, g *v1.GlobalGroup) (string, *v1.Operation, error) {
	if g.GetHolder() == "" || g.GetHolder() == step.GetSite() {
		op, err := r.Sites.Online(ctx, step.GetSite(), step.GetGroup())
		return step.GetSite(), op, err
	}
	op, err := r.Sites.Switch(ctx, g.GetHolder(), &v1.SwitchSiteRequest{Group: step.GetGroup(), Site: step.GetSite()})
	return g.GetHolder(), op, err
}

const (
	running = v1.OperationState_OPERATION_STATE_RUNNING
	done    = v1.OperationState_OPERATION_STATE_DONE
)

// operate gives an order, and follows its operation to the end.
func (r Runner) operate(ctx context.Context, step *v1.PlanStep, give order) (string, error) {
	var site string
	var op *v1.Operation
	err := r.persist(ctx, func() (bool, error) {
		g, err := globalGroup(ctx, r.Sites, step.GetSite(), step.GetGroup())
		if err == nil {
			site, op, err = give(ctx, step, g)
		}
		return true, err
	})
	if err == nil && op.GetState() == running {
		id := op.GetId()
		err = r.persist(ctx, func() (_ bool, err error) {
			op, err = r.Sites.Operation(ctx, site, id)
			return op.GetState() != running, err
		})
	}
	if err == nil && op.GetState() != done {
		err = errors.New(op.GetMessage())
	}
	return op.GetMessage(), err
}

func (r Runner) awaitTakeover(ctx context.Context, step *v1.PlanStep) (string, error) {
	err := r.persist(ctx, func() (bool, error) {
		g, err := globalGroup(ctx, r.Sites, step.GetSite(), step.GetGroup())
		return len(groupAt(g, step.GetSite()).GetNodes()) > 0, err
	})
	return fmt.Sprintf("%s is online at site %s", step.GetGroup(), step.GetSite()), err
}
