package agent

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Each call says on how many nodes the group runs at once, and which of them this one is.
func TestInstances(t *testing.T) {
	list := []string{"n3", "n1", "n2"}
	for name, c := range map[string]struct {
		g         *v1.Group
		all, this int
	}{
		"failover": {&v1.Group{SystemList: list}, 1, 0},
		"parallel": {&v1.Group{SystemList: list, Parallel: true}, 3, 1},
		"one node": {&v1.Group{SystemList: list[1:2], Parallel: true}, 1, 0},
		"hybrid": {&v1.Group{SystemList: list, Hybrid: true,
			SystemZones: map[string]uint32{"n1": 7, "n2": 7, "n3": 1}}, 2, 1},
		"not listed": {&v1.Group{SystemList: list[:1], Parallel: true}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c.g.Name, c.g.Resources = "web", []*v1.Resource{{Name: "app", Type: "on-off"}}
			types := map[string]*v1.ResourceType{"on-off": {Name: "on-off"}}
			r := New("n1")
			r.Desire(0, 0, Desired{Incarnation: 1, MayAct: true,
				Groups: []Group{{Config: c.g, Types: types, Intent: 1}}})
			for _, call := range append(r.Take().Calls, TakeDown(c.g, types, "n1")...) {
				if call.Instances != c.all || call.Instance != c.this {
					t.Errorf("%s: %d of %d, not %d of %d", call.Entry, call.Instance, call.Instances, c.this, c.all)
				}
			}
		})
	}
}
