package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// What an operation does to the groups above and below its own. It is refused if it would break a dependency, unless
// it propagates: then it takes those groups along. It takes no frozen group along, and leaves none behind.

// refuseForDependents says why an operation would break what others rely on; empty: it does not, or takes care of them.
func (w *work) refuseForDependents(op *v1.Operation) string {
	if op.GetPropagate() {
		return or(w.refuseForFrozen(op), w.refuseForChildren(op))
	}
	parents := w.dependents(op.GetKind())
	if len(parents) == 0 || op.GetForce() {
		return ""
	}
	p := parents[0]
	why := fmt.Sprintf("%s requires it and is online on %s: take %[1]s offline first", p.g.GetName(), p.home().node)
	if op.GetKind() == opMigrate {
		return why
	}
	return why + ", or add --propagate"
}

// dependents are the parents that could not stay where they are if an operation took the instance from its node.
func (w *work) dependents(kind v1.OperationKind) (parents []*work) {
	moves := kind == opSwitch || kind == opMigrate
	for _, d := range w.parents {
		follows := moves && d.local()
		if d.offline() || d.soft() && !follows {
			continue
		}
		for _, p := range d.parent.instances {
			if d.ties(p, w) {
				parents = append(parents, p)
			}
		}
	}
	return parents
}

// ties: the parent's instance is online, and no other instance of the child would do for it.
func (d dependency) ties(parent, child *work) bool {
	at, h := parent.home(), child.home()
	return at != nil && h != nil && d.matches(h.node, at.node) && !d.held(at.node, false, child)
}

// refuseForFrozen names a frozen group that a propagating operation would have to start or stop; empty: there is none.
func (w *work) refuseForFrozen(op *v1.Operation) string {
	if !op.GetPropagate() {
		return ""
	}
	var concerned []*work
	switch op.GetKind() {
	case opOnline:
		concerned = slices.DeleteFunc(w.childrenToStart(), func(c *work) bool { return c.placed() })
	case opOffline:
		concerned = w.parentsToStop(op)
	case opSwitch:
		concerned = withDependents(opSwitch, append(w.childrenToMove(op.GetNode()), w)...)
	}
	if frozen := firstFrozen(concerned); frozen != nil {
		return fmt.Sprintf("--propagate would have to take %s along, but %s", frozen.g.GetName(), frozen.frozen())
	}
	return ""
}

func firstFrozen(list []*work) *work {
	for _, w := range list {
		if w.frozen() != "" {
			return w
		}
	}
	return nil
}

// withDependents adds to some instances all that would have to leave their nodes with them, directly or not.
func withDependents(kind v1.OperationKind, leaving ...*work) []*work {
	for i := 0; i < len(leaving); i++ {
		leaving = addNew(leaving, leaving[i].dependents(kind)...)
	}
	return leaving
}

// refuseForChildren says what a switch can't bring to its target, or would not find there; empty: nothing. Otherwise
// the switch would stop the whole tree in vain.
func (w *work) refuseForChildren(op *v1.Operation) string {
	to := op.GetNode()
	if op.GetKind() != opSwitch {
		return ""
	}
	moving := w.childrenToMove(to)
	for _, c := range moving {
		if why := c.refuseToFollow(to); why != "" {
			return fmt.Sprintf("%s can't come along: %s", c.g.GetName(), why)
		}
	}
	for _, p := range append(moving, w) {
		for _, d := range p.children {
			comes := d.local() && slices.ContainsFunc(moving, func(c *work) bool { return c.group == d.child })
			if !d.offline() && !comes && !d.held(to, false, nil) {
				return d.missing(to)
			}
		}
	}
	return ""
}

// refuseToFollow says why a child would not start on the node to which its parent is switched; empty: it would.
func (w *work) refuseToFollow(node string) string {
	to := w.spot(node)
	if to == nil {
		return w.notListed(node)
	}
	return cmp.Or(w.switchedOff(), w.unfit(to, false).sentence(), w.givesWay(to), w.frozenInTheWay(to))
}

// placed: some instance of the group is wanted online on a node.
func (gr *group) placed() bool {
	return slices.ContainsFunc(gr.instances, func(w *work) bool { return w.home() != nil })
}

func addNew(list []*work, more ...*work) []*work {
	for _, w := range more {
		if !slices.Contains(list, w) {
			list = append(list, w)
		}
	}
	return list
}

// propagate carries an operation to the groups that are concerned with this one: children are brought up or moved,
// parents are taken down.
func (w *work) propagate() {
	op, g := w.op, w.g.GetName()
	if !op.GetPropagate() {
		return
	}
	switch op.GetKind() {
	case opOnline:
		why := fmt.Sprintf("an administrator brought %s online with all that it requires", g)
		for _, c := range w.childrenToStart() {
			if b := c.book; c.frozen() == "" && !b.GetIntentOnline() {
				b.IntentOnline, b.HeldOffline, b.Tried, b.WaitsForNode, b.Cause = true, false, nil, "", why
			}
		}
	case opSwitch:
		why := fmt.Sprintf("an administrator switched %s to %s with all that it requires", g, op.GetNode())
		for _, c := range w.childrenToMove(op.GetNode()) {
			c.book.Cause = why
			c.takeOff(c.home(), why)
		}
	case opOffline:
		why := fmt.Sprintf("an administrator took %s offline with all that requires it", g)
		for _, p := range w.parentsToStop(op) {
			h := p.home()
			p.unwant(why)
			if h != nil && h.member && h.fence == nil {
				p.takeOff(h, why)
			}
		}
	}
}

// below are the instances that this one requires, directly or not, by the dependencies that count. Parents come first.
func (w *work) below(counts func(dependency) bool) []*work {
	all := []*work{w}
	for i := 0; i < len(all); i++ {
		for _, d := range all[i].children {
			if !d.offline() && counts(d) {
				all = addNew(all, d.child.instances...)
			}
		}
	}
	return all[1:]
}

func (w *work) childrenToStart() []*work {
	all := w.below(func(dependency) bool { return true })
	return slices.DeleteFunc(all, func(c *work) bool { return c.home() != nil })
}

func (w *work) childrenToMove(to string) []*work {
	return slices.DeleteFunc(w.below(dependency.local), func(c *work) bool {
		return c.home() == nil || c.home().node == to || c.several()
	})
}

// parentsToStop are the instances that go offline with this one, the topmost first. If the operation names a node, the
// group may stay on others, and so do the parents that it serves there.
func (w *work) parentsToStop(op *v1.Operation) (parents []*work) {
	seen := map[*work]bool{}
	var climb func(child *work, whole bool)
	climb = func(child *work, whole bool) {
		for _, d := range child.parents {
			for _, p := range d.parent.instances {
				if d.offline() || seen[p] || !whole && !d.ties(p, child) {
					continue
				}
				seen[p] = true
				climb(p, whole || !p.several())
				if p.home() != nil || p.book.GetIntentOnline() {
					parents = append(parents, p)
				}
			}
		}
	}
	if h := w.home(); op.GetNode() == "" || h == nil || h.node == op.GetNode() {
		climb(w, op.GetNode() == "" || !w.several())
	}
	return parents
}

// frozenInTheWay names a frozen parent that would have to leave if the group came to a node; empty: there is none.
func (w *work) frozenInTheWay(to *spot) string {
	for _, p := range w.evicted(to) {
		if frozen := firstFrozen(withDependents(opOffline, p.w)); frozen != nil {
			return fmt.Sprintf("%s would have to leave %s, but %s", p.w.g.GetName(), p.sp.node, frozen.frozen())
		}
	}
	return ""
}
