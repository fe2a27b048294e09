package planner

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// smallWorld has four plain groups on three nodes, and has not started.
func smallWorld(t *rapid.T) *world {
	w := &world{bench: &bench{env: Env{Seeded: true, ClockMs: 1000}}, t: t, machines: map[string][]*machine{},
		seen: map[string]bool{}, episode: map[string]map[string]bool{}, rich: true}
	w.nodes, w.groups = []string{"n1", "n2", "n3"}, []string{"a", "b", "c", "d"}
	w.cfg = &v1.Configuration{
		Cluster: &v1.Cluster{Name: "c"},
		Nodes:   []*v1.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}},
		Types:   []*v1.ResourceType{{Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF}},
	}
	for _, name := range w.groups {
		nodes := rapid.Permutation(w.nodes).Draw(t, "list")
		w.cfg.Groups = append(w.cfg.Groups, &v1.Group{Name: name, SystemList: nodes, AutoStartList: nodes,
			Resources: []*v1.Resource{{Name: "app", Type: "any"}}})
	}
	return w
}

// treeWorld has dependencies between them, and they are online as far as they can be.
func treeWorld(t *rapid.T) *world {
	w := smallWorld(t)
	for i, g := range w.cfg.Groups {
		for i > 0 && len(g.DependsOn) == 0 {
			w.drawDependency(i)
		}
	}
	w.start()
	w.settled()
	return w
}

// TestCommandsSpareTheFrozen: no command orders a frozen group (P5), breaks its dependency, or waits for it.
func TestCommandsSpareTheFrozen(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := treeWorld(rt)
		frozen := rapid.SampledFrom(w.groups).Draw(rt, "frozen")
		freeze := &statepb.SetFrozen{Group: frozen, Frozen: true}
		w.must(&statepb.Command{Change: &statepb.Command_SetFrozen{SetFrozen: freeze}})
		for range 6 {
			kept := w.keepsDependency(frozen)
			op := &v1.Operation{
				Kind: rapid.SampledFrom([]v1.OperationKind{model.OpSwitch, model.OpOnline,
					model.OpOffline}).Draw(rt, "kind"),
				Group:     rapid.SampledFrom(w.groups).Draw(rt, "group"),
				Node:      rapid.SampledFrom([]string{"n1", "n2", "n3", ""}).Draw(rt, "node"),
				Propagate: rapid.Bool().Draw(rt, "propagate"),
			}
			w.operate(op)
			w.settled()
			if kept && !w.keepsDependency(frozen) && !w.mayBeCrowded(frozen, op) {
				rt.Fatalf("%v has broken the dependency of %s: %s", op, frozen, w.story())
			}
			if slices.ContainsFunc(w.s.Operations, func(op *v1.Operation) bool { return op.State == model.Running }) {
				rt.Fatalf("%v never ends: %s", op, w.story())
			}
		}
	})
}

// keepsDependency: wherever the group is online, its dependency holds. A soft one may break.
func (w *world) keepsDependency(group string) bool {
	for _, d := range w.s.Groups[group].DependsOn {
		for _, at := range w.online(group) {
			found := slices.ContainsFunc(w.online(d.Group), func(node string) bool {
				local := d.Location == v1.GroupDependency_LOCAL
				return d.Location == v1.GroupDependency_GLOBAL || (node == at) == local
			})
			if d.Rigidity != v1.GroupDependency_SOFT && found == (d.Category == v1.GroupDependency_OFFLINE) {
				return false
			}
		}
	}
	return true
}

// mayBeCrowded: the group must not share a node with its child, which another group's command can displace. The child
// then finds a node as after a fault.
func (w *world) mayBeCrowded(group string, op *v1.Operation) bool {
	return slices.ContainsFunc(w.s.Groups[group].DependsOn, func(d *v1.GroupDependency) bool {
		apart := d.Category == v1.GroupDependency_OFFLINE || d.Location == v1.GroupDependency_REMOTE
		return apart && d.Group != op.Group && len(w.online(d.Group)) > 0
	})
}
