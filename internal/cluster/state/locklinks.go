package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The kernel's lock manager uses one link, and waits for ever if that fails. Heartbeats may pass on another link, so no
// eviction would end the wait. Nodes therefore report whom they do not hear, and the log chooses one that has to go.

// LockPeers returns the other nodes whose kernels share a lockspace with a node's, sorted.
func LockPeers(all *v1.Lockspaces, node string) (peers []string) {
	for _, space := range all.GetSpaces() {
		if MemberOn(space, node).GetPhase() != Entered {
			continue
		}
		for _, m := range MembersIn(space, Entered) {
			if m.GetNode() != node {
				peers = append(peers, m.GetNode())
			}
		}
	}
	slices.Sort(peers)
	return slices.Compact(peers)
}

func (a *applier) unheard(c *v1.ChangeLockspaceRequest) *Refused {
	all := a.s.GetLockspaces()
	for _, node := range SortedKeys(all.GetNodes()) {
		if all.Nodes[node].Id != c.GetNodeId() {
			continue
		}
		heard := func(peer string) bool { return !slices.Contains(c.GetUnheard(), peer) }
		all.Nodes[node].Unheard = slices.DeleteFunc(LockPeers(all, node), heard)
		if c.GetKind() == v1.ChangeLockspaceRequest_KIND_BREAK && len(a.brokenLinks(node)) > 0 {
			a.expelWorst()
		}
		a.settleLockspaces()
		return nil
	}
	return refuse(CodeStale, "no node has the id %d in the lock manager", c.GetNodeId())
}

// brokenLinks returns the peers that a node does not hear, or that do not hear it. It leaves out nodes that are going
// anyway, or have announced their silence.
func (a *applier) brokenLinks(node string) []string {
	nodes := a.s.Lockspaces.Nodes
	excused := func(n string) bool { return nodes[n].GetExpelled() != "" || a.s.NodeStatus[n].GetSilence() != nil }
	return slices.DeleteFunc(LockPeers(a.s.Lockspaces, node), func(peer string) bool {
		broken := slices.Contains(nodes[node].GetUnheard(), peer) || slices.Contains(nodes[peer].GetUnheard(), node)
		return !broken || excused(node) || excused(peer)
	})
}

// expelWorst chooses the node with the most broken links. Among equals it takes one that does not complain, which may
// hang, and then the youngest.
func (a *applier) expelWorst() {
	nodes := a.s.Lockspaces.Nodes
	worst := slices.MaxFunc(SortedKeys(nodes), func(x, y string) int {
		return cmp.Or(
			cmp.Compare(len(a.brokenLinks(x)), len(a.brokenLinks(y))),
			cmp.Compare(len(nodes[y].Unheard), len(nodes[x].Unheard)),
			cmp.Compare(nodes[x].Id, nodes[y].Id),
		)
	})
	why := fmt.Sprintf("its lock manager has lost contact with %s on the first link",
		strings.Join(a.brokenLinks(worst), ", "))
	nodes[worst].Expelled = why
	a.nodeEvent(v1.Severity_SEVERITY_ERROR, "lockspace.expelled", worst, "%s has to be reset: %s", worst, why)
}
