package fsops

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// checkMountPoint asks the running nodes whether something is in the way of a new file system.
func (k *creation) checkMountPoint(ctx context.Context) error {
	list, err := operation.Ask[v1.ListNodesResponse](ctx, k.Cluster, &v1.ListNodesRequest{})
	if err != nil {
		return err
	}
	refusal := failure.Conflict("%s can't be mounted at %s", k.Volume, k.MountPoint)
	for _, n := range list.GetNodes() {
		if n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && slices.Contains(k.Nodes, n.GetName()) {
			refusal.Faults = append(refusal.Faults, k.obstacles(ctx, n.GetName(), k.MountPoint)...)
		}
	}
	if len(refusal.Faults) > 0 {
		return refusal
	}
	return nil
}

// obstacles to a mount on a node. One that can't be asked has none here: the mount itself looks again.
func (r run) obstacles(ctx context.Context, node, point string) []string {
	q := &v1.CheckMountPointRequest{Path: point}
	answer, err := operation.Ask[v1.CheckMountPointResponse](ctx, r.Node(node), q)
	if err != nil || answer.GetProblem() == "" {
		return nil
	}
	return []string{node + ": " + answer.GetProblem()}
}
