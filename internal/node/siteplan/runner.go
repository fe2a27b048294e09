package siteplan

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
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
	Now    func() time.Time
}

// Do records a change that [Next] has returned. If that begins a step, it carries the step out and records the result.
func (r Runner) Do(ctx context.Context, run *v1.PlanRun, c *statepb.PlanChange) error {
	if err := r.Record(ctx, c); err != nil || c.GetNode() == "" {
		return err
	}
	step, _ := apiview.PresentStep(run)
	message, err := r.carryOut(ctx, run, step)
	if ctx.Err() != nil { // a person has decided, or the node ends
		return ctx.Err()
	}
	result := &statepb.PlanChange{
		Number: run.GetNumber(), BaseRevision: c.GetBaseRevision() + 1, State: apiview.PlanDone, Message: message,
	}
	if err != nil {
		result.State, result.Message = apiview.PlanFailed, err.Error()
	}
	// Only this node knows the result, so an election must not lose it.
	return r.persist(ctx, func() (done bool, _ error) { return true, r.Record(ctx, result) })
}

func (r Runner) carryOut(ctx context.Context, run *v1.PlanRun, step *v1.PlanStep) (string, error) {
	if err := r.persist(ctx, func() (bool, error) { return true, r.checkEarlier(ctx, run) }); err != nil {
		return "", fmt.Errorf("it has not begun, because %w", err)
	}
	switch step.GetKind() {
	case Verify:
		return "", nil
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

// checkEarlier fails if a tier is no longer as the earlier steps have left it (O4). People and other plans may have
// moved it while this one waited.
func (r Runner) checkEarlier(ctx context.Context, run *v1.PlanRun) error {
	_, number := apiview.PresentStep(run)
	last := map[string]*v1.PlanStep{}
	for _, step := range run.GetSteps()[:number] {
		if step.GetKind() != Run && step.GetKind() != Confirm {
			last[step.GetGroup()] = step
		}
	}
	for _, group := range state.SortedKeys(last) {
		step := last[group]
		if step.GetState() != apiview.PlanDone {
			continue
		}
		g, err := globalGroup(ctx, r.Sites, step.GetSite(), group)
		switch holder := groupAt(g, g.GetHolder()); {
		case err != nil:
			return err
		case step.GetKind() != Stop && !isOnline(g, step.GetSite()):
			return fmt.Errorf("%s is no longer online at site %s", group, step.GetSite())
		case step.GetKind() == Stop && holder.GetActive() && holder.GetCurrent() && holder.GetSite() != step.GetSite():
			return fmt.Errorf("%s runs at site %s again", group, holder.GetSite())
		}
	}
	return nil
}

func isOnline(g *v1.GlobalGroup, site string) bool { return len(groupAt(g, site).GetNodes()) > 0 }

// persist repeats a try until it is done, or has failed for too long.
func (r Runner) persist(ctx context.Context, try func() (done bool, _ error)) error {
	for worked := r.Now(); ; {
		done, err := try()
		switch {
		case err == nil && done:
			return nil
		case err == nil:
			worked = r.Now()
		case r.Now().Sub(worked) >= patience:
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
		switch holder := g.GetHolder(); {
		case err != nil:
		case isOnline(g, step.GetSite()):
			op = &v1.Operation{State: done, Message: "it is online at site " + step.GetSite()}
		case holder != "" && !groupAt(g, holder).GetCurrent(): // O3
			err = fmt.Errorf("site %s does not answer. If it is lost, cancel the run and run the plan again", holder)
		default:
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
		holder := g.GetHolder()
		if holder != step.GetSite() && groupAt(g, holder).GetCurrent() && !isOnline(g, step.GetSite()) {
			return false, fmt.Errorf("site %s answers again: cancel the run, and run the plan again", holder)
		}
		return isOnline(g, step.GetSite()), err
	})
	return fmt.Sprintf("%s is online at site %s", step.GetGroup(), step.GetSite()), err
}
