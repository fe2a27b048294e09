package fscmd

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// checkMountPoint asks the running nodes whether something is in the mount's way.
func (k *creation) checkMountPoint(ctx context.Context) error {
	list, err := kit.Call(ctx, k.cluster, k.cluster.Nodes.List, &v1.ListNodesRequest{})
	if err != nil {
		return err
	}
	failure := conflict("%s can't be mounted at %s", k.volume, k.point)
	for _, n := range list.GetNodes() {
		if n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING || !slices.Contains(k.nodes, n.GetName()) {
			continue
		}
		q := connect.NewRequest(&v1.CheckMountPointRequest{Path: k.point})
		q.Header().Set(api.NodeHeader, n.GetName())
		answer, err := k.cluster.Machine.CheckMountPoint(ctx, q)
		if err != nil {
			return k.cluster.Failed(err)
		}
		if problem := answer.Msg.GetProblem(); problem != "" {
			failure.Faults = append(failure.Faults, n.GetName()+": "+problem)
		}
	}
	if len(failure.Faults) > 0 {
		return failure
	}
	return nil
}
