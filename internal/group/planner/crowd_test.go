package planner

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// TestCrowdComesToRest: groups that compete for too little room stop moving, also after their drag priorities change.
func TestCrowdComesToRest(t *testing.T) {
	displaced := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := crowdedWorld(rt)
		w.settled()
		for range 4 {
			w.changePriority()
			w.settled()
		}
		for _, d := range w.s.Decisions {
			if strings.Contains(strings.Join(d.Reasons, " "), "makes room") {
				displaced++
			}
		}
	})
	if displaced == 0 {
		t.Error("no group has ever made room")
	}
}

// crowdedWorld has more groups than its two nodes can hold.
func crowdedWorld(t *rapid.T) *world {
	w := &world{bench: &bench{env: Env{Seeded: true, ClockMs: 1000}}, t: t, machines: map[string][]*machine{},
		seen: map[string]bool{}, episode: map[string]map[string]bool{}, rich: true, nodes: []string{"n1", "n2"}}
	w.cfg = &v1.Configuration{Cluster: &v1.Cluster{Name: "c"}, Types: []*v1.ResourceType{
		{Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF},
	}}
	for _, name := range w.nodes {
		capacity := map[string]int64{"cpu": rapid.Int64Range(60, 100).Draw(t, "capacity")}
		w.cfg.Nodes = append(w.cfg.Nodes, &v1.Node{Name: name, Capacity: capacity})
	}
	for i := range rapid.IntRange(3, 6).Draw(t, "groups") {
		list := rapid.Permutation(w.nodes).Draw(t, "list")
		g := &v1.Group{
			Name:          fmt.Sprintf("g%d", i+1),
			SystemList:    list,
			AutoStartList: list[:rapid.IntRange(1, 2).Draw(t, "auto start list")],
			Load:          map[string]int64{"cpu": rapid.SampledFrom([]int64{55, 15, 35}).Draw(t, "cpu")},
			DragPriority:  uint32(rapid.IntRange(0, 3).Draw(t, "drag")),
			Resources:     []*v1.Resource{{Name: "app", Type: "any"}},
		}
		w.cfg.Groups = append(w.cfg.Groups, g)
		w.groups = append(w.groups, g.Name)
	}
	for i := range w.cfg.Groups {
		w.drawDependency(i)
		w.drawHints(i)
	}
	w.start()
	w.s.Protocol = state.MadeWayProtocol
	return w
}

func (w *world) changePriority() {
	c := state.Configuration(w.s)
	g := c.Groups[rapid.IntRange(0, len(c.Groups)-1).Draw(w.t, "group")]
	g.DragPriority = uint32(rapid.IntRange(0, 4).Draw(w.t, "new drag"))
	configure := &statepb.Configure{BaseRevision: c.Revision, Configuration: c}
	w.must(&statepb.Command{Change: &statepb.Command_Configure{Configure: configure}})
	w.cfg = c
}
