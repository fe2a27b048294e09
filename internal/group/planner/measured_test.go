package planner

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A load that was measured counts until its time is over, and the planner wants to be asked again then.
func TestMeasuredLoadExpires(t *testing.T) {
	s, err := state.Initial(&v1.Configuration{Cluster: &v1.Cluster{Name: "c"}, Nodes: []*v1.Node{{Name: "n1"}}})
	if err != nil {
		t.Fatal(err)
	}
	s.NodeStatus["n1"].DynamicLoad, s.NodeStatus["n1"].LoadUntilMs = map[string]int64{"cpu": 80}, 5000
	for _, c := range []struct{ clock, cpu, wake int64 }{{1000, 80, 5000}, {5000, 0, 0}} {
		p := &pass{s: s, nowMs: c.clock, plan: &statepb.Plan{}}
		p.openLedger()
		if got := p.ledger.accounts["n1"].measured["cpu"]; got != c.cpu || p.wakeMs != c.wake {
			t.Errorf("at %v: load %d, asked again at %d", time.Duration(c.clock)*time.Millisecond, got, p.wakeMs)
		}
	}
}
