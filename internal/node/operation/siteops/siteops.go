// Package siteops has the operations about sites and replicas: takeovers, elections, joins and repairs.
package siteops

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Codes of risks.
const (
	// RiskRunsTwice: the group may still run at another site.
	RiskRunsTwice = "runs-twice"
	// RiskOldData: this site is known to lack what another has written.
	RiskOldData = "old-data"
	// RiskWritesLost: writes that only another site has no longer count.
	RiskWritesLost = "writes-lost"
	// RiskGroupStops at another site.
	RiskGroupStops = "group-stops"
	// RiskRepair is one that vold names for a repair or a resynchronisation.
	RiskRepair = "repair"
)

// stepStart orders the group online. The planner does the rest, and records it as an operation of its own.
const stepStart = "start"

func refusal(next, format string, args ...any) error {
	return operation.Refuse(errcode.Conflict, next, format, args...)
}

// lookAtGroup returns the name of this site, and a global group; nil: there is none.
func lookAtGroup(ctx context.Context, e *operation.Env, group string) (here string, _ *v1.GlobalGroup, _ error) {
	global, err := operation.Ask[v1.ListGlobalResponse](ctx, e.Cluster, &v1.ListGlobalRequest{})
	if len(global.GetSites()) > 0 {
		here = global.Sites[0].GetName()
	}
	return here, apiview.GlobalGroup(global, group), err
}

// replicasOf a group, each as DISKGROUP or DISKGROUP/REPLICA.
func replicasOf(ctx context.Context, e *operation.Env, group string) ([]string, error) {
	shown, err := operation.Ask[v1.ShowGroupResponse](ctx, e.Cluster, &v1.ShowGroupRequest{Group: group})
	return state.ReplicasOf(shown.GetConfiguration()), err
}

func showReplica(ctx context.Context, e *operation.Env, replica string) (*v1.ReplicaInfo, error) {
	q := &v1.ShowReplicaRequest{}
	q.Group, q.Replica, _ = strings.Cut(replica, "/")
	m, err := operation.Ask[v1.ShowReplicaResponse](ctx, e.Volumes, q)
	return m.GetReplica(), err
}

func nameOf(r *v1.ReplicaInfo) string { return path.Join(r.GetGroup(), r.GetName()) }

// takeReplica gives the order, and shows how far the replay of a bunker's log is.
func takeReplica(
	ctx context.Context, e *operation.Env, q *v1.TakeoverReplicaRequest,
) (*v1.TakeoverReplicaResponse, error) {
	began := e.Now()
	e.ShowBy(func(ctx context.Context) *v1.RunProgress {
		if e.Now().Sub(began) < time.Second {
			return nil
		}
		r, _ := showReplica(ctx, e, path.Join(q.Group, q.Replica)) // the order itself reports what fails
		if r.GetReplay() == nil {
			return nil
		}
		text := fmt.Sprintf("replaying the log of bunker %s: %s left, %s", r.Replay.GetBunker(),
			human.Size(r.Replay.GetMissingBytes()), r.Replay.GetObstacle())
		return &v1.RunProgress{Text: strings.TrimSuffix(text, ", ")}
	})
	return operation.Ask[v1.TakeoverReplicaResponse](ctx, e.Volumes, q)
}

// takeStep is takeReplica as a step.
func takeStep(e *operation.Env, q *v1.TakeoverReplicaRequest) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := takeReplica(ctx, e, q)
		return err
	}
}

// ordersOf a group that still run.
func ordersOf(ctx context.Context, at operation.Daemon, group string) ([]*v1.Operation, error) {
	m, err := operation.Ask[v1.ListOperationsResponse](ctx, at, &v1.ListOperationsRequest{})
	return slices.DeleteFunc(m.GetOperations(), func(op *v1.Operation) bool { return op.GetGroup() != group }), err
}

// orderOnline first lets the group's other operations end: the site may have begun to start it by itself.
func orderOnline(ctx context.Context, e *operation.Env, q *v1.OnlineGroupRequest) error {
	orders, err := ordersOf(ctx, e.Cluster, q.Group)
	if err != nil {
		return err
	}
	for _, op := range orders {
		if op.GetKind() == v1.OperationKind_OPERATION_KIND_GROUP_ONLINE {
			leaveTo(e, "", op)
			return nil
		}
		if _, err := e.Await(ctx, e.Cluster, op); err != nil {
			return err
		}
	}
	m, err := operation.Ask[v1.OnlineGroupResponse](ctx, e.Cluster, q)
	if err == nil {
		leaveTo(e, "", m.GetOperation())
	}
	return err
}

// leaveTo concludes a run with the operation that starts its group.
func leaveTo(e *operation.Env, site string, op *v1.Operation) {
	e.Conclude(&v1.SiteOutcome{Operation: op, Site: site}, "operation %d of %s is to start %s", op.GetId(),
		cmp.Or(site, "this site"), op.GetGroup())
}
