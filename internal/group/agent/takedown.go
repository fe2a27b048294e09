package agent

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// TakeDown returns the calls that force down everything of a group on a node, what requires others before those, and then those
// that look whether it is down. They are for a node without a lease, where no order counts any more and guard has ended all
// processes: what is up without one, a mounted file system say, writes on. The tokens are for the caller to set.
func TakeDown(g *v1.Group, types map[string]*v1.ResourceType, node string) []Call {
	var cleans, looks []Call
	left := slices.DeleteFunc(slices.Clone(g.GetResources()), func(r *v1.Resource) bool {
		t := types[r.GetType()]
		return t == nil || r.GetMonitorOnly() || r.Enabled != nil && !r.GetEnabled() ||
			t.GetOperations() == v1.Operations_OPERATIONS_NONE || t.GetOperations() == v1.Operations_OPERATIONS_ON_ONLY
	})
	for len(left) > 0 {
		i := max(0, slices.IndexFunc(left, func(r *v1.Resource) bool { // 0: they go round in a circle, which no configuration does
			return !slices.ContainsFunc(left, func(o *v1.Resource) bool { return o != r && requires(o, r.GetName()) })
		}))
		r := left[i]
		left = slices.Delete(left, i, i+1)
		t := types[r.GetType()]
		l := effectiveLimits(t.GetLimits(), r.GetLimits())
		c := Call{Group: g.GetName(), Resource: r.GetName(), Type: r.GetType(), Attributes: state.Attributes(r, t, node), Definition: t}
		c.Instances, c.Instance = instances(g, node)
		c.Entry, c.Timeout, c.CleanReason = Clean, l.timeouts[Clean], UnexpectedOffline
		cleans = append(cleans, c)
		if t.GetSharedData() {
			c.Entry, c.Timeout, c.CleanReason = Monitor, l.timeouts[Monitor], 0
			looks = append(looks, c)
		}
	}
	return append(cleans, looks...)
}

func requires(r *v1.Resource, name string) bool {
	return slices.Contains(r.GetRequires(), name) ||
		slices.ContainsFunc(r.GetRequiresAtLeast(), func(a *v1.AtLeast) bool { return slices.Contains(a.GetOf(), name) })
}

// instances of a group that may run at once, and the number of the one on a node.
func instances(g *v1.Group, node string) (all, this int) {
	if !g.GetParallel() && !g.GetHybrid() {
		return 1, 0
	}
	var keys []string
	for _, n := range g.GetSystemList() {
		if key := state.InstanceAt(g, n); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return len(keys), max(0, slices.Index(keys, state.InstanceAt(g, node)))
}
