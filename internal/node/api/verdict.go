package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// This file says in words how the cluster is, and what the next failure would do.

// finding is one thing that is not as it should be.
type finding struct {
	failed bool
	text   string
	// what is so, and how it is: of several that are alike only this is said. Empty: it stands for itself.
	what, how string
}

// judge returns the verdict over what a status shows.
func (l *look) judge(st *v1.StatusResponse) (v1.Health, string) {
	found := slices.Concat(l.judgeNodes(st.GetNodes()), l.judgeGroups(st.GetGroups()), judgeLeaders(st.GetGroups()),
		judgeLinks(st.GetNodes()), l.judgePoints(), l.judgeSites(st))
	standbys := l.judgeStandbys()
	found = slices.Concat(found, standbys, l.judgeUndrilled(), l.judgeFrozenParents(st.GetGroups()), l.judgePromoted())
	_, insecure := l.securityConditions()
	found = append(insecure, found...)
	if !l.quorum() {
		text := "no quorum: " + l.local.Node + " runs nothing and changes nothing"
		if l.local.Lease.Reason != "" {
			text += " (" + l.local.Lease.Reason + ")"
		}
		if l.local.Lease.Held {
			text = "no leader: nothing can be changed at the moment"
		}
		found = append([]finding{{failed: !l.local.Lease.Held, text: text}}, found...)
	}
	if why := l.notSeeded(); why != "" && l.quorum() && len(st.GetGroups()) > 0 {
		found = append([]finding{{failed: true, text: why}}, found...)
	}
	failed := slices.ContainsFunc(found, func(f finding) bool { return f.failed })
	// What has failed comes first.
	slices.SortStableFunc(found, func(a, b finding) int {
		switch {
		case a.failed == b.failed:
			return 0
		case a.failed:
			return -1
		}
		return 1
	})
	outlook := l.outlook(st.GetNodes())
	if len(standbys) > 0 && l.tolerance().atOnce > 0 {
		outlook = "a move may fail until that is repaired; holdfast group drill checks it again"
	}
	if needed := l.neededNodes(); needed != "" {
		outlook = needed
	}
	switch {
	case failed && !l.quorum():
		return v1.Health_HEALTH_FAILED, "failed: " + enumerate(found)
	case failed:
		return v1.Health_HEALTH_FAILED, "failed: " + enumerate(found) + "; " + outlook
	case len(found) > 0:
		return v1.Health_HEALTH_DEGRADED, "degraded: " + enumerate(found) + "; " + outlook
	case l.atRisk(): // monitors know the first word and the health, so these stay
		outlook = cmp.Or(l.lacksChildToMove(), outlook)
		return v1.Health_HEALTH_HEALTHY, fmt.Sprintf("healthy: %s; but at risk: %s", l.allWell(st), outlook)
	default:
		return v1.Health_HEALTH_HEALTHY, fmt.Sprintf("healthy: %s; %s", l.allWell(st), outlook)
	}
}

func enumerate(found []finding) string {
	const most = 3
	var parts []string
	for _, f := range found[:min(most, len(found))] {
		parts = append(parts, f.text)
	}
	if n := len(found) - most; n > 0 {
		parts = append(parts, fmt.Sprintf("%d more", n))
	}
	return strings.Join(parts, "; ")
}

func (l *look) allWell(st *v1.StatusResponse) string {
	up := 0
	for _, g := range st.GetGroups() {
		if g.GetState() == v1.GroupState_GROUP_STATE_ONLINE {
			up++
		}
	}
	text := fmt.Sprintf("all %s up", human.Count(len(st.GetNodes()), "node"))
	if n := len(st.GetGroups()); n > 0 {
		text += fmt.Sprintf(", %d of %s online", up, human.Count(n, "group"))
		if up < n {
			text += " (the others are not meant to be)"
		}
	}
	return text
}

func (l *look) judgeNodes(nodes []*v1.NodeInfo) (found []finding) {
	for _, n := range nodes {
		text := ""
		switch {
		case detachedNode(n):
			text = "node " + n.GetName() + " is detached: what it runs goes on without the cluster"
		case n.GetWaitingForProof() != "":
			text = "node " + n.GetName() + " has failed, and it is not proven yet that it has stopped"
		case l.probation(n.GetName()) > 0:
			text = fmt.Sprintf("node %s has failed again and again, and may join again in %v", n.GetName(), l.probation(n.GetName()))
		case n.GetPhase() == v1.NodePhase_NODE_PHASE_FAULTED:
			text = "node " + n.GetName() + " has failed"
		case l.neverJoined(n.GetName()):
			text = "node " + n.GetName() + " has not joined yet"
		case n.GetPhase() == v1.NodePhase_NODE_PHASE_DOWN:
			text = "node " + n.GetName() + " is stopped"
		case n.GetPhase() == v1.NodePhase_NODE_PHASE_JOINING:
			text = "node " + n.GetName() + " is joining"
		case n.GetPhase() == v1.NodePhase_NODE_PHASE_LEAVING:
			text = "node " + n.GetName() + " is leaving"
		case n.GetSuspected():
			text = "node " + n.GetName() + " is silent"
		case n.GetEngineDown():
			text = "the engine of node " + n.GetName() + " is down"
		}
		if text != "" {
			found = append(found, finding{text: text})
		}
	}
	return found
}

// detachedNode: it has left the cluster, and what it runs goes on.
func detachedNode(n *v1.NodeInfo) bool {
	return n.GetDetaching() && n.GetPhase() == v1.NodePhase_NODE_PHASE_DOWN
}

func (l *look) judgeGroups(groups []*v1.GroupInfo) (found []finding) {
	for _, g := range groups {
		for _, i := range g.GetInstances() {
			found = append(found, l.judgeCopies(g, i), l.judgeInstance(g, i))
		}
		found = append(found, l.judgeDisabled(g))
	}
	return together(slices.DeleteFunc(found, func(f finding) bool { return f.text == "" }))
}

// together names several that have failed alike in one finding: their causes are in the list of groups.
func together(found []finding) (out []finding) {
	for i, f := range found {
		var names []string
		for j, other := range found {
			if f.how == "" || other.how != f.how {
				continue
			}
			if j < i {
				names = nil // told with the first one
				break
			}
			names = append(names, other.what)
		}
		switch {
		case f.how == "" || len(names) == 1:
			out = append(out, f)
		case len(names) > 1:
			out = append(out, finding{failed: f.failed,
				text: fmt.Sprintf("%s are %s: %s", human.Count(len(names), "group"), f.how, atMost(names, 8))})
		}
	}
	return out
}

// atMost so many names, and how many there are beside them.
func atMost(names []string, most int) string {
	if len(names) > most {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, ", ")
}

// judgeInstance of a group; without a text all is as it should be.
func (l *look) judgeInstance(g *v1.GroupInfo, i *v1.InstanceInfo) finding {
	b := state.Book(l.GetGroupStatus()[g.GetName()], i.GetInstance())
	name, why := label(g, i), ""
	if i.GetBrief() != "" {
		why = ": " + i.GetBrief()
	}
	switch s := i.GetState(); {
	case l.movesLive(g.GetName()):
	case s == v1.GroupState_GROUP_STATE_OFFLINE && b.GetActive() != "" && l.stoppedHere(b.GetActive()):
		// With all else on the node that is asked, which is told of that.
	case l.detachedOn(g, i) != "":
		return finding{text: fmt.Sprintf("%s goes on, detached, on %s", name, l.detachedOn(g, i))}
	case s == v1.GroupState_GROUP_STATE_UNKNOWN && l.unknownOn(g, i) != "":
		text := fmt.Sprintf("nobody can tell whether %s runs on %s", name, l.unknownOn(g, i))
		return finding{failed: b.GetIntentOnline(), text: text}
	case s == v1.GroupState_GROUP_STATE_ONLINE, i.GetHeldOffline() && s == v1.GroupState_GROUP_STATE_OFFLINE:
		if i.GetMessage() != "" {
			return finding{text: name + why}
		}
	case s == v1.GroupState_GROUP_STATE_PARTIAL && (i.GetHeldOffline() || l.held(g.GetName(), i.GetNode()) != ""):
		// Somebody works on it by hand, and nobody needs to be woken for that.
		return finding{text: fmt.Sprintf("%s is partial on %s%s", name, i.GetNode(), why)}
	case !active(s) && (i.GetHeldOffline() || b.GetWaitsForNode() != ""):
		// As an administrator wanted it, whatever went wrong before.
		if i.GetHeldOffline() {
			return finding{text: name + ", which an administrator took offline, is " + word(s) + why}
		}
		return finding{text: name + " is offline" + why}
	case s == v1.GroupState_GROUP_STATE_FAULTED && state.PermitOf(l.State, l.GetGroups()[g.GetName()]).Gone:
		return finding{text: name + " is faulted at this site, and belongs to another"}
	case s == v1.GroupState_GROUP_STATE_STARTING, s == v1.GroupState_GROUP_STATE_STOPPING:
		return finding{text: fmt.Sprintf("%s is %s on %s%s", name, word(s), i.GetNode(), why)}
	case g.GetKind() == v1.GroupKind_GROUP_KIND_PARALLEL && !active(s) && !l.anyMember(i.GetNodes()):
		// The node is lost, and that is told of the node.
	case s == v1.GroupState_GROUP_STATE_FAULTED, s == v1.GroupState_GROUP_STATE_PARTIAL, b.GetNoTarget(), b.GetIntentOnline():
		where := ""
		if i.GetNode() != "" {
			where = " on " + i.GetNode()
		}
		f := finding{failed: true, text: fmt.Sprintf("%s is %s%s%s", name, word(s), where, why)}
		if g.GetKind() == v1.GroupKind_GROUP_KIND_FAILOVER {
			f.what, f.how = g.GetName(), word(s)
		}
		return f
	case s == v1.GroupState_GROUP_STATE_OFFLINE && l.meantToRun(g, b):
		return finding{text: name + " is offline, though nobody has taken it offline" + why}
	}
	return finding{}
}

// meantToRun says of an offline instance, which nobody has taken offline, whether it should be online.
func (l *look) meantToRun(info *v1.GroupInfo, b *statepb.Instance) bool {
	g := l.GetGroups()[info.GetName()]
	byHandOnly := g.GetPackage() != nil && g.GetPackage().AutoRun != nil && !g.GetPackage().GetAutoRun()
	switch {
	case l.notSeeded() != "", state.PermitOf(l.State, g).Lacks != "":
		return false
	case b.GetAutoStarted(): // it has run since the cluster's start, or a global one stands by
		return !state.IsGlobal(g)
	case !state.StartsByItself(g), byHandOnly:
		return false
	case info.GetFrozen(), l.switchedOff(g):
		return b.GetLastOnline() != ""
	}
	return b.GetWaiting() != ""
}

// unknownOn is the node of which nobody can tell whether an instance runs there; "": none.
func (l *look) unknownOn(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	for _, n := range i.GetNodes() {
		if l.GetGroupStatus()[g.GetName()].GetNodes()[n].GetAutoDisabled() != "" {
			return n
		}
	}
	return ""
}

// detachedOn is the node on which an instance goes on without the cluster; "": none.
func (l *look) detachedOn(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	for _, n := range i.GetNodes() {
		if l.GetGroupStatus()[g.GetName()].GetNodes()[n].GetDetached() {
			return n
		}
	}
	return ""
}

func word(s v1.GroupState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "GROUP_STATE_"))
}

// judgeLinks lists links that are not up, of nodes that are members.
func judgeLinks(nodes []*v1.NodeInfo) (found []finding) {
	for _, n := range nodes {
		if n.GetSelf() || n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING {
			continue
		}
		up, _ := upLinks(n)
		for i, s := range n.GetLinkStates() {
			var how string
			switch {
			case s == v1.LinkState_LINK_STATE_DOWN:
				how = "down"
			case s == v1.LinkState_LINK_STATE_TROUBLE:
				how = "in trouble"
			case s == v1.LinkState_LINK_STATE_CONNECTING && up > 0: // its addresses are new, and may be wrong
				how = "not up yet"
			default:
				continue
			}
			text := fmt.Sprintf("link %s to %s is %s", n.GetLinks()[i].GetName(), n.GetName(), how)
			found = append(found, finding{text: text})
		}
	}
	return found
}

// upLinks of a peer, and how many links it has.
func upLinks(n *v1.NodeInfo) (up, all int) {
	for _, s := range n.GetLinkStates() {
		if s == v1.LinkState_LINK_STATE_UP || s == v1.LinkState_LINK_STATE_TROUBLE {
			up++
		}
	}
	return up, len(n.GetLinkStates())
}

// neededNodes says which members must stay up for the sake of volumes; empty: none, or there is only one member.
func (l *look) neededNodes() string {
	var parts []string
	members := l.GetView().GetMembers()
	for _, m := range members {
		if volumes, _ := state.SoleCopies(l.State, m.GetNode()); volumes != "" && len(members) > 1 {
			parts = append(parts, fmt.Sprintf("%s must stay up: it has the only complete copy of %s", m.GetNode(),
				volumes))
		}
	}
	return strings.Join(parts, "; ")
}

// atRisk says whether the loss of one node can stop what the others could run. Such a cluster may be healthy.
func (l *look) atRisk() bool {
	return l.tolerance().atOnce == 0 || l.neededNodes() != "" || l.lacksChildToMove() != ""
}

// outlook says what the next failure would do.
func (l *look) outlook(nodes []*v1.NodeInfo) string {
	var last []string
	for _, n := range nodes {
		if up, all := upLinks(n); !n.GetSelf() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && up == 1 && all > 1 {
			last = append(last, n.GetName())
		}
	}
	members := len(l.GetView().GetMembers())
	switch {
	case len(last) > 0:
		return "the next link failure would lose " + strings.Join(last, ", ")
	case members == 1:
		return "no other node can take over"
	case l.tolerance().atOnce == 0:
		return "the next node failure stops all groups: the other one can't tell who is left"
	case members == 2:
		return "quorum survives the loss of either node"
	case l.tolerance().atOnce == 1:
		return "quorum survives the loss of any one node"
	default:
		return fmt.Sprintf("quorum survives the loss of any %d nodes at once", l.tolerance().atOnce)
	}
}

func nextFailure(n *v1.NodeInfo) string {
	up, all := upLinks(n)
	switch {
	case n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING && up == 0:
		return "it is not in the cluster, and not heard"
	case up == 0:
		return "it is not heard over any link"
	case up == 1 && all == 1:
		return "it has one link only: when that fails, the node is lost"
	case up == 1:
		return "jeopardy: when its last link fails, the node is lost"
	case up == 2:
		return "when one link fails it stays, in jeopardy"
	default:
		return fmt.Sprintf("when one link fails it stays, over %d others", up-1)
	}
}

// holdConditions are those of what holds groups that would be forgotten if
// nobody was told of them again and again; and what is said of them.
var holdConditions = map[v1.HoldKind]struct{ code, format string }{
	v1.HoldKind_HOLD_KIND_FROZEN:        {"group-frozen", "nothing is done about group %s: it is %s"},
	v1.HoldKind_HOLD_KIND_SWITCHING_OFF: {"switching-off", "group %s neither starts nor moves by itself: %s"},
	v1.HoldKind_HOLD_KIND_MAINTENANCE:   {"maintenance", "faults of group %s are ignored: it is %s"},
	v1.HoldKind_HOLD_KIND_AUTO_DISABLED: {"auto-disabled", "group %s is started nowhere: it is %s"},
	v1.HoldKind_HOLD_KIND_ADMIN_WAIT:    {"admin-wait", "group %s needs an administrator: it is %s"},
	v1.HoldKind_HOLD_KIND_DETACHED:      {"detached", "group %s is not managed: it is %s"},
}

// conditions of this node and of what it sees.
func (l *look) conditions(nodes []*v1.NodeInfo, groups []*v1.GroupInfo) (out []*v1.Condition) {
	for _, c := range l.local.Conditions {
		if c.Node != "" {
			continue // among those of the quorum
		}
		sev := v1.Severity_SEVERITY_INFORMATION
		if c.Warning {
			sev = v1.Severity_SEVERITY_WARNING
		}
		out = append(out, &v1.Condition{Code: c.Code, Severity: sev, Node: l.local.Node, Message: c.Message})
	}
	warn := func(code, node, format string, args ...any) {
		out = append(out, &v1.Condition{Code: code, Severity: v1.Severity_SEVERITY_WARNING, Node: node, Message: fmt.Sprintf(format, args...)})
	}
	if l.local.Peers == nil {
		warn("no-guard", l.local.Node, "guard is not connected: nothing is known of the links")
	}
	for _, n := range nodes {
		switch {
		case n.GetLinkState() == v1.LinkState_LINK_STATE_JEOPARDY:
			warn("jeopardy", n.GetName(), "%s is reachable over its last link only", n.GetName())
		case n.GetWaitingForProof() != "":
			warn("unproven", n.GetName(), "%s", n.GetWaitingForProof())
		}
		if n.GetSilence() {
			warn("silence", n.GetName(), "%s has announced a silence: nobody evicts it meanwhile", n.GetName())
		}
		if n.GetEngineDown() {
			warn("engine-down", n.GetName(), "the engine of %s is down: its services go on, for a while", n.GetName())
		}
		if n.GetReset_() != "" {
			warn("node-reset", n.GetName(), "%s is to be reset: %s", n.GetName(), n.GetReset_())
		}
		for _, h := range n.GetHolds() {
			if h.GetKind() != v1.HoldKind_HOLD_KIND_FROZEN {
				continue // told of the node itself
			}
			warn("node-frozen", n.GetName(), "no group comes to %s: it is %s (%s)", n.GetName(), holdText(h), h.GetLift())
		}
		for _, i := range n.GetLoad() {
			if i.GetHigh() {
				warn("load", n.GetName(), "%s of %s: %d of %d is in use", i.GetDimension(), n.GetName(), i.GetUsed(), i.GetCapacity())
			}
		}
	}
	for _, g := range groups {
		for _, h := range g.GetHolds() {
			if h.GetKind() == v1.HoldKind_HOLD_KIND_AUTO_DISABLED && len(g.GetActiveOn()) > 0 {
				continue // it runs where it is known to
			}
			if c := holdConditions[h.GetKind()]; c.code != "" {
				text := strings.TrimSuffix(holdText(h), ": "+h.GetLift())
				warn(c.code, h.GetNode(), c.format+" (%s)", g.GetName(), text, h.GetLift())
			}
		}
	}
	out = append(out, leaderConditions(groups)...)
	out = append(out, l.resourceWarnings()...)
	out = append(out, l.leftBehindWarnings()...)
	security, _ := l.securityConditions()
	out = append(out, security...)
	out = append(out, l.versionConditions()...)
	out = append(out, l.quorumConditions()...)
	out = append(out, l.fenceConditions()...)
	if l.notSeeded() != "" && l.quorum() { // without it, seeding starts nothing
		warn("not-seeded", l.local.Node, "%s", l.notSeeded())
	}
	return out
}

// notSeeded says that groups wait for more nodes after a cold start, and what to do; empty: they do not.
func (l *look) notSeeded() string {
	if l.local.Peers == nil || l.local.Peers.GetSeeded() {
		return ""
	}
	return fmt.Sprintf("groups are not started before %d nodes have been seen together: "+
		"start the missing nodes, or go on without them by holdfast cluster seed", l.seedNodes())
}

// versionConditions: the members do not all run the same program, as in the middle of an upgrade.
func (l *look) versionConditions() []*v1.Condition {
	nodes := map[string][]string{}
	for _, m := range l.GetView().GetMembers() {
		if v := l.GetStandings()[m.GetNode()].GetVersion(); v != "" {
			nodes[v] = append(nodes[v], m.GetNode())
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var parts []string
	for _, v := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[v])
		parts = append(parts, v+" on "+strings.Join(nodes[v], ", "))
	}
	return []*v1.Condition{{Code: "versions", Severity: v1.Severity_SEVERITY_INFORMATION,
		Message: "nodes run different versions: " + strings.Join(parts, "; ")}}
}
