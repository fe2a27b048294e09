package state

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A stretched cluster has nodes at several sites. The loss of a whole site is one event, and so is its return. A site
// of one node gets neither: the node's own events say as much.

// nodesAt a site; none for an empty name.
func nodesAt(s *pb.State, site string) []string {
	return slices.DeleteFunc(SortedKeys(s.GetNodes()), func(node string) bool {
		return site == "" || s.Nodes[node].GetSite() != site
	})
}

func (a *applier) isMember(node string) bool { return MemberOf(a.s, node) != nil }

// tellOfLostSites follows the eviction of some nodes.
func (a *applier) tellOfLostSites(evicted []string) {
	if a.s.GetProtocol() < SitesProtocol { // an older release would number the events differently
		return
	}
	var told []string
	for _, node := range evicted {
		site := a.s.Nodes[node].GetSite()
		nodes := nodesAt(a.s, site)
		if len(nodes) < 2 || slices.Contains(told, site) || slices.ContainsFunc(nodes, a.isMember) {
			continue
		}
		told = append(told, site)
		a.siteEvent(v1.Severity_SEVERITY_ERROR, "site.down", "", "site %s has lost its last node: it had %s", site,
			strings.Join(nodes, ", "))
	}
}

// tellOfReturnedSite follows a node's join.
func (a *applier) tellOfReturnedSite(joined string) {
	site := a.s.Nodes[joined].GetSite()
	nodes := nodesAt(a.s, site)
	wasEvicted := func(node string) bool { return a.s.NodeStatus[node].GetEvictions() > 0 }
	otherMember := func(node string) bool { return node != joined && a.isMember(node) }
	returns := len(nodes) > 1 && slices.ContainsFunc(nodes, wasEvicted) && !slices.ContainsFunc(nodes, otherMember)
	if returns && a.s.GetProtocol() >= SitesProtocol {
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.up", "", "site %s is back, with %s", site, joined)
	}
}
