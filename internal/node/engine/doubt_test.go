package engine

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestLeaderWithoutALeaseDoubtsTheTickets(t *testing.T) {
	w := newTrio(t)
	leader, followers := w.elected()
	lease := func(node string, held bool) {
		w.step(node, FromGuard{&guardpb.FromGuard{Body: &guardpb.FromGuard_Lease{Lease: &guardpb.Lease{Held: held}}}})
	}
	for node, e := range w.by {
		e.s.Protocol = state.SitesProtocol
		e.s.Sites = &statepb.Sites{Tickets: map[string]*statepb.Ticket{"db": {}}}
		lease(node, true)
	}
	lease(followers[0], false)
	lease(followers[0], true)
	w.pass(doubtFollows + time.Second)
	if e := w.by[followers[0]]; e.s.GetSites().GetDoubts() != 0 || e.groups.doubt.owed {
		t.Error("a follower's lease has cast a doubt, although its leader had a quorum all the time")
	}
	lease(leader, false)
	lease(leader, true)
	if w.by[leader].settleDoubt() {
		t.Error("the leader may plan before the doubt is committed")
	}
	w.pass(time.Second)
	if e := w.by[leader]; e.s.GetSites().GetDoubts() != 1 || !e.settleDoubt() {
		t.Errorf("after %d doubts, the leader may plan: %v", e.s.GetSites().GetDoubts(), e.settleDoubt())
	}
}
