package planner

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// TestWhatWouldChange: a decision keeps which nodes came first and why they were not taken.
func TestWhatWouldChange(t *testing.T) {
	s, err := state.Initial(&v1.Configuration{Cluster: &v1.Cluster{Name: "test"}, Types: []*v1.ResourceType{{Name: "any"}},
		Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2", Frozen: true}, {Name: "n3"}, {Name: "n4", Frozen: true}},
		Groups: []*v1.Group{{Name: "web", SystemList: []string{"n1", "n2", "n3", "n4"}, AutoStartList: []string{"n1"},
			Resources: []*v1.Resource{{Name: "ip", Type: "any"}}}}})
	if err != nil {
		t.Fatal(err)
	}
	r := Simulate(s, Env{Seeded: true}, &v1.SimulateRequest{Steps: []*v1.SimulateStep{
		{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{"n1"}}}}}})
	d := r.GetSteps()[0].GetDecisions()[0]
	change := strings.Join(d.GetWouldChange(), "\n")
	if d.GetNode() != "n3" || len(d.GetRejections()) != 3 || !strings.Contains(change, "n2 comes before n3") || strings.Contains(change, "n4") {
		t.Errorf("%v", d)
	}
}
