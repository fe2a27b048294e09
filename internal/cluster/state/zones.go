package state

import (
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A zone is a place whose machines may fail together. A node's zone is its site, which all releases keep. No command
// of the log depends on the zone of a coordination point.

// PointZonesProtocol is the first with which all members keep the zones of coordination points.
const PointZonesProtocol = 4

// Zones has the zone of each of some nodes or points, by name. An empty one is not known.
type Zones map[string]string

// ZonesOf some nodes.
func ZonesOf(nodes []*v1.Node) Zones {
	z := Zones{}
	for _, n := range nodes {
		z[n.GetName()] = n.GetSite()
	}
	return z
}

// NodeZones has all configured nodes.
func NodeZones(s *pb.State) Zones { return ZonesOf(slices.Collect(maps.Values(s.GetNodes()))) }

// PointZones has the coordination points that are in use. The configuration may also name those that are yet to come.
func PointZones(s *pb.State) Zones {
	z := Zones{}
	for _, p := range s.GetWitness().GetPoints() {
		z[p.GetName()] = s.GetCluster().GetPointSites()[p.GetName()]
	}
	return z
}

// In returns those in a zone, sorted.
func (z Zones) In(zone string) []string {
	return slices.DeleteFunc(SortedKeys(z), func(name string) bool { return z[name] != zone })
}

// Known leaves out those without a zone.
func (z Zones) Known() Zones {
	known := maps.Clone(z)
	maps.DeleteFunc(known, func(_, zone string) bool { return zone == "" })
	return known
}

// Names of the zones, sorted.
func (z Zones) Names() []string { return slices.Compact(slices.Sorted(maps.Values(z.Known()))) }

// Spread appends candidates to the nodes that are chosen already. Those that add a zone come first, so each beginning
// of the result has as many zones as it can. Otherwise the order stays.
func (z Zones) Spread(chosen, candidates []string) []string {
	all := slices.Clone(chosen)
	var later []string
	for _, node := range candidates {
		sharesZone := func(other string) bool { return z[other] == z[node] }
		if z[node] == "" || slices.ContainsFunc(all, sharesZone) {
			later = append(later, node)
		} else {
			all = append(all, node)
		}
	}
	return append(all, later...)
}

// CopiesWarning says why copies on some nodes would not survive the loss of a zone, or may not. It is empty if they
// would, and in a cluster without zones.
func (z Zones) CopiesWarning(holders []string) string {
	theirs := Zones{}
	for _, node := range holders {
		theirs[node] = z[node]
	}
	switch names, unknown := theirs.Names(), theirs.In(""); {
	case len(z.Names()) == 0 || len(holders) == 0 || len(names) > 1:
		return ""
	case len(unknown) > 0:
		return "the zone of " + human.List(unknown) + " is not known, so all copies of the data may lie in one: " +
			"run holdfast zone set"
	default:
		return "all copies of the data lie in zone " + names[0] + ", and its loss stops the service: " +
			"take a node of another zone, with a disk or a pool"
	}
}

// A Tally counts the voters of a view, and those that are left after a failure.
type Tally struct {
	Members, MembersLeft int
	// Points is 0 while the witness has no vote.
	Points, PointsLeft int
}

// HasQuorum says whether those that are left can go on.
func (t Tally) HasQuorum() bool {
	voters, votes := t.Members, t.MembersLeft
	if t.Points > 0 {
		voters++
	}
	if t.Points > 0 && t.PointsLeft >= Majority(t.Points) {
		votes++
	}
	return t.MembersLeft > 0 && votes >= Majority(voters)
}
