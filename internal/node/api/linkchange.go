package api

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// A linkChange compares the addresses of the nodes' links with those of a new configuration.
type linkChange struct {
	// before and after have each node's endpoints, in the order of its links.
	before, after map[string][]string
}

func (l *look) linkChange(cfg *v1.Configuration) linkChange {
	return linkChange{before: endpointsOf(sortedValues(l.GetNodes())), after: endpointsOf(cfg.GetNodes())}
}

func endpointsOf(nodes []*v1.Node) map[string][]string {
	all := map[string][]string{}
	for _, n := range nodes {
		for _, k := range n.GetLinks() {
			all[n.GetName()] = append(all[n.GetName()], link.Endpoint(k.GetAddress()))
		}
	}
	return all
}

// drops says whether a node that stays configured gives up an address.
func (c linkChange) drops(node string) bool {
	after, stays := c.after[node]
	return stays && slices.ContainsFunc(c.before[node], func(old string) bool { return !slices.Contains(after, old) })
}

// kept returns the present indexes of the links that still join two nodes afterwards.
func (c linkChange) kept(a, b string) (indexes []int) {
	for i := range min(len(c.before[a]), len(c.before[b])) {
		place := slices.Index(c.after[a], c.before[a][i])
		if place >= 0 && place == slices.Index(c.after[b], c.before[b][i]) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// unsafeLinkChanges refuses to leave two members with untried links alone. If those did not work, the cluster would
// lose its quorum, and could not take the change back.
func (l *look) unsafeLinkChanges(cfg *v1.Configuration) (faults []config.Fault) {
	change := l.linkChange(cfg)
	members := slices.DeleteFunc(state.SortedKeys(l.GetNodes()), func(node string) bool {
		return state.MemberOf(l.State, node) == nil || change.after[node] == nil
	})
	fix := "change one link at a time, or add the new link first; wait until holdfast status is healthy"
	if !l.quorum() {
		fix = "if the old addresses are gone, run holdfast cluster readdress on each node"
	}
	for _, node := range members {
		path := "node " + node + ", links"
		cutOff := slices.IndexFunc(members, func(other string) bool {
			return other != node && change.drops(node) && !l.anyLinkWorks(node, other, change.kept(node, other))
		})
		if cutOff >= 0 {
			faults = append(faults, config.Fault{Path: path,
				Problem: fmt.Sprintf("would keep no link to %s that works now", members[cutOff]),
				Fix:     fix})
		}
		if l.locksOverFirstLink(node) && change.before[node][0] != change.after[node][0] {
			faults = append(faults, config.Fault{Path: path,
				Problem: "can't get another first address while the kernel uses it for the locks of a GFS2",
				Fix:     "unmount each GFS2 first: holdfast fs unmount"})
		}
	}
	return faults
}

// anyLinkWorks says whether one of some links between two members is up. Of links between other nodes, this one knows
// nothing, and assumes so.
func (l *look) anyLinkWorks(a, b string, indexes []int) bool {
	if b == l.local.Node {
		a, b = b, a
	}
	if a != l.local.Node {
		return len(indexes) > 0
	}
	states := l.facts().Peer(b).GetLinks()
	return slices.ContainsFunc(indexes, func(i int) bool {
		return i < len(states) && states[i] == guardpb.LinkState_LINK_STATE_UP
	})
}

func (l *look) locksOverFirstLink(node string) bool {
	for _, space := range l.GetLockspaces().GetSpaces() {
		if slices.ContainsFunc(space.GetMembers(), func(m *v1.LockspaceMember) bool { return m.GetNode() == node }) {
			return true
		}
	}
	return false
}

// absentFromLinkChange names the nodes that will not hear that members have other addresses.
func (l *look) absentFromLinkChange(cfg *v1.Configuration) []config.Fault {
	change := l.linkChange(cfg)
	var absent []string
	memberMoves := false
	for _, node := range state.SortedKeys(change.before) {
		if state.MemberOf(l.State, node) != nil {
			memberMoves = memberMoves || change.drops(node)
		} else if change.after[node] != nil {
			absent = append(absent, node)
		}
	}
	if !memberMoves || len(absent) == 0 {
		return nil
	}
	return []config.Fault{{Note: true, Path: "node " + strings.Join(absent, ", "),
		Problem: "is not in the cluster now, and knows only the old addresses",
		Fix:     "start it before you change another link; with no link in common, it needs cluster readdress"}}
}
