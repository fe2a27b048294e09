package engine

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A cold start ends temporary freezes and starts groups, so no other node may have served since before this one's boot
// (E11). Guard hears who is seeded, but only the state says who may hold a lease. So guard by itself goes on only if it
// hears all nodes, and without some only when the engine allows it. Its verdict is then committed.

// seedGrace lets the nodes that were switched on together find each other first.
const seedGrace = 10 * time.Second

type coldStart struct {
	// The applied view, and since when this engine knows it.
	epoch     uint64
	epochFrom time.Duration
	// From when the coordination points count like a node; 0: they do not.
	pointsCountAt time.Duration
	// Guard need not wait for the nodes that it does not hear.
	allowed bool
}

// coldStartOn decides whether guard may go on without the missing nodes.
func (e *Engine) coldStartOn() {
	c := &e.cold
	if epoch := e.s.GetView().GetEpoch(); epoch != c.epoch {
		c.epoch, c.epochFrom = epoch, e.now
	}
	if e.self() == nil || e.guard.peers.GetSeeded() {
		c.pointsCountAt, c.allowed = 0, false
		return
	}
	e.countPoints()
	// Once the state names this guard, it is newer than the boot.
	upToDate := e.groups.caughtUp && e.self().GetGuardIncarnation() == e.guard.incarnation
	c.allowed = upToDate && e.enoughNodes() && len(e.mayServe()) == 0
}

// StartWaitsFor says what a cold start waits for besides seedNodes. With enough nodes, those are the others that may
// still serve. With too few, grace is how long a leader waits before the coordination points count; 0: they will not.
func (e *Engine) StartWaitsFor() (nodes []string, grace time.Duration) {
	switch {
	case e.self() == nil || e.guard.peers.GetSeeded():
		return nil, 0
	case e.enoughNodes():
		return e.mayServe(), 0
	case e.cold.pointsCountAt != 0:
		return nil, seedGrace
	}
	return nil, 0
}

// countPoints lets a cluster start of which only half the nodes have come back. A leader that has committed an entry
// in a view of all nodes has a majority of all voters behind it, so here the coordination point counts like a node. A
// smaller view proves less: a node outside it may have been reseeded since. Each group still waits for its usual proof.
func (e *Engine) countPoints() {
	c := &e.cold
	leads := e.IsLeader() && e.appliedTerm == e.raft.Status().Term
	switch {
	case !leads || e.s.GetCluster().GetSeedNodes() != 0:
		c.pointsCountAt = 0
	case c.pointsCountAt == 0 && len(e.s.GetView().GetMembers()) == len(e.s.GetNodes()):
		c.pointsCountAt = e.now + seedGrace
	}
}

// enoughNodes are heard, as seedNodes asks.
func (e *Engine) enoughNodes() bool {
	if at := e.cold.pointsCountAt; at != 0 && e.now >= at {
		return true
	}
	heard := 1
	for node := range e.s.GetNodes() {
		if node != e.node && e.guard.heard(node) {
			heard++
		}
	}
	return heard >= e.seedNodes()
}

func (e *Engine) seedNodes() int {
	if n := e.s.GetCluster().GetSeedNodes(); n != 0 {
		return int(n)
	}
	return state.Majority(len(e.s.GetNodes()))
}

// mayServe returns the unheard nodes that may hold a lease. One that guard hears serves nothing, or guard would be
// seeded.
func (e *Engine) mayServe() (nodes []string) {
	for _, node := range state.SortedKeys(e.s.GetNodes()) {
		if node != e.node && !e.guard.heard(node) && e.mayHoldLease(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (e *Engine) mayHoldLease(node string) bool {
	status := e.s.GetNodeStatus()[node]
	fence := status.GetFence()
	switch {
	case state.MemberOf(e.s, node) != nil:
		return true
	case fence != nil && fence.GetProven() == statepb.Proof_PROOF_UNSPECIFIED:
		return true
	case status.GetPhase() == statepb.NodePhase_NODE_PHASE_FAULTED:
		return false // evicted, and proven to have stopped
	}
	// A node that has left hears of that only afterwards. But no view before this one renews its lease.
	longest := max(state.Peerinact(e.s), e.s.GetLongestPeerinact().AsDuration())
	return e.now < e.cold.epochFrom+longest
}

// guardAwaits is how many nodes guard must hear, with its own, to be seeded from cold.
func (e *Engine) guardAwaits() uint32 {
	by := e.s.GetStartedBy()
	// An administrator's start is committed in this guard's name before guard has counted.
	ordered := by.GetNode() == e.node && by.GetRaftId() == e.RaftID() && by.GetGuardIncarnation() == e.guard.incarnation
	if ordered || e.cold.allowed {
		return 1
	}
	return uint32(max(len(e.s.GetNodes()), e.seedNodes()))
}

// announceColdStart has guard's verdict committed.
func (e *Engine) announceColdStart() {
	m := e.self()
	if !e.guard.peers.GetCold() || e.coldStartAnnounced() || m == nil || !e.groups.caughtUp {
		return
	}
	started := &statepb.ClusterStarted{Node: e.node, RaftId: m.GetRaftId(), GuardIncarnation: e.guard.incarnation}
	e.submitOnce("cold", &statepb.Command{Change: &statepb.Command_ClusterStarted{ClusterStarted: started}})
}

func (e *Engine) coldStartAnnounced() bool {
	return e.s.GetNodeStatus()[e.node].GetColdGuard() == e.guard.incarnation
}

// seeded: enough nodes have seen each other, and what follows from a cold start has been committed.
func (e *Engine) seeded() bool {
	return e.guard.peers.GetSeeded() && (!e.guard.peers.GetCold() || e.coldStartAnnounced())
}
