package agent

import (
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The planner orders a parent online because its children are. After guard's stop the cluster believes that until the
// reports have arrived, so an order from that time must not count (A13).

// noteStop of a group of which something ran.
func (r *Runtime) noteStop(g *group) {
	if !g.stopUntold {
		g.stopUntold = true
		r.untoldStops = append(r.untoldStops, g)
	}
}

// hasUntoldChild: guard has stopped a group here that g depends on, and the cluster does not know the outcome yet.
func (r *Runtime) hasUntoldChild(g *group) bool {
	return slices.ContainsFunc(g.Config.GetDependsOn(), func(d *v1.GroupDependency) bool {
		child := r.groups[d.GetGroup()]
		return child != nil && child.stopUntold && d.GetCategory() != v1.GroupDependency_OFFLINE
	})
}

// voidIfMisled voids a new order that was planned while a child seemed online. The planner then judges again, as it
// does for an order that guard's stop has voided.
func (r *Runtime) voidIfMisled(g *group) {
	starts := g.Want == v1.Want_WANT_ONLINE ||
		slices.Contains(slices.Collect(maps.Values(g.ResourceWants)), v1.Want_WANT_ONLINE)
	if !starts || !r.hasUntoldChild(g) {
		return
	}
	g.voidOnline = max(g.voidOnline, g.Intent)
	g.misledOrder = g.Intent
	r.voided[g.Config.GetName()] = g.voidOnline
}

// withholdsOrder: the order is not reported as seen yet, or the planner would repeat it at once from the same beliefs.
func (r *Runtime) withholdsOrder(g *group) bool {
	return g.misledOrder == g.Intent && r.hasUntoldChild(g)
}

// noteToldStops finds the stops whose outcome the applied state has. All later orders were planned with it.
func (r *Runtime) noteToldStops() {
	told := false
	r.untoldStops = slices.DeleteFunc(r.untoldStops, func(g *group) bool {
		g.stopUntold = !g.forgotten && slices.ContainsFunc(g.resources, r.isUntold)
		told = told || !g.stopUntold
		return !g.stopUntold
	})
	if !told {
		return
	}
	for _, g := range r.groups { // in any order: Take sorts them
		if g.reportedIntent != g.Intent {
			r.touch(g)
		}
	}
}

// isUntold: the applied state may still show the resource as it was before guard's stop.
func (r *Runtime) isUntold(x *resource) bool {
	if !x.managed() {
		return false
	}
	now := x.status(r.actsOn(x.g))
	return !x.heard || !now.knownAs(x.g.Known[x.name])
}
