package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// E11: n1 and n2 are a majority, and do not hear n3. Guard may count them only when n3 can't hold a lease.
func TestColdStartWaitsForEveryLease(t *testing.T) {
	const (
		faulted = statepb.NodePhase_NODE_PHASE_FAULTED
		down    = statepb.NodePhase_NODE_PHASE_DOWN
	)
	proven := &statepb.Fence{Proven: statepb.Proof_PROOF_TIME}
	for name, c := range map[string]struct {
		// outside is the status of n3 once it is out of the view; nil: it is a member.
		outside *statepb.NodeStatus
		// Whether the cluster may start at once, and after peerinact.
		atOnce, later bool
	}{
		"a member":          {nil, false, false},
		"evicted, unproven": {&statepb.NodeStatus{Phase: faulted, Fence: &statepb.Fence{}}, false, false},
		"evicted, proven":   {&statepb.NodeStatus{Phase: faulted, Fence: proven}, true, true},
		"left":              {&statepb.NodeStatus{Phase: down}, false, true},
		"detached":          {&statepb.NodeStatus{Phase: down, Fence: proven, Detach: true}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTrio(t)
			w.elected()
			e := w.by["n1"]
			e.guard.incarnation, e.self().GuardIncarnation = 1, 1
			n2 := &guardpb.PeerState{Node: "n2", State: guardpb.LinkState_LINK_STATE_UP}
			e.guard.peers = &guardpb.Peers{Peers: []*guardpb.PeerState{n2}}
			if c.outside != nil {
				e.s.View.Members = e.s.View.Members[:2]
				e.s.View.Epoch++
				e.s.NodeStatus["n3"] = c.outside
			}
			mayStartAfter := func(d time.Duration) bool {
				e.now += d
				e.coldStartOn()
				return e.guardConfiguration().GetSeedNodes() <= 2
			}
			if got := mayStartAfter(0); got != c.atOnce {
				t.Errorf("at once, the cluster may start: %v", got)
			}
			if got := mayStartAfter(state.Peerinact(e.s)); got != c.later {
				t.Errorf("after peerinact, the cluster may start: %v", got)
			}
			if named, _ := e.StartWaitsFor(); slices.Equal(named, []string{"n3"}) == c.later {
				t.Errorf("after peerinact, the start is said to wait for %v", named)
			}
			n2.State = guardpb.LinkState_LINK_STATE_DOWN
			if mayStartAfter(0) {
				t.Error("one of three nodes may start the cluster")
			}
		})
	}
}
