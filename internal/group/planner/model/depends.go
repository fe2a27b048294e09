package model

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Dependencies between groups. A group (the parent) depends on another (its
// child): where the child must be online for it, or must not be, and what
// becomes of it when that changes. All kinds are made of four rules:
//
//   - a parent is ordered online only where its dependencies hold ([Instance.Unmet]);
//   - what a child takes from its parents on its way offline leaves first: the child
//     parts, that is, it keeps running until they are gone ([orders.part]);
//   - a parent that no longer holds leaves, and is started again where it holds ([planner.deserted]);
//   - a child follows a parent that may drag it ([planner.dragged]).
//
// Groups are decided about in the order of their depth: children first, so that
// their parents see what has just been decided of them.

// Dependency of a group on a child.
type Dependency struct {
	*v1.GroupDependency
	Parent, Child *Group
	// The child depends on the parent in the same way: they exclude each other.
	mutual bool
}

func (d Dependency) Offline() bool {
	return d.GetCategory() == v1.GroupDependency_OFFLINE
}

func (d Dependency) Local() bool {
	return d.GetLocation() == v1.GroupDependency_LOCATION_UNSPECIFIED || d.GetLocation() == v1.GroupDependency_LOCAL
}

func (d Dependency) Soft() bool { return d.GetRigidity() == v1.GroupDependency_SOFT }

// Deepest is how deep a tree of groups may be; deeper ones, which no valid
// configuration has, are not looked into further.
const Deepest = 8

// link finds the dependencies of all groups, and what follows from them for the
// order of the pass.
func (p *Pass) link() {
	byName := map[string]*Group{}
	for _, gr := range p.Groups {
		byName[gr.Config.GetName()] = gr
	}
	for _, gr := range p.Groups {
		for _, d := range gr.Config.GetDependsOn() {
			child := byName[d.GetGroup()]
			if child == nil || child == gr {
				continue
			}
			dep := Dependency{d, gr, child, mutual(gr, child)}
			if dep.mutual && dep.Offline() && gr.Config.GetDragPriority() > child.Config.GetDragPriority() {
				continue // of two that exclude each other the more important one does not give way
			}
			gr.Children = append(gr.Children, dep)
			child.Parents = append(child.Parents, dep)
		}
	}
	p.linkHints(byName)
	for range Deepest {
		for _, gr := range p.Groups {
			for _, earlier := range gr.Earlier {
				gr.Depth = max(gr.Depth, min(earlier.Depth+1, Deepest))
			}
			for _, d := range gr.Children {
				if d.Equals() {
					continue
				}
				gr.Depth = max(gr.Depth, min(d.Child.Depth+1, Deepest))
			}
		}
	}
	for _, gr := range p.Groups {
		gr.Weight, gr.turn = gr.Config.GetDragPriority(), gr.Config.GetDragPriority()
	}
	for range Deepest {
		for _, gr := range p.Groups {
			for _, earlier := range gr.Earlier {
				earlier.turn = max(earlier.turn, gr.turn)
			}
			for _, d := range gr.Children {
				if d.Equals() {
					continue
				}
				d.Child.turn = max(d.Child.turn, gr.turn)
				if slices.ContainsFunc(gr.Instances, (*Instance).Seeks) {
					d.Child.Weight = max(d.Child.Weight, gr.Weight)
				}
			}
		}
	}
}

// mutual: the groups exclude each other (Serviceguard's exclusion).
func mutual(a, b *Group) bool {
	excludes := func(one, other *Group) bool {
		return slices.ContainsFunc(one.Config.GetDependsOn(), func(d *v1.GroupDependency) bool {
			return d.GetGroup() == other.Config.GetName() && d.GetCategory() == v1.GroupDependency_OFFLINE
		})
	}
	return excludes(a, b) && excludes(b, a)
}

// Equals: they exclude each other and neither is more important: whoever is there stays.
func (d Dependency) Equals() bool {
	return d.Offline() && d.mutual && d.Parent.Config.GetDragPriority() == d.Child.Config.GetDragPriority()
}

// Matches says whether a child that is on node is where the dependency wants it for a parent on at.
func (d Dependency) Matches(node, at string) bool {
	switch d.GetLocation() {
	case v1.GroupDependency_GLOBAL:
		return true
	case v1.GroupDependency_REMOTE:
		return node != at
	case v1.GroupDependency_SITE:
		site := d.Parent.State.GetNodes()[at].GetSite()
		return site != "" && d.Parent.State.GetNodes()[node].GetSite() == site
	}
	return node == at
}

// Stays: the instance is ordered online on a member, and not on its way from there.
func (w *Instance) Stays(h *Spot) bool {
	return h != nil && h.Member && h.Fence == nil && w.Book.GetParting() == ""
}

// IsUp: the instance has come online on h, and still is. The notebook alone does not tell: it says online until the
// instance gets another order, also while guard has stopped it or a resource restarts.
func (w *Instance) IsUp(h *Spot) bool {
	if !w.Book.GetOnline() || len(h.Stuck)+len(h.Waiting) > 0 {
		return false
	}
	for i := range w.Resources {
		if w.Expected(h, i) && !serves(w.Status(h, i)) {
			return false
		}
	}
	return true
}

// serves: the resource is online and stays so. A guest that migrates does.
func serves(st *v1.ResourceStatus) bool {
	return st.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE &&
		(Idle(st) || st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING)
}

// Held: a child is online, or about to be, where the parent needs it on node.
// ready: it must be completely online. without, if not nil, does not count.
func (d Dependency) Held(node string, ready bool, without *Instance) bool {
	for _, c := range d.Child.Instances {
		h := c.Home()
		if c == without || !c.Stays(h) {
			continue
		}
		if d.Matches(h.Node, node) && (!ready || c.IsUp(h)) {
			return true
		}
	}
	return false
}

// InTheWay is a node on which the child of an offline dependency is or is about
// to be, and where or because of which the parent may not be on node; empty: none.
func (d Dependency) InTheWay(node string) string {
	for _, c := range d.Child.Instances {
		if c.Claims != "" && d.Matches(c.Claims, node) {
			return c.Claims
		}
		for _, sp := range c.Spots {
			if sp.Member && (sp.Want() == WantOnline || sp.Runs()) && d.Matches(sp.Node, node) {
				return sp.Node
			}
		}
	}
	return ""
}

// Unmet says which dependency keeps the group from being ordered online on a node; empty: none.
func (w *Instance) Unmet(sp *Spot) string { return cmp.Or(w.GivesWay(sp), w.Childless(sp)) }

// GivesWay says which child of an offline dependency keeps the group from a node; empty: none.
func (w *Instance) GivesWay(sp *Spot) string {
	for _, d := range w.Children {
		if !d.Offline() {
			continue
		}
		if at := d.InTheWay(sp.Node); at != "" {
			return fmt.Sprintf("%s gives way to %s, which is on %s", w.Config.GetName(), d.Child.Config.GetName(), at)
		}
	}
	return ""
}

// Childless says which child is not online where a node needs it; empty: all are.
func (w *Instance) Childless(sp *Spot) string {
	for _, d := range w.Children {
		if !d.Offline() && !d.Held(sp.Node, true, nil) {
			return d.Missing(sp.Node)
		}
	}
	return ""
}

// Missing says that the child is not where a parent on node needs it.
func (d Dependency) Missing(node string) string {
	g, c := d.Parent.Config.GetName(), d.Child.Config.GetName()
	switch d.GetLocation() {
	case v1.GroupDependency_GLOBAL:
		return fmt.Sprintf("%s requires %s, which is online nowhere", g, c)
	case v1.GroupDependency_REMOTE:
		return fmt.Sprintf("%s requires %s on another node than %s", g, c, node)
	case v1.GroupDependency_SITE:
		return fmt.Sprintf("%s requires %s, which is not online in the site of %s", g, c, node)
	}
	return fmt.Sprintf("%s requires %s, which is not online on %s", g, c, node)
}

// AwaitsChildren says what the group waits for when its dependencies hold on
// none of the nodes; empty: they do on one at least.
func (w *Instance) AwaitsChildren(r Ranking) string {
	first := ""
	for _, n := range r.Nodes {
		sp := w.Spot(n.Node)
		if sp == nil {
			continue
		}
		why := w.Unmet(sp)
		if why == "" {
			return ""
		}
		if first == "" {
			first = why
		}
	}
	if first == "" || w.Op.GetPropagate() {
		return first
	}
	for _, d := range w.Children {
		if !d.Offline() && !slices.ContainsFunc(d.Child.Instances, func(c *Instance) bool {
			return c.Home() != nil || c.Book.GetIntentOnline()
		}) {
			c := d.Child.Config.GetName()
			return fmt.Sprintf("%s requires %s, which is offline", w.Config.GetName(), c)
		}
	}
	return first
}

// RunningOperation is what the notebook says is being carried out, also before
// this pass has taken it up.
func (w *Instance) RunningOperation() *v1.Operation {
	if w.Book.GetOperation() == 0 {
		return nil
	}
	for _, op := range w.Ops[w.Config.GetName()] {
		if op.GetId() == w.Book.GetOperation() {
			return op
		}
	}
	return nil
}

// Asked is the node to which an administrator brings a parent with all that it
// requires there; empty: none.
func (w *Instance) Asked() string {
	for _, d := range w.Parents {
		if d.Offline() || !d.Local() {
			continue
		}
		for _, p := range d.Parent.Instances {
			op := p.RunningOperation()
			if op.GetPropagate() && op.GetNode() != "" && (op.GetKind() == OpOnline || op.GetKind() == OpSwitch) {
				return op.GetNode()
			}
			if at := p.Asked(); at != "" {
				return at
			}
		}
	}
	return ""
}

// Evicting says which parent has to leave before the group may come to a node. Nothing waits for a frozen one.
func (w *Instance) Evicting(to *Spot) string {
	for _, p := range w.evicted(to) {
		if p.W.Frozen() == "" {
			return fmt.Sprintf("%s leaves %s first", p.W.Config.GetName(), p.Sp.Node)
		}
	}
	return ""
}

// Evicts reports whether the holder has to leave when the instance comes to its node.
func (w *Instance) Evicts(h Holder) bool {
	to := w.Spot(h.Sp.Node)
	return to != nil && slices.Contains(w.evicted(to), h)
}

// evicted are the parents that may not stay if the group comes to a node: those that give way to it, and those that
// must not be where it is.
func (w *Instance) evicted(to *Spot) (parents []Holder) {
	for _, d := range w.Parents {
		remote := d.GetLocation() == v1.GroupDependency_REMOTE && !d.Offline() && !d.Soft()
		if !d.Offline() && !remote || d.Equals() {
			continue
		}
		for _, p := range d.Parent.Instances {
			for _, sp := range p.Spots {
				if !sp.Member || sp.Want() != WantOnline && !sp.Runs() {
					continue
				}
				givesWay := d.Offline() && d.Matches(to.Node, sp.Node)
				if givesWay || remote && sp.Node == to.Node && !d.Held(sp.Node, false, w) {
					parents = append(parents, Holder{W: p, Sp: sp})
				}
			}
		}
	}
	return parents
}

// linkHints finds the groups that hints name.
func (p *Pass) linkHints(byName map[string]*Group) {
	for _, gr := range p.Groups {
		gr.Preferred = byName[gr.Config.GetPrefersNodeOf()]
		for _, name := range gr.Config.GetStartsAfter() {
			if earlier := byName[name]; earlier != nil && earlier != gr {
				gr.Earlier = append(gr.Earlier, earlier)
				earlier.Later = append(earlier.Later, gr)
			}
		}
	}
}

// IsAtWork: an entry point runs. A resource that only waits for another one may do so for ever.
func (w *Instance) IsAtWork(sp *Spot) bool {
	return slices.ContainsFunc(sp.Moving, func(i int) bool {
		switch w.Status(sp, i).GetActivity() {
		case v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING,
			v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:
			return true
		}
		return false
	})
}

// Dependents are the parents that could not stay where they are if an operation took the instance from its node.
func (w *Instance) Dependents(kind v1.OperationKind) (parents []*Instance) {
	moves := kind == OpSwitch || kind == OpMigrate
	for _, d := range w.Parents {
		follows := moves && d.Local()
		if d.Offline() || d.Soft() && !follows {
			continue
		}
		for _, p := range d.Parent.Instances {
			if d.Ties(p, w) {
				parents = append(parents, p)
			}
		}
	}
	return parents
}

// Ties: the parent's instance is online, and no other instance of the child would do for it.
func (d Dependency) Ties(parent, child *Instance) bool {
	at, h := parent.Home(), child.Home()
	return at != nil && h != nil && d.Matches(h.Node, at.Node) && !d.Held(at.Node, false, child)
}

func FirstFrozen(list []*Instance) *Instance {
	for _, w := range list {
		if w.Frozen() != "" {
			return w
		}
	}
	return nil
}

// WithDependents adds to some instances all that would have to leave their nodes with them, directly or not.
func WithDependents(kind v1.OperationKind, leaving ...*Instance) []*Instance {
	for i := 0; i < len(leaving); i++ {
		leaving = AddNew(leaving, leaving[i].Dependents(kind)...)
	}
	return leaving
}

func AddNew(list []*Instance, more ...*Instance) []*Instance {
	for _, w := range more {
		if !slices.Contains(list, w) {
			list = append(list, w)
		}
	}
	return list
}

// FrozenInTheWay names a frozen parent that would have to leave if the group came to a node; empty: there is none.
func (w *Instance) FrozenInTheWay(to *Spot) string {
	for _, p := range w.evicted(to) {
		if frozen := FirstFrozen(WithDependents(OpOffline, p.W)); frozen != nil {
			return fmt.Sprintf("%s would have to leave %s, but %s", p.W.Config.GetName(), p.Sp.Node, frozen.Frozen())
		}
	}
	return ""
}
