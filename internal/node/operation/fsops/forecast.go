package fsops

import (
	"context"
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// forecastMount has the planner simulate the steps of [run.mount].
func (r run) forecastMount(ctx context.Context, p *operation.Plan, only []string) error {
	q := &v1.SimulateRequest{}
	refusal := failure.Conflict("%s would not be mounted on all of these nodes", r.fs.GetVolume())
	var nodeOfStep []string
	for _, m := range r.inTurn(only) {
		p.Note("%s", foresee(m, only, true))
		if isLeftOut(m, only) {
			continue
		}
		if m.GetState() == states.MountOffline || m.GetState() == states.MountFaulted {
			refusal.Faults = append(refusal.Faults, r.obstacles(ctx, m.GetNode(), m.GetMountPoint())...)
		}
		at := &v1.GroupOnNodeName{Group: m.GetGroup(), Node: m.GetNode(), Propagate: true}
		if m.GetState() == states.MountFaulted {
			q.Steps = append(q.Steps, &v1.SimulateStep{Step: &v1.SimulateStep_Clear{Clear: at}})
			nodeOfStep = append(nodeOfStep, m.GetNode())
		}
		q.Steps = append(q.Steps, &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: at}})
		nodeOfStep = append(nodeOfStep, m.GetNode())
	}
	if len(q.Steps) == 0 {
		return nil
	}
	answer, err := operation.Ask[v1.SimulateResponse](ctx, r.Cluster, q)
	if err != nil {
		return err
	}
	for i, step := range answer.GetSteps() {
		if step.GetNote() != "" {
			refusal.Faults = append(refusal.Faults, nodeOfStep[i]+": "+step.GetNote())
		}
	}
	if len(refusal.Faults) > 0 {
		return refusal
	}
	return nil
}

// forecastUnmount makes the checks of [run.unmount].
func (r run) forecastUnmount(ctx context.Context, p *operation.Plan, only []string) error {
	shared, err := r.groupsOfOthers(ctx)
	if err != nil {
		return err
	}
	if err := r.rehearseUnmount(ctx, only, shared); err != nil {
		return err
	}
	for _, m := range r.inTurn(only) {
		p.Note("%s", foresee(m, only, false))
	}
	return nil
}

// foresee what a node would do.
func foresee(m *v1.ClusterFSMount, only []string, mounts bool) string {
	switch {
	case isLeftOut(m, only):
		return m.GetNode() + " is away, and would be left out."
	case m.GetMounted() == mounts:
		return fmt.Sprintf("%s has %s %s already.", m.GetNode(), m.GetMountPoint(),
			human.Either(mounts, "mounted", "unmounted"))
	}
	return fmt.Sprintf("%s would %s %s.", m.GetNode(), human.Either(mounts, "mount", "unmount"), m.GetMountPoint())
}
