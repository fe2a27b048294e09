package fscmd

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// rehearseMount has the planner simulate the steps of [run.mount].
func (r run) rehearseMount(ctx context.Context, only []string) error {
	q := &v1.SimulateRequest{}
	failure := conflict("%s would not be mounted on all of these nodes", r.fs.GetVolume())
	var nodeOfStep, changes []string
	for _, m := range r.inTurn(only) {
		changes = append(changes, foresee(m, only, true))
		if isLeftOut(m, only) {
			continue
		}
		if m.GetState() == "offline" || m.GetState() == "faulted" {
			failure.Faults = append(failure.Faults, r.obstacles(ctx, m.GetNode(), m.GetMountPoint())...)
		}
		at := &v1.GroupOnNodeName{Group: m.GetGroup(), Node: m.GetNode(), Propagate: true}
		if m.GetState() == "faulted" {
			q.Steps = append(q.Steps, &v1.SimulateStep{Step: &v1.SimulateStep_Clear{Clear: at}})
			nodeOfStep = append(nodeOfStep, m.GetNode())
		}
		q.Steps = append(q.Steps, &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: at}})
		nodeOfStep = append(nodeOfStep, m.GetNode())
	}
	if len(q.Steps) == 0 {
		return r.ShowRehearsal(changes)
	}
	answer, err := kit.Call(ctx, r.cluster, r.cluster.Simulate.Simulate, q)
	if err != nil {
		return err
	}
	for i, step := range answer.GetSteps() {
		if step.GetNote() != "" {
			failure.Faults = append(failure.Faults, nodeOfStep[i]+": "+step.GetNote())
		}
	}
	if len(failure.Faults) > 0 {
		return failure
	}
	return r.ShowRehearsal(changes)
}

// foreseeUnmount makes the checks of [run.unmount].
func (r run) foreseeUnmount(ctx context.Context, only []string) error {
	shared, err := r.groupsOfOthers(ctx)
	if err != nil {
		return err
	}
	if err := r.rehearseUnmount(ctx, only, shared); err != nil {
		return err
	}
	var changes []string
	for _, m := range r.inTurn(only) {
		changes = append(changes, foresee(m, only, false))
	}
	return r.ShowRehearsal(changes)
}

// foresee what a node would do.
func foresee(m *v1.ClusterFSMount, only []string, mounts bool) string {
	switch {
	case isLeftOut(m, only):
		return m.GetNode() + " is away, and would be left out."
	case m.GetMounted() == mounts:
		return fmt.Sprintf("%s has %s %s already.", m.GetNode(), m.GetMountPoint(),
			kit.Either(mounts, "mounted", "unmounted"))
	}
	return fmt.Sprintf("%s would %s %s.", m.GetNode(), kit.Either(mounts, "mount", "unmount"), m.GetMountPoint())
}
