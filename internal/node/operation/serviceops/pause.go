package serviceops

// A pause holds a service offline, so that the cluster neither retries nor moves it. Steps then bring only its disks or
// its file system online, as resources: so a node that loses its lease lets go of them as usual.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

const stopStep, startStep = "stop", "start"

// Pauses says whether an open run has stopped its service. Nobody else may start or stop that meanwhile.
func Pauses(run *v1.Run) bool {
	return named.Find(run.GetSteps(), stopStep).GetState() > v1.Run_STATE_PLANNED &&
		named.Find(run.GetSteps(), startStep).GetState() != v1.Run_STATE_DONE
}

// shouldRun: it runs, or only a fault keeps it from that (L3).
func (r *run) shouldRun() bool {
	hasFailed := slices.ContainsFunc(r.info.GetNodes(), (*v1.GroupOnNodeInfo).GetFaulted)
	isActive := r.info.GetState() != v1.GroupState_GROUP_STATE_OFFLINE
	return r.decide("should run", !r.info.GetHeldOffline() && (isActive || hasFailed))
}

// mayPause refuses what a pause would not leave as it is.
func (r *run) mayPause() error {
	switch {
	case r.Resumed():
	case r.info.GetFrozen():
		return failure.Conflict("%s is frozen", r.name).Then("run holdfast group unfreeze " + r.name)
	case r.info.GetState() == v1.GroupState_GROUP_STATE_PARTIAL:
		return failure.Conflict("only a part of %s runs", r.name).
			Then(fmt.Sprintf("run holdfast group online %s or holdfast group offline %[1]s first", r.name))
	}
	return nil
}

// pause adds steps between a stop and a start.
func (r *run) pause(addSteps func()) {
	r.Remember("home", r.info.GetNode())
	r.result.Interrupts = r.shouldRun()
	stop, start := "stop "+r.name, "start "+r.name
	if !r.shouldRun() {
		stop, start = "keep "+r.name+" stopped", "release its disks"
	}
	r.plan.ByHand = "see holdfast service show " + r.name
	r.step(stopStep, stop, r.stop)
	addSteps()
	r.step(startStep, start, r.endPause)
	if r.shielded != "" {
		r.step("unshield", "let site "+r.shielded+" take over again, once it has caught up", r.unshield)
	}
	r.plan.Cleanup = r.cleanUp
}

// cleanUp ends the pause of a run that has failed or was cancelled.
func (r *run) cleanUp(ctx context.Context) error {
	if !r.Begun(stopStep) || r.Done(startStep) {
		return r.unshield(ctx)
	}
	if err := r.read(ctx); err != nil {
		return err
	}
	if !r.info.GetHeldOffline() {
		return r.unshield(ctx)
	}
	if err := r.undoGuarded(ctx); err != nil {
		return err
	}
	if err := r.undoRestore(ctx); err != nil {
		return fmt.Errorf("%s stays stopped, and may have the snapshot's data: %w", r.name, err)
	}
	// The data are whole, even if the start fails. A shield that stayed would name a snapshot that lacks later writes.
	return errors.Join(r.leavePause(ctx), r.unshield(ctx))
}

func (r *run) leavePause(ctx context.Context) error {
	if err := r.endPause(ctx); err != nil {
		return fmt.Errorf("the start of %s has failed: %w", r.name, err)
	}
	if r.shouldRun() {
		r.Say("%s runs again.", r.name)
	}
	return nil
}

// order gives the planner an order, and waits for its end. R is the answer to the request.
func order[R any, Answer interface {
	*R
	GetOperation() *v1.Operation
}](ctx context.Context, r *run, request proto.Message) error {
	answer, err := operation.Ask[R](ctx, r.cluster, request)
	if err != nil {
		return err
	}
	op := Answer(answer).GetOperation()
	if op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
		op, err = r.Await(ctx, r.cluster, op)
	}
	if err == nil && op.GetState() != v1.OperationState_OPERATION_STATE_DONE {
		return operation.Refuse(errcode.Failed, "see holdfast explain group "+r.name, "%s", op.GetMessage())
	}
	return err
}

// settle waits for an order of an earlier attempt. The cluster would refuse another one meanwhile.
func (r *run) settle(ctx context.Context) error {
	return r.Until(ctx, func() (bool, error) {
		err := r.readState(ctx)
		return r.info.GetOperation() == 0, err
	})
}

func (r *run) stop(ctx context.Context) error {
	if err := r.settle(ctx); err != nil {
		return err
	}
	return order[v1.OfflineGroupResponse](ctx, r, &v1.OfflineGroupRequest{Group: r.name})
}

func (r *run) endPause(ctx context.Context) error {
	if !r.shouldRun() {
		return r.stop(ctx)
	}
	var node string
	err := r.persist(ctx, func() (err error) {
		node, err = r.place(ctx)
		return err
	})
	if err != nil || r.isOnline() {
		return err
	}
	return order[v1.OnlineGroupResponse](ctx, r, &v1.OnlineGroupRequest{Group: r.name, Node: node})
}

// place clears the faults, and returns the node for the next step: that which has a part of the service, else that
// which had it, else any.
func (r *run) place(ctx context.Context) (string, error) {
	if err := r.settle(ctx); err != nil {
		return "", err
	}
	if r.hasFault() {
		if err := operation.Tell(ctx, r.cluster, &v1.ClearGroupRequest{Group: r.name}); err != nil {
			return "", err
		}
	}
	status, err := r.status(ctx)
	if err != nil {
		return "", err
	}
	for _, node := range slices.Concat(r.info.GetActiveOn(), []string{r.Remember("home", "")}, r.main.GetSystemList()) {
		if r.isReady(status, node) {
			return node, nil
		}
	}
	return "", fmt.Errorf("no node is ready for %s", r.name)
}

// hasFault of the group or of a resource. One that a step has brought online by itself faults without its group.
func (r *run) hasFault() bool {
	isFaulted := func(on *v1.ResourceOnNode) bool {
		return on.GetStatus().GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
	}
	for _, resource := range r.resources {
		if slices.ContainsFunc(resource.GetNodes(), isFaulted) {
			return true
		}
	}
	return slices.ContainsFunc(r.info.GetNodes(), (*v1.GroupOnNodeInfo).GetFaulted)
}

// isReady: the node runs, has looked for the service, and has the parallel groups that this needs.
func (r *run) isReady(status *v1.StatusResponse, node string) bool {
	for _, d := range r.main.GetDependsOn() {
		isLocal := d.GetLocation() == v1.GroupDependency_LOCAL && d.GetCategory() != v1.GroupDependency_OFFLINE
		child := onNode(named.Find(status.GetGroups(), d.GetGroup()), node)
		if isLocal && child.GetState() != v1.GroupState_GROUP_STATE_ONLINE {
			return false
		}
	}
	n := named.Find(status.GetNodes(), node)
	return n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && onNode(r.info, node).GetProbed()
}

func onNode(g *v1.GroupInfo, node string) *v1.GroupOnNodeInfo {
	for _, on := range g.GetNodes() {
		if on.GetNode() == node {
			return on
		}
	}
	return nil
}

// How much of a paused service a step needs.
type depth bool

const unmounted, mounted depth = false, true

var errStarted = errors.New("somebody has started the service meanwhile")

// reach the data of a paused service, and return the node that has them.
func (r *run) reach(ctx context.Context, d depth) (node string, err error) {
	if !r.info.GetHeldOffline() {
		return "", errStarted // L4
	}
	err = r.persist(ctx, func() error {
		if node, err = r.place(ctx); err != nil {
			return err
		}
		if err := r.setResource(ctx, r.name+"-disks", node, true); err != nil {
			return err
		}
		if err := r.setResource(ctx, recipe.RoleOf(r.name), node, true); err != nil {
			return err
		}
		if _, err := r.volume().Shared(ctx); err != nil { // a guest has no such resource
			return err
		}
		return r.setResource(ctx, r.name+"-files", node, d == mounted)
	})
	return node, err
}

// setResource brings one online or offline, if the service has it.
func (r *run) setResource(ctx context.Context, name, node string, online bool) error {
	i := slices.IndexFunc(r.resources, func(x *v1.ResourceInfo) bool { return x.GetResource().GetName() == name })
	if i < 0 {
		return nil
	}
	isOnline := slices.ContainsFunc(r.resources[i].GetNodes(), func(on *v1.ResourceOnNode) bool {
		return on.GetNode() == node && on.GetStatus().GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
	})
	switch {
	case isOnline == online:
		return nil
	case online:
		q := &v1.OnlineResourceRequest{Group: r.name, Resource: name, Node: node}
		return order[v1.OnlineResourceResponse](ctx, r, q)
	}
	q := &v1.OfflineResourceRequest{Group: r.name, Resource: name, Node: node}
	return order[v1.OfflineResourceResponse](ctx, r, q)
}

// awaitOnline waits for a service that the cluster moves.
func (r *run) awaitOnline(ctx context.Context) error {
	return r.persist(ctx, func() error {
		if err := r.settle(ctx); err != nil {
			return err
		}
		return r.requireOnline()
	})
}

// withDisks makes a step that needs the disk group imported, whether the service runs or is paused.
func (r *run) withDisks(do func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) (err error) {
		if r.Begun(stopStep) && !r.Begun(startStep) {
			_, err = r.reach(ctx, unmounted)
		} else if !r.standsBy() { // there the carrier has them
			err = r.awaitOnline(ctx)
		}
		if err != nil {
			return err
		}
		return do(ctx)
	}
}

func planRestart(ctx context.Context, e *operation.Env, q *v1.RestartServiceRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, "restart", q.GetName())
	if err != nil {
		return nil, err
	}
	if r.storage() == recipe.Local {
		return nil, failure.Conflict("%s has a copy of its own on each node", r.name).
			Then("restart them one by one; see docs/tasks/postgresql-copies.md")
	}
	if err := r.mayPause(); err != nil && r.info.GetFrozen() { // a restart completes one that runs in part
		return nil, err
	}
	r.decide("should run", true)
	r.pause(func() {})
	return r.concluded("%s runs again", r.name)
}
