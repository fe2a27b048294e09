package fsops

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

func planUnmount(ctx context.Context, e *operation.Env, q *v1.UnmountFSRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, q.GetFs())
	if err != nil {
		return nil, err
	}
	name, only := r.fs.GetVolume(), q.GetNodes()
	if unknown := r.unknown(only); len(unknown) > 0 {
		return nil, failure.Usage("%s is not a node of %s", unknown[0], name)
	}
	last, eventsErr := r.lastUnsynced(ctx)
	p := &operation.Plan{Title: "unmount the file system " + name}
	p.Forecast = func(ctx context.Context) error { return r.forecastUnmount(ctx, p, only) }
	p.Step("unmount", "unmount it", func(ctx context.Context) error { return r.unmount(ctx, only) })
	p.Step("confirm", "check that no writes were dropped", func(ctx context.Context) error {
		if eventsErr == nil {
			eventsErr = r.warnOfUnsynced(ctx, last)
		}
		if eventsErr != nil {
			r.Say("warning: the events can't be read, so dropped writes are not shown: %v", eventsErr)
		}
		if err := r.find(ctx, name); err != nil {
			return err
		}
		r.Conclude(nil, "%s is unmounted on %s", name, cmp.Or(strings.Join(only, ", "), "all nodes"))
		return fsconfig.RequireNoLostMount(r.fs, only)
	})
	return p, nil
}

func (r run) unsyncedEvents(ctx context.Context, q *v1.ListEventsRequest) ([]*v1.Event, error) {
	q.Codes = []string{"fs.unsynced"}
	answer, err := operation.Ask[v1.ListEventsResponse](ctx, r.Cluster, q)
	return answer.GetEvents(), err
}

// lastUnsynced is the number of the last such event before the run.
func (r run) lastUnsynced(ctx context.Context) (uint64, error) {
	events, err := r.unsyncedEvents(ctx, &v1.ListEventsRequest{Limit: 1})
	var last uint64
	for _, e := range events {
		last = e.GetNumber()
	}
	last, unreadable := strconv.ParseUint(r.Remember("event", fmt.Sprint(last)), 10, 64)
	return last, cmp.Or(err, unreadable)
}

// warnOfUnsynced names the nodes that have dropped writes after an event.
func (r run) warnOfUnsynced(ctx context.Context, after uint64) error {
	events, err := r.unsyncedEvents(ctx, &v1.ListEventsRequest{After: after})
	for _, e := range events {
		for _, m := range r.fs.GetMounts() {
			if m.GetResource() == e.GetResource() && m.GetNode() == e.GetNode() {
				r.Say("warning: %s", e.GetMessage())
			}
		}
	}
	return err
}

// unmount on the chosen nodes, or on none of them if the cluster would refuse one.
func (r run) unmount(ctx context.Context, only []string) error {
	if err := r.awaitEarlierOrders(ctx); err != nil {
		return err
	}
	shared, err := r.groupsOfOthers(ctx)
	if err != nil {
		return err
	}
	if err := r.rehearseUnmount(ctx, only, shared); err != nil {
		return err
	}
	begin := func(m *v1.ClusterFSMount) (*v1.Operation, error) {
		if shared[m.GetGroup()] {
			offline := &v1.OfflineResourceRequest{Resource: m.GetResource(), Node: m.GetNode()}
			answer, err := operation.Ask[v1.OfflineResourceResponse](ctx, r.Cluster, offline)
			return answer.GetOperation(), err
		}
		offline := &v1.OfflineGroupRequest{Group: m.GetGroup(), Node: m.GetNode()}
		answer, err := operation.Ask[v1.OfflineGroupResponse](ctx, r.Cluster, offline)
		return answer.GetOperation(), err
	}
	if !fsconfig.IsGFS2(r.fs) {
		return r.onEach(ctx, only, "unmounted", begin)
	}
	// All nodes begin at once: a program that waits for a flock ends only after its holder on another node.
	begun, failures := map[string]*v1.Operation{}, map[string]error{}
	for _, m := range fsconfig.Chosen(r.fs, only) {
		if !isLeftOut(m, only) {
			begun[m.GetNode()], failures[m.GetNode()] = begin(m)
		}
	}
	return r.onEach(ctx, only, "unmounted", func(m *v1.ClusterFSMount) (*v1.Operation, error) {
		return begun[m.GetNode()], failures[m.GetNode()]
	})
}

// groupsOfOthers are those that mount other file systems. An unmount must not take them offline as a whole.
func (r run) groupsOfOthers(ctx context.Context) (map[string]bool, error) {
	all, err := operation.Ask[v1.ListClusterFSResponse](ctx, r.Cluster, &v1.ListClusterFSRequest{})
	groups := map[string]bool{}
	for _, fs := range all.GetFileSystems() {
		for _, m := range fs.GetMounts() {
			if fs.GetVolume() != r.fs.GetVolume() {
				groups[m.GetGroup()] = true
			}
		}
	}
	return groups, err
}

func (r run) rehearseUnmount(ctx context.Context, only []string, shared map[string]bool) error {
	q := &v1.RehearseOperationsRequest{}
	for _, m := range r.inTurn(only) {
		op := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: m.Group, Node: m.Node}
		if shared[m.GetGroup()] {
			op.Kind, op.Resource = v1.OperationKind_OPERATION_KIND_RESOURCE_OFFLINE, m.GetResource()
		}
		if !isLeftOut(m, only) {
			q.Operations = append(q.Operations, op)
		}
	}
	answer, err := operation.Ask[v1.RehearseOperationsResponse](ctx, r.Cluster, q)
	if err != nil {
		return err
	}
	refusal := failure.Conflict("%s can't be unmounted, and nothing has changed", r.fs.GetVolume())
	for i, why := range answer.GetRefusals() {
		if why != "" {
			refusal.Faults = append(refusal.Faults, q.Operations[i].GetNode()+": "+why)
		}
	}
	if len(refusal.Faults) > 0 {
		return refusal
	}
	return nil
}
