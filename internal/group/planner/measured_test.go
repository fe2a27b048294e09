package planner

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// A load that was measured counts until its time is over, and the planner wants to be asked again then.
func TestMeasuredLoadExpires(t *testing.T) {
	s, err := state.Initial(&v1.Configuration{Cluster: &v1.Cluster{Name: "c"}, Nodes: []*v1.Node{{Name: "n1"}}})
	if err != nil {
		t.Fatal(err)
	}
	s.NodeStatus["n1"].DynamicLoad, s.NodeStatus["n1"].LoadUntilMs = map[string]int64{"cpu": 80}, 5000
	for _, c := range []struct{ clock, cpu, wake int64 }{{1000, 80, 5000}, {5000, 0, 0}} {
		p := &model.Pass{State: s, NowMs: c.clock, Plan: &statepb.Plan{}}
		p.OpenLedger()
		var got int64
		for _, load := range p.Ledger.Of("n1").Info(100) {
			got += load.Used
		}
		if got != c.cpu || p.WakeMs != c.wake {
			t.Errorf("at %v: load %d, asked again at %d", time.Duration(c.clock)*time.Millisecond, got, p.WakeMs)
		}
	}
}
