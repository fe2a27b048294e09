package agent

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The planner orders a parent online where its children are. It knows them only by reports, which may be late, and it
// has no part in a restart in place. So the node checks the local children itself before each start (A13).

// heldByChild: nothing of the group may start, as a local child is wanted here and is not up. The group then gets
// another look when that changes.
func (r *Runtime) heldByChild(g *group) bool {
	child := r.missingChild(g)
	if child != "" && g.awaitedChild == "" {
		g.awaitedChild = child
		r.parentsWaiting = append(r.parentsWaiting, g)
	}
	return child != ""
}

// missingChild names such a child; empty: there is none. If a child is wanted elsewhere, the planner decides whether
// its parent stays.
func (r *Runtime) missingChild(g *group) string {
	for _, d := range g.Config.GetDependsOn() {
		child := r.groups[d.GetGroup()]
		if child == nil || child == g || child.Want != v1.Want_WANT_ONLINE || !needsLocally(d) {
			continue
		}
		if slices.ContainsFunc(child.resources, (*resource).isMissing) {
			return d.GetGroup()
		}
	}
	return ""
}

func needsLocally(d *v1.GroupDependency) bool {
	where := d.GetLocation()
	local := where == v1.GroupDependency_LOCAL || where == v1.GroupDependency_LOCATION_UNSPECIFIED
	return local && d.GetCategory() != v1.GroupDependency_OFFLINE
}

// isMissing: it belongs to its group's order, and no monitor has found it online to stay. An order that guard's stop
// has voided still tells what belongs to it.
func (x *resource) isMissing() bool {
	if !x.managed() || x.persistent() || x.config.GetMonitorOnly() {
		return false
	}
	switch x.g.ResourceWants[x.name] {
	case v1.Want_WANT_OFFLINE, v1.Want_WANT_NOTHING:
		return false
	}
	return !x.settled() || x.state != online || x.doomed()
}

func (g *group) childWait() string { return "waits until group " + g.awaitedChild + " is online" }

// wakeParents marks the groups whose wait for a child has ended.
func (r *Runtime) wakeParents() {
	r.parentsWaiting = slices.DeleteFunc(r.parentsWaiting, func(g *group) bool {
		if r.missingChild(g) == g.awaitedChild && !g.forgotten {
			return false
		}
		g.awaitedChild = ""
		r.markAll(g)
		return true
	})
}
