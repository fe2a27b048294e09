package lockspace

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

const (
	// Patience is how long a peer may be silent before some node has to go.
	Patience   = 20 * time.Second
	breakTicks = int(Patience / TickEvery)
	// All nodes report a silence well before the first asks for a decision, so that the log finds the guilty one.
	reportTicks = breakTicks / 2
)

// watchPeers tests the link that the kernels use.
func (n *Node) watchPeers() {
	entry := n.record.GetNodes()[n.name]
	if entry.GetBoot() != n.boot || n.wasReset {
		return
	}
	change := &v1.ChangeLockspaceRequest{Kind: v1.ChangeLockspaceRequest_KIND_UNHEARD, NodeId: entry.GetId()}
	silent := map[string]int{}
	for _, peer := range state.LockPeers(n.record, n.name) {
		n.machine.Send(peer, &plockpb.Message{})
		silent[peer] = n.silent[peer] + 1
		if silent[peer] >= reportTicks {
			change.Unheard = append(change.Unheard, peer)
		}
		if silent[peer] >= breakTicks && n.record.Nodes[peer].GetExpelled() == "" {
			change.Kind = v1.ChangeLockspaceRequest_KIND_BREAK
		}
	}
	n.silent = silent
	if change.Kind == v1.ChangeLockspaceRequest_KIND_BREAK || !slices.Equal(change.Unheard, entry.GetUnheard()) {
		n.machine.Propose(change)
	}
}
