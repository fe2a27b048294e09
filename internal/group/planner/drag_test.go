package planner

import (
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestRivalParentsComeToRest: parents that may drag one child, each to nodes of its own, do not pull it to and fro.
func TestRivalParentsComeToRest(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := smallWorld(rt)
		// Under this policy, the ranks of nodes change when the child has left.
		w.cfg.Groups[0].FailOverPolicy = v1.FailOverPolicy_FAIL_OVER_POLICY_ROUND_ROBIN
		for _, g := range w.cfg.Groups[1:] {
			g.SystemList = g.SystemList[:rapid.IntRange(1, 2).Draw(rt, "nodes")]
			g.AutoStartList, g.DragPriority = g.SystemList, rapid.Uint32Range(0, 1).Draw(rt, "priority")
			g.DependsOn = []*v1.GroupDependency{{Group: "a", Rigidity: v1.GroupDependency_HARD}}
		}
		w.start()
		w.settled()
		for range 3 {
			w.lose(rapid.SampledFrom(w.nodes).Draw(rt, "node"))
			w.settled() // the node returns meanwhile
			if len(w.online("a")) != 1 {
				rt.Fatalf("the child is not online: %s", w.story())
			}
		}
	})
}
