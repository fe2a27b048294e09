package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func (j *judge) nodes() {
	for _, n := range j.Nodes {
		node := n.GetName()
		if k, a := j.whyAbsent(n); k != nil {
			j.absent[node] = j.add(k, a)
		}
		if n.GetEngineDown() {
			j.add(engineDown, args{"node": node}).cause = j.absent[node]
		}
		if n.GetSilence() {
			j.add(silence, args{"node": node})
		}
		if n.GetReset_() != "" {
			j.add(nodeReset, args{"node": node, "why": n.GetReset_()})
		}
		for _, h := range n.GetHolds() {
			if h.GetKind() == v1.HoldKind_HOLD_KIND_FROZEN {
				j.add(nodeFrozen, args{"node": node, "hold": HoldText(h), "command": h.GetLift()})
			}
		}
		for _, load := range n.GetLoad() {
			if load.GetHigh() {
				j.add(highLoad, args{"node": node, "name": load.GetDimension(), "used": int(load.GetUsed()),
					"capacity": int(load.GetCapacity())})
			}
		}
	}
}

// whyAbsent returns no kind for a node that takes its full part.
func (j *judge) whyAbsent(n *v1.NodeInfo) (*kind, args) {
	a := args{"node": n.GetName()}
	switch phase := n.GetPhase(); {
	case DetachedNode(n):
		return nodeDetached, a
	case n.GetWaitingForProof() != "":
		a["why"] = n.GetWaitingForProof()
		return nodeUnproven, a
	case j.Probation(n.GetName()) > 0:
		a["time"] = j.Probation(n.GetName())
		return nodeOnProbation, a
	case phase == v1.NodePhase_NODE_PHASE_FAULTED:
		return nodeFailed, a
	case j.NeverJoined(n.GetName()):
		return nodeNew, a
	case phase == v1.NodePhase_NODE_PHASE_DOWN:
		return nodeStopped, a
	case phase == v1.NodePhase_NODE_PHASE_JOINING:
		return nodeJoining, a
	case phase == v1.NodePhase_NODE_PHASE_LEAVING:
		return nodeLeaving, a
	case n.GetSuspected():
		return nodeSilent, a
	}
	return nil, nil
}

// allAbsent returns why the first of some nodes is away, if all of them are.
func (j *judge) allAbsent(nodes []string) *condition {
	if len(nodes) == 0 || slices.ContainsFunc(nodes, func(n string) bool { return j.absent[n] == nil }) {
		return nil
	}
	return j.absent[nodes[0]]
}

func isRunningPeer(n *v1.NodeInfo) bool {
	return !n.GetSelf() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING
}

func (j *judge) links() {
	for _, n := range j.Nodes {
		var down *condition
		up, _ := UpLinks(n)
		for i, s := range n.GetLinkStates() {
			if how := linkTrouble(s, up); how != "" && isRunningPeer(n) {
				down = j.add(linkDown, args{"node": n.GetName(), "name": n.GetLinks()[i].GetName(), "state": how})
				down.cause = j.absent[n.GetName()]
			}
		}
		if n.GetLinkState() == v1.LinkState_LINK_STATE_JEOPARDY {
			j.add(jeopardy, args{"node": n.GetName()}).cause = down
		}
	}
}

func linkTrouble(s v1.LinkState, othersUp int) string {
	switch {
	case s == v1.LinkState_LINK_STATE_DOWN:
		return "down"
	case s == v1.LinkState_LINK_STATE_TROUBLE:
		return "in trouble"
	case s == v1.LinkState_LINK_STATE_CONNECTING && othersUp > 0: // its addresses are new, and may be wrong
		return "not up yet"
	}
	return ""
}

func (j *judge) fencing() {
	for _, node := range state.SortedKeys(j.GetNodes()) {
		if groups := j.RequirePower(node); len(groups) > 0 && len(j.GetNodes()[node].GetFenceLevels()) == 0 {
			j.add(noFenceLevels, args{"node": node, "groups": groups})
		}
		if len(state.Unproven(j.State, node)) == 0 {
			continue
		}
		op, _ := state.FenceOf(j.State, node, j.GetNodeStatus()[node].GetFence().GetRaftId())
		if op.GetResult() == v1.FenceResult_FENCE_RESULT_LIED {
			j.add(fenceLied, args{"node": node})
		}
	}
}

// RequirePower returns the groups that may run on a node, and for which time does not prove that it has stopped.
func (f *Facts) RequirePower(node string) (groups []string) {
	for name, g := range f.GetGroups() {
		if slices.Contains(g.GetSystemList(), node) && f.needsFencing(g) {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	return groups
}

func (f *Facts) needsFencing(g *v1.Group) bool {
	return !state.Suffices(state.Requirement(f.GetTypes(), g), statepb.Proof_PROOF_TIME)
}

// Versions returns the members by the version that they run.
func (f *Facts) Versions() map[string][]string {
	nodes := map[string][]string{}
	for _, node := range state.SortedKeys(f.GetStandings()) {
		if v := f.GetStandings()[node].GetVersion(); v != "" && f.isMember(node) {
			nodes[v] = append(nodes[v], node)
		}
	}
	return nodes
}

func (j *judge) versions() {
	nodes := j.Versions()
	var parts []string
	for _, v := range state.SortedKeys(nodes) {
		parts = append(parts, v+" on "+strings.Join(nodes[v], ", "))
	}
	if len(parts) > 1 {
		j.add(versions, args{"versions": strings.Join(parts, "; ")})
	}
}

// machine takes in what only this node knows of itself.
func (j *judge) machine() {
	for _, r := range j.Local.Conditions {
		if r.Node == "" {
			j.reported(r)
		}
	}
	if j.Local.Peers == nil {
		j.add(noGuard, args{"node": j.Local.Node})
	}
	for _, fault := range j.Local.FenceFaults {
		j.add(fenceDevice, args{"node": j.Local.Node, "report": fault})
	}
}

// troubles takes in what is known of the disks and ports of all nodes.
func (j *judge) troubles() {
	for _, r := range j.Local.Conditions {
		if r.Node != "" {
			j.reported(r)
		}
	}
}

func (j *judge) reported(r Reported) {
	k := kinds[r.Code]
	if k == nil || k.text != asReported { // of another release
		k = &kind{code: r.Code, level: warns, text: asReported}
	}
	c := j.add(k, args{"node": cmp.Or(r.Node, j.Local.Node), "report": r.Message})
	if !r.Warning && r.Node == "" {
		c.level = informs
	}
}

// DetachedNode: it has left the cluster, and what it runs goes on.
func DetachedNode(n *v1.NodeInfo) bool {
	return n.GetDetaching() && n.GetPhase() == v1.NodePhase_NODE_PHASE_DOWN
}

// Probation is how long an evicted node has to wait before it may join again, by the time of day: for people.
func (f *Facts) Probation(node string) time.Duration {
	wait, e := state.Probation(f.State, node), f.LastOf(node, "node.evicted")
	if wait == 0 || e == nil || f.GetNodeStatus()[node].GetPhase() != statepb.NodePhase_NODE_PHASE_FAULTED {
		return 0
	}
	return max(0, time.UnixMilli(e.GetTimeMs()).Add(wait).Sub(f.Now).Round(time.Second))
}

// NeverJoined: the node is configured, and no machine has been it yet.
func (f *Facts) NeverJoined(node string) bool {
	return f.GetNodeStatus()[node].GetPhase() == statepb.NodePhase_NODE_PHASE_DOWN && f.GetStandings()[node] == nil
}

// UpLinks of a peer, and how many links it has.
func UpLinks(n *v1.NodeInfo) (up, all int) {
	for _, s := range n.GetLinkStates() {
		if s == v1.LinkState_LINK_STATE_UP || s == v1.LinkState_LINK_STATE_TROUBLE {
			up++
		}
	}
	return up, len(n.GetLinkStates())
}
