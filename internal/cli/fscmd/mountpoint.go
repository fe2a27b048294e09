package fscmd

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// checkMountPoint asks the running nodes whether something is in the way of a new file system.
func (k *creation) checkMountPoint(ctx context.Context) error {
	list, err := kit.Call(ctx, k.cluster, k.cluster.Nodes.List, &v1.ListNodesRequest{})
	if err != nil {
		return err
	}
	failure := conflict("%s can't be mounted at %s", k.volume, k.point)
	for _, n := range list.GetNodes() {
		if n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && slices.Contains(k.nodes, n.GetName()) {
			failure.Faults = append(failure.Faults, k.obstacles(ctx, n.GetName(), k.point)...)
		}
	}
	if len(failure.Faults) > 0 {
		return failure
	}
	return nil
}

// obstacles to a mount on a node. One that can't be asked has none here: the mount itself looks again.
func (r run) obstacles(ctx context.Context, node, point string) []string {
	ctx, cancel := context.WithTimeout(ctx, kit.CallLimit)
	defer cancel()
	ctx = apiclient.WithHeader(ctx, api.NodeHeader, node)
	answer, err := r.cluster.Machine.CheckMountPoint(ctx, &v1.CheckMountPointRequest{Path: point})
	if err != nil || answer.GetProblem() == "" {
		return nil
	}
	return []string{node + ": " + answer.GetProblem()}
}
