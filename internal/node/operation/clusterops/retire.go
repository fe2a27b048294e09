package clusterops

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A retirement is holdfast node leave --remove.
type retirement struct {
	*operation.Env
	node string
}

func planRetirement(ctx context.Context, e *operation.Env, q *v1.RetireNodeRequest) (*operation.Plan, error) {
	r := retirement{e, q.GetNode()}
	p := &operation.Plan{Title: "stop and remove the node " + r.node, Lock: "node/" + r.node}
	n, err := r.info(ctx)
	switch {
	case e.Begun("remove") && operation.HasCode(err, errcode.NotFound):
		return p, nil
	case err != nil:
		return nil, err
	case n.GetSelf() && !e.Resumed(): // a run that it has inherited passes on to the next leader
		return nil, failure.Conflict("%s can't remove itself: its daemon ends when it leaves", r.node).
			Then("run this on another node, or name its API with --api")
	}
	if !e.Resumed() {
		if err := r.requireOtherCopies(ctx); err != nil {
			return nil, err
		}
	}
	p.Step("leave", "move its groups away, and let it leave", r.leave)
	p.Step("remove", "remove it", func(ctx context.Context) error { return r.remove(ctx, false) })
	return p, r.remove(ctx, true)
}

// requireOtherCopies of the node's volumes. A copy that is catching up counts, since the stop waits for it.
func (r retirement) requireOtherCopies(ctx context.Context) error {
	m, err := operation.Ask[v1.ListResourcesResponse](ctx, r.Cluster, &v1.ListResourcesRequest{})
	for _, resource := range m.GetResources() {
		for _, on := range resource.GetNodes() {
			sole := state.SoleVolumes(on.GetStatus())
			if on.GetNode() == r.node && len(sole) > 0 && !on.GetStatus().GetCopying() {
				return failure.Conflict("%s has the only complete copy of %s", r.node, human.ShortList(sole, 3)).
					Then("mirror that first; to give the data up, run holdfast node leave and holdfast node remove")
			}
		}
	}
	return err
}

func (r retirement) info(ctx context.Context) (*v1.NodeInfo, error) {
	m, err := operation.Ask[v1.ShowNodeResponse](ctx, r.Cluster, &v1.ShowNodeRequest{Node: r.node})
	return m.GetNode(), err
}

func (r retirement) leave(ctx context.Context) error {
	op, err := r.orderStop(ctx)
	if err != nil {
		return err
	}
	result := &v1.ListOperationsResponse{}
	if op != nil {
		if op, err = follow(ctx, r.Env, op, true); err != nil {
			return err
		}
		result.Operations = append(result.Operations, op)
	}
	r.Conclude(result, "%s was removed; its certificate is refused from now on", r.node)
	return nil
}

// orderStop returns the order by which the node leaves; nil: it has left.
func (r retirement) orderStop(ctx context.Context) (*v1.Operation, error) {
	stop := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_NODE_STOP, Node: r.node}
	if op, err := running(ctx, r.Env, stop); op != nil || err != nil {
		return op, err
	}
	if n, err := r.info(ctx); n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING {
		return nil, err
	}
	m, err := operation.Ask[v1.StopNodeResponse](ctx, r.Cluster, &v1.StopNodeRequest{Node: r.node, Evacuate: true})
	return m.GetOperation(), err
}

func (r retirement) remove(ctx context.Context, dry bool) error {
	return operation.Tell(ctx, r.Cluster, &v1.RemoveNodeRequest{Node: r.node, FromGroups: true, DryRun: dry})
}
