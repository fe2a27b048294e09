package refusal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// What an operation does to the groups above and below its own. It is refused if it would break a dependency, unless
// it propagates: then it takes those groups along. It takes no frozen group along, and leaves none behind.

// ForDependents says why an operation would break what others rely on; empty: it does not, or takes care of them.
func ForDependents(w *model.Instance, op *v1.Operation) string {
	if op.GetPropagate() {
		return cmp.Or(forFrozen(w, op), forChildren(w, op))
	}
	parents := w.Dependents(op.GetKind())
	if len(parents) == 0 || op.GetForce() {
		return ""
	}
	p := parents[0]
	why := fmt.Sprintf("%s requires it and is online on %s: take %[1]s offline first",
		p.Config.GetName(), p.Home().Node)
	if op.GetKind() == model.OpMigrate {
		return why
	}
	return why + orPropagate(w)
}

// orPropagate advises the flag only to a person who can give it.
func orPropagate(w *model.Instance) string {
	if w.Rehearsing {
		return ""
	}
	return ", or add --propagate"
}

// forFrozen names a frozen group that a propagating operation would have to start or stop; empty: there is none.
func forFrozen(w *model.Instance, op *v1.Operation) string {
	if !op.GetPropagate() {
		return ""
	}
	var concerned []*model.Instance
	switch op.GetKind() {
	case model.OpOnline:
		concerned = slices.DeleteFunc(ChildrenToStart(w), func(c *model.Instance) bool { return placed(c.Group) })
	case model.OpOffline:
		concerned = ParentsToStop(w, op)
	case model.OpSwitch:
		concerned = model.WithDependents(model.OpSwitch, append(ChildrenToMove(w, op.GetNode()), w)...)
	}
	if frozen := model.FirstFrozen(concerned); frozen != nil {
		return fmt.Sprintf("--propagate would have to take %s along, but %s", frozen.Config.GetName(), frozen.Frozen())
	}
	return ""
}

// forChildren says what a switch can't bring to its target, or would not find there; empty: nothing. Otherwise
// the switch would stop the whole tree in vain.
func forChildren(w *model.Instance, op *v1.Operation) string {
	to := op.GetNode()
	if op.GetKind() != model.OpSwitch {
		return ""
	}
	moving := ChildrenToMove(w, to)
	for _, c := range moving {
		if why := toFollow(c, to); why != "" {
			return fmt.Sprintf("%s can't come along: %s", c.Config.GetName(), why)
		}
	}
	for _, p := range append(moving, w) {
		for _, d := range p.Children {
			comes := d.Local() &&
				slices.ContainsFunc(moving, func(c *model.Instance) bool { return c.Group == d.Child })
			if !d.Offline() && !comes && !d.Held(to, false, nil) {
				return d.Missing(to)
			}
		}
	}
	return ""
}

// toFollow says why a child would not start on the node to which its parent is switched; empty: it would.
func toFollow(w *model.Instance, node string) string {
	to := w.Spot(node)
	if to == nil {
		return placement.NotListed(w.Group, node)
	}
	return cmp.Or(w.SwitchedOff(), placement.Unfit(w, to, false).Sentence(), w.GivesWay(to), w.FrozenInTheWay(to))
}

// placed: some instance of the group is wanted online on a node.
func placed(gr *model.Group) bool {
	return slices.ContainsFunc(gr.Instances, func(w *model.Instance) bool { return w.Home() != nil })
}

// below are the instances that this one requires, directly or not, by the dependencies that count. Parents come first.
func below(w *model.Instance, counts func(model.Dependency) bool) []*model.Instance {
	all := []*model.Instance{w}
	for i := 0; i < len(all); i++ {
		for _, d := range all[i].Children {
			if !d.Offline() && counts(d) {
				all = model.AddNew(all, d.Child.Instances...)
			}
		}
	}
	return all[1:]
}

func ChildrenToStart(w *model.Instance) []*model.Instance {
	all := below(w, func(model.Dependency) bool { return true })
	return slices.DeleteFunc(all, func(c *model.Instance) bool { return c.Home() != nil })
}

func ChildrenToMove(w *model.Instance, to string) []*model.Instance {
	return slices.DeleteFunc(below(w, model.Dependency.Local), func(c *model.Instance) bool {
		return c.Home() == nil || c.Home().Node == to || c.Several()
	})
}

// ParentsToStop are the instances that go offline with this one, the topmost first. If the operation names a node, the
// group may stay on others, and so do the parents that it serves there.
func ParentsToStop(w *model.Instance, op *v1.Operation) (parents []*model.Instance) {
	seen := map[*model.Instance]bool{}
	var climb func(child *model.Instance, whole bool)
	climb = func(child *model.Instance, whole bool) {
		for _, d := range child.Parents {
			for _, p := range d.Parent.Instances {
				if d.Offline() || seen[p] || !whole && !d.Ties(p, child) {
					continue
				}
				seen[p] = true
				climb(p, whole || !p.Several())
				if p.Home() != nil || p.Book.GetIntentOnline() {
					parents = append(parents, p)
				}
			}
		}
	}
	if h := w.Home(); op.GetNode() == "" || h == nil || h.Node == op.GetNode() {
		climb(w, op.GetNode() == "" || !w.Several())
	}
	return parents
}

// bringThem says what to do about children that are not where they are needed.
func bringThem(w *model.Instance) string {
	if requirements(w.Group) == "" {
		return ""
	}
	return fmt.Sprintf(": bring %s online there first%s", requirements(w.Group), orPropagate(w))
}

// requirements names the groups that this one depends on, for people.
func requirements(gr *model.Group) string {
	var names []string
	for _, d := range gr.Children {
		if !d.Offline() {
			names = append(names, d.Child.Config.GetName())
		}
	}
	return strings.Join(names, ", ")
}
