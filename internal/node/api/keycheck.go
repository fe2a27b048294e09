package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

const (
	// A move waits briefly for vold, since it may be the way off a node whose vold hangs.
	voldGlance = time.Second
	// keyTrial is longer than a key command may take.
	keyTrial = 23 * time.Second
)

// plannedMove returns an operation as a step of a simulation, if it takes groups from a node that works. Else nil.
func plannedMove(op *v1.Operation) *v1.SimulateStep {
	switch op.GetKind() {
	case v1.OperationKind_OPERATION_KIND_GROUP_SWITCH:
		to := &v1.GroupOnNodeName{Group: op.GetGroup(), Node: op.GetNode(), Propagate: op.GetPropagate()}
		return &v1.SimulateStep{Step: &v1.SimulateStep_Switch{Switch: to}}
	case v1.OperationKind_OPERATION_KIND_NODE_EVACUATE:
		return &v1.SimulateStep{Step: &v1.SimulateStep_EvacuateNode{EvacuateNode: op.GetNode()}}
	case v1.OperationKind_OPERATION_KIND_NODE_STOP:
		stop := &v1.StopNodeName{Node: op.GetNode(), Evacuate: op.GetEvacuate()}
		return &v1.SimulateStep{Step: &v1.SimulateStep_StopNode{StopNode: stop}}
	}
	return nil
}

// checkKeys refuses a planned move, or its dry run, that takes a group to a node which can't unlock its volumes. The
// planner says where groups would go. If nobody answers, the move may fail; the node that it has left keeps the key.
func (s *server) checkKeys(ctx context.Context, step *v1.SimulateStep) error {
	b, hasVold := s.b.(VolumeBackend)
	if !hasVold || step.GetSwitch() == nil && step.GetEvacuateNode() == "" && !step.GetStopNode().GetEvacuate() {
		return nil
	}
	encrypted := encryptedDiskGroups(ctx, b)
	if len(encrypted) == 0 {
		return nil
	}
	l, err := s.look(ctx)
	if err != nil {
		return err
	}
	// What keeps the simulation from running also refuses the move, with a better reason.
	outcome, _ := simulate(ctx, l, s.env(l), nil, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
	ctx, cancel := context.WithTimeout(ctx, keyTrial)
	defer cancel()
	for _, g := range outcome.GetGroups() {
		wasThere := func(node string) bool { return slices.Contains(g.GetNodesBefore(), node) }
		arrivals := slices.DeleteFunc(slices.Clone(g.GetNodesAfter()), wasThere)
		for _, name := range diskGroupsOf(l, g.GetGroup()) {
			if len(arrivals) == 0 || !slices.Contains(encrypted, name) {
				continue
			}
			if why := lockedAt(ctx, b, name, arrivals); why != "" {
				return fail(CodeConflict, "repair that, or switch "+g.GetGroup()+" to another node with --to",
					"%s stays where it is, since %s", g.GetGroup(), why)
			}
		}
	}
	return nil
}

// lockedAt says which of some nodes can't unlock which volume of a disk group; empty: none has said so.
func lockedAt(ctx context.Context, b VolumeBackend, diskGroup string, nodes []string) string {
	tried, _ := apiclient.NewVolumeKeyService(b.Vold(), voldURL).List(ctx, &v1.ListVolumeKeysRequest{Group: diskGroup})
	for _, volume := range tried.GetVolumes() {
		for _, proof := range volume.GetNodes() {
			if slices.Contains(nodes, proof.GetNode()) && proof.GetObstacle() != "" {
				return fmt.Sprintf("%s can't unlock %s: %s", proof.GetNode(), volume.GetVolume(), proof.GetObstacle())
			}
		}
	}
	return ""
}

// diskGroupsOf a group, and of those that it needs on its node: a protected service has its own in its replica's group.
func diskGroupsOf(l *look, group string) (names []string) {
	groups := []string{group}
	for _, d := range l.GetGroups()[group].GetDependsOn() {
		if d.GetLocation() == v1.GroupDependency_LOCAL {
			groups = append(groups, d.GetGroup())
		}
	}
	for _, g := range groups {
		for _, r := range l.GetGroups()[g].GetResources() {
			if r.GetType() == "DiskGroup" {
				names = append(names, r.GetAttributes()["DiskGroup"])
			}
		}
	}
	return names
}

// encryptedDiskGroups are the shared ones that are known to have an encrypted volume.
func encryptedDiskGroups(ctx context.Context, b VolumeBackend) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, voldGlance)
	defer cancel()
	shared, _ := apiclient.NewDiskGroupService(b.Vold(), voldURL).ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	isEncrypted := func(v *v1.SharedVolume) bool { return v.GetEncryption() != nil }
	for _, g := range shared.GetGroups() {
		if slices.ContainsFunc(g.GetVolumes(), isEncrypted) {
			names = append(names, g.GetName())
		}
	}
	return names
}
