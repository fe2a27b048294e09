package clusterops

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// RiskAllStop is the code of a risk. Consent to it lapses, so no run stops a cluster that has been restarted since.
const RiskAllStop = "all-groups-stop"

// planStop takes no lock: a repeated holdfast cluster destroy joins in with the run of an interrupted one.
func planStop(ctx context.Context, e *operation.Env, _ *v1.StopAllGroupsRequest) (*operation.Plan, error) {
	groups, err := groupsToStop(ctx, e)
	if err != nil {
		return nil, err
	}
	p := &operation.Plan{Title: "stop all groups"}
	p.Risk(RiskAllStop, "", "All groups stop, and stay offline.")
	p.Step("stop", "take the groups offline", func(ctx context.Context) error {
		result := &v1.ListOperationsResponse{}
		for _, g := range groups {
			op, err := stop(ctx, e, g.GetName())
			if err != nil {
				return err
			}
			result.Operations = append(result.Operations, op)
		}
		e.Conclude(result, "all groups are offline")
		return nil
	})
	return p, rehearseStop(ctx, e, groups)
}

func mayRun(on *v1.GroupOnNodeInfo) bool {
	return on.State != v1.GroupState_GROUP_STATE_OFFLINE && on.State != v1.GroupState_GROUP_STATE_FAULTED
}

// groupsToStop are those that may run, each before those that it depends on.
func groupsToStop(ctx context.Context, e *operation.Env) (groups []*v1.GroupInfo, _ error) {
	config, err := configuration(ctx, e)
	if err != nil {
		return nil, err
	}
	m, err := operation.Ask[v1.ListGroupsResponse](ctx, e.Cluster, &v1.ListGroupsRequest{})
	for _, name := range slices.Backward(apiview.ChildrenFirst(config, named.Names(m.GetGroups()))) {
		if g := named.Find(m.GetGroups(), name); slices.ContainsFunc(g.GetNodes(), mayRun) {
			groups = append(groups, g)
		}
	}
	return groups, err
}

func rehearseStop(ctx context.Context, e *operation.Env, groups []*v1.GroupInfo) error {
	q := &v1.RehearseOperationsRequest{}
	for _, g := range groups {
		for _, on := range g.GetNodes() {
			if on.GetDetached() {
				return failure.Conflict("no group was stopped, because %s runs on %s, which is detached", g.Name,
					on.Node).
					Then("start Holdfast there first")
			}
			if mayRun(on) && on.State != v1.GroupState_GROUP_STATE_UNKNOWN {
				q.Operations = append(q.Operations, offlineOf(g.GetName(), on.Node))
			}
		}
	}
	m, err := operation.Ask[v1.RehearseOperationsResponse](ctx, e.Cluster, q)
	for i, why := range m.GetRefusals() {
		if why != "" {
			return failure.Conflict("no group was stopped, because %s can't be: %s", q.Operations[i].Group, why)
		}
	}
	return err
}

// stop a group. If two runs give the order at once, the second takes the place of the first.
func stop(ctx context.Context, e *operation.Env, group string) (*v1.Operation, error) {
	op, err := orderOffline(ctx, e, group)
	if err != nil {
		return nil, err
	}
	op, err = follow(ctx, e, op, true)
	if err == nil {
		return op, nil
	}
	if other, _ := running(ctx, e, offlineOf(group, "")); other != nil { // else the first failure counts
		return follow(ctx, e, other, true)
	}
	return nil, err
}
