package api

import (
	"fmt"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// BenchmarkStatus has 64 nodes and 1,000 groups of 20 resources, each online on the first of its four nodes.
func BenchmarkStatus(b *testing.B) {
	s := clusterOf(64)
	s.Types = map[string]*v1.ResourceType{"any": {Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF}}
	s.Groups, s.GroupStatus = map[string]*v1.Group{}, map[string]*statepb.GroupStatus{}
	s.NodeStatus = map[string]*statepb.NodeStatus{}
	for node := range s.Nodes {
		s.NodeStatus[node] = &statepb.NodeStatus{Phase: statepb.NodePhase_NODE_PHASE_RUNNING}
	}
	for i := range 1000 {
		g := &v1.Group{Name: fmt.Sprint("g", i)}
		for j := range 20 {
			g.Resources = append(g.Resources, &v1.Resource{Name: fmt.Sprint(g.Name, "r", j), Type: "any"})
		}
		status := &statepb.GroupStatus{Nodes: map[string]*statepb.GroupOnNode{}}
		for j := range 4 {
			node := fmt.Sprint("n", 1+(i+j)%64)
			g.SystemList = append(g.SystemList, node)
			status.Nodes[node] = settledOn(g, j == 0)
		}
		s.Groups[g.Name], s.GroupStatus[g.Name] = g, status
	}
	local := &Local{Node: "n1", Leader: "n1", Lease: Lease{Held: true}}
	for b.Loop() {
		if st := (&look{State: s, local: local}).status(); st.GetHealth() != v1.Health_HEALTH_HEALTHY {
			b.Fatal(st.GetVerdict())
		}
	}
}

func settledOn(g *v1.Group, online bool) *statepb.GroupOnNode {
	on := &statepb.GroupOnNode{Probed: true, AtRest: !online, Resources: map[string]*v1.ResourceStatus{}}
	how := v1.ResourceState_RESOURCE_STATE_OFFLINE
	if online {
		on.Want, how = v1.Want_WANT_ONLINE, v1.ResourceState_RESOURCE_STATE_ONLINE
	}
	for _, r := range g.Resources {
		on.Resources[r.Name] = &v1.ResourceStatus{State: how}
	}
	return on
}
