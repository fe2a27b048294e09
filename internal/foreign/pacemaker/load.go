package pacemaker

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// utilization adds that of a node or a resource to sum, if the cluster places by it.
func (im *importer) utilization(object string, sets []*element, sum map[string]int64) map[string]int64 {
	if im.strategy() == "" {
		return nil
	}
	for name, v := range im.values(object, "", sets) {
		if sum == nil {
			sum = map[string]int64{}
		}
		sum[foreign.Name(name)] += im.number(v)
	}
	return sum
}

// load gives a group what its resources take, and their priority: it decides who gets the room.
func (im *importer) load(u *unit) {
	g, stopped := u.group, u.stopped()
	if im.strategy() == "" {
		return
	}
	for _, p := range u.parts {
		var sets []*element
		for in := p; in != nil && p.led == nil; in = in.parent {
			sets = append(sets, in.sets("utilization")...)
		}
		if !slices.Contains(stopped, p) || len(stopped) == len(u.parts) {
			g.Load = im.utilization(p.object(), sets, g.Load)
		}
		v := im.meta(p, "priority")
		priority := max(0, min(im.score(v), 3000))
		if priority != im.score(v) {
			im.report(p, v, "priority="+v.text, cutPriority)
		}
		g.DragPriority = max(g.DragPriority, uint32(priority))
	}
	if len(g.Load) == 0 {
		return
	}
	im.Report.Add(im.properties["placement-strategy"].at, "property", "placement-strategy="+im.strategy(), shortRoom)
	im.closeCapacities(g)
	if !g.Parallel && im.strategy() == "balanced" && g.FailOverPolicy != 0 {
		g.FailOverPolicy = v1.FailOverPolicy_FAIL_OVER_POLICY_LOAD
		g.AutoStartPolicy = v1.AutoStartPolicy_AUTO_START_POLICY_LOAD
	}
	im.Optional(protoyaml.Object("group", g.Name).Field("load"), func(problem string) {
		g.Load, g.DisabledNodes = nil, slices.Clone(g.SystemList)
		im.report(u.main(), value{}, problem, noRoom)
	})
}

// closeCapacities writes down what nodes lack: Pacemaker takes a missing capacity for none, Holdfast for no limit.
func (im *importer) closeCapacities(g *v1.Group) {
	for _, name := range g.SystemList {
		n := im.Node(name)
		for dimension := range g.Load {
			if n.Capacity == nil {
				n.Capacity = map[string]int64{}
			}
			n.Capacity[dimension] += 0
		}
	}
}
