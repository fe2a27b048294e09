package health

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A Layout says in which zones the voters are. It can be judged before they run.
type Layout struct{ Nodes, Points state.Zones }

// LayoutOf a cluster.
func LayoutOf(s *statepb.State) Layout { return Layout{state.NodeZones(s), state.PointZones(s)} }

// Zones are those with a node or a point, sorted. Without any, nothing is said about zones.
func (l Layout) Zones() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Nodes.Names(), l.Points.Names()))))
}

// Warnings say what is wrong with the layout even while everything runs, and what to do.
func (l Layout) Warnings() (texts []string) {
	for _, c := range l.conditions() {
		texts = append(texts, c.message())
	}
	return texts
}

func (l Layout) conditions() (all []*condition) {
	if names := l.unknown(); len(names) > 0 {
		all = append(all, newCondition(zoneUnknown, args{"names": names}))
	}
	for _, zone := range l.Zones() {
		if !l.survives(zone) {
			all = append(all, newCondition(zoneHoldsQuorum, args{"name": zone, "voters": l.in(zone)}))
		}
	}
	return all
}

// in returns the nodes and points of a zone.
func (l Layout) in(zone string) []string { return slices.Concat(l.Nodes.In(zone), l.Points.In(zone)) }

// unknown returns the nodes and points that lack a zone, if others have one.
func (l Layout) unknown() []string {
	if len(l.Zones()) == 0 {
		return nil
	}
	return l.in("")
}

func (l Layout) known() finding {
	if names := l.unknown(); len(names) > 0 {
		return finding{unproven, "the zone of " + human.ShortList(names, mostNamed) + " is not known"}
	}
	return seen
}

// survives says whether a quorum could outlast a zone while all voters are there.
func (l Layout) survives(zone string) bool {
	return l.tally(len(l.Nodes), state.SortedKeys(l.Nodes), state.SortedKeys(l.Points), zone).HasQuorum()
}

// tally counts what is left of the nodes and points that could vote, without some zones.
func (l Layout) tally(members int, nodes, points []string, lost ...string) state.Tally {
	left := func(names []string, zones state.Zones) int {
		isLost := func(name string) bool { return slices.Contains(lost, zones[name]) }
		return len(slices.DeleteFunc(slices.Clone(names), isLost))
	}
	t := state.Tally{Members: members, MembersLeft: left(nodes, l.Nodes), PointsLeft: left(points, l.Points)}
	if members%2 == 0 {
		t.Points = len(l.Points)
	}
	return t
}

// IsAboutZones says whether a condition tells what the loss of a zone would do.
func IsAboutZones(c *v1.Condition) bool { return slices.Contains(zoneKinds, kinds[c.GetCode()]) }
