package fscmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func unmount(a *kit.App) *cobra.Command {
	var only []string
	c := &cobra.Command{
		Use: "unmount FS", Aliases: []string{"umount"}, Short: "Unmount a file system until you mount it again",
		Long: `Unmount a file system until you mount it again. All writes become durable first.
If another site has taken the volume over, they can't, and the command warns of that.
The command ends the programs that still use it. It refuses while groups that depend on it are online.`,
		Args: kit.Args(1, 1),
	}
	c.Flags().StringSliceVar(&only, "nodes", nil, "only on these nodes")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		if unknown := r.unknown(only); len(unknown) > 0 {
			return kit.Usage("%s is not a node of %s", unknown[0], r.fs.GetVolume())
		}
		if a.Rehearses {
			return r.foreseeUnmount(ctx, only)
		}
		where := "all nodes"
		if len(only) > 0 {
			where = strings.Join(only, ", ")
		}
		before, eventsErr := r.unsyncedEvents(ctx, &v1.ListEventsRequest{Limit: 1})
		if err := r.unmount(ctx, only); err != nil {
			return err
		}
		if eventsErr == nil {
			eventsErr = r.warnOfUnsynced(ctx, before)
		}
		if eventsErr != nil {
			fmt.Fprintf(r.Err, "warning: the events can't be read, so dropped writes are not shown: %v\n", eventsErr)
		}
		if err := r.find(ctx, r.fs.GetVolume()); err != nil {
			return err
		}
		if err := r.requireNoLostMount(only); err != nil {
			return err
		}
		return r.Did(r.fs.GetVolume(), fmt.Sprintf("%s is unmounted on %s", r.fs.GetVolume(), where))
	})
}

func (r run) unsyncedEvents(ctx context.Context, q *v1.ListEventsRequest) ([]*v1.Event, error) {
	q.Codes = []string{"fs.unsynced"}
	answer, err := kit.Call(ctx, r.cluster, r.cluster.Events.List, q)
	return answer.GetEvents(), err
}

// warnOfUnsynced names the nodes that have dropped writes since the earlier events.
func (r run) warnOfUnsynced(ctx context.Context, earlier []*v1.Event) error {
	since := &v1.ListEventsRequest{}
	for _, e := range earlier {
		since.After = e.GetNumber()
	}
	events, err := r.unsyncedEvents(ctx, since)
	for _, e := range events {
		for _, m := range r.fs.GetMounts() {
			if m.GetResource() == e.GetResource() && m.GetNode() == e.GetNode() {
				fmt.Fprintln(r.Err, "warning: "+e.GetMessage())
			}
		}
	}
	return err
}

// unmount on the chosen nodes, or on none of them if the cluster would refuse one.
func (r run) unmount(ctx context.Context, only []string) error {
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
			answer, err := kit.Call(ctx, r.cluster, r.cluster.Resources.Offline, offline)
			return answer.GetOperation(), err
		}
		offline := &v1.OfflineGroupRequest{Group: m.GetGroup(), Node: m.GetNode()}
		answer, err := kit.Call(ctx, r.cluster, r.cluster.Groups.Offline, offline)
		return answer.GetOperation(), err
	}
	if !isGFS2(r.fs) {
		return r.onEach(ctx, only, "unmounted", begin)
	}
	// All nodes begin at once: a program that waits for a flock ends only after its holder on another node.
	begun, failures := map[string]*v1.Operation{}, map[string]error{}
	for _, m := range r.chosen(only) {
		if !isLeftOut(m, only) {
			begun[m.GetNode()], failures[m.GetNode()] = begin(m)
		}
	}
	return r.onEach(ctx, only, "unmounted", func(m *v1.ClusterFSMount) (*v1.Operation, error) {
		return begun[m.GetNode()], failures[m.GetNode()]
	})
}

// requireNoLostMount fails while a chosen node that is away may still write to a GFS2.
func (r run) requireNoLostMount(only []string) error {
	for _, m := range r.chosen(only) {
		if isGFS2(r.fs) && m.GetState() == "away" && m.GetSession() != 0 {
			return conflict("%s is away, and may still have %s mounted", m.GetNode(), r.fs.GetVolume()).
				Then(cmp.Or(r.fs.GetTrouble(), "wait until it is fenced or back"))
		}
	}
	return nil
}

// groupsOfOthers are those that mount other file systems. An unmount must not take them offline as a whole.
func (r run) groupsOfOthers(ctx context.Context) (map[string]bool, error) {
	all, err := kit.Call(ctx, r.cluster, r.cluster.ClusterFS.List, &v1.ListClusterFSRequest{})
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
	answer, err := kit.Call(ctx, r.cluster, r.cluster.Operations.Rehearse, q)
	if err != nil {
		return err
	}
	failure := conflict("%s can't be unmounted, and nothing has changed", r.fs.GetVolume())
	for i, why := range answer.GetRefusals() {
		if why != "" {
			why = strings.TrimSuffix(why, ", or add --propagate") // a flag of holdfast group offline
			failure.Faults = append(failure.Faults, q.Operations[i].GetNode()+": "+why)
		}
	}
	if len(failure.Faults) > 0 {
		return failure
	}
	return nil
}
