package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// TestZonePromisesComeTrue asks what survives the loss of zone a, and then takes its nodes and points at once (Z1).
// Each letter is the zone of one node or point.
func TestZonePromisesComeTrue(t *testing.T) {
	for seed, c := range []struct{ nodes, points, before string }{
		{"ab", "", ""}, {"ab", "c", ""}, {"ab", "a", ""}, {"ab", "b", ""}, {"ab", "c", "point-down p1"},
		{"ab", "abc", ""}, {"ab", "aac", ""}, {"ab", "abc", "point-down p3"},
		{"abc", "", ""}, {"bac", "", ""}, {"aab", "c", ""}, {"abc", "", "crash n3"}, {"abc", "c", "crash n3"},
		{"aabb", "", ""}, {"aabb", "c", ""}, {"aabb", "a", ""}, {"aabb", "abc", ""}, {"aabb", "c", "crash n4"},
		{"bbcc", "a", ""}, {"aabbc", "", ""}, {"aabbc", "", "crash n5"}, {"aabbc", "c", "crash n5"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			defer useSeed(uint64(seed))()
			s := drillingCluster(t, uint64(seed), len(c.nodes), len(c.points), c.before)
			f, loss := s.c.facts(), []string{}
			for i, zone := range c.nodes {
				node := s.c.nodes[i].name
				if f.State.Nodes[node].Site = string(zone); zone == 'a' {
					loss = append(loss, "crash "+node)
				}
			}
			f.Cluster.PointSites = map[string]string{}
			for i, zone := range c.points {
				if f.Cluster.PointSites[pointName(i)] = string(zone); zone == 'a' {
					loss = append(loss, "point-down "+pointName(i))
				}
			}
			env := planner.Env{Seeded: true, ClockMs: s.c.nodes[0].engine.ClockMs()}
			promises := health.PromisesOfZone(f, env, "a")
			s.do(t, strings.Join(loss, "\n")+"\nwait 30s")
			survived := slices.ContainsFunc(s.c.nodes, func(n *node) bool {
				return n.up && n.host.service("g1", "g1-a").alive
			})
			want := map[bool]v1.Assurance{true: v1.Assurance_ASSURANCE_HOLDS, false: v1.Assurance_ASSURANCE_BROKEN}
			if len(promises) != 2 {
				t.Fatalf("not the quorum and one group: %v", promises)
			}
			for _, p := range promises {
				if p.GetState() != want[survived] {
					t.Errorf("survived: %v, after %v\n%s", survived, p, s.told())
				}
			}
		})
	}
}
