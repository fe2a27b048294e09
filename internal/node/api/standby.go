package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func (l *look) standby(g *v1.Group, node string) state.Standby {
	return state.Standby{Group: g, Status: l.GetGroupStatus()[g.GetName()], Node: node,
		Active: l.orderedOn(g.GetName())}
}

// shortOfSpace says which directory of a node has no room for what a start writes; empty: none.
func (l *look) shortOfSpace(node string) string {
	for _, c := range l.local.Conditions {
		if c.Code == DiskFull && c.Node == node {
			return strings.TrimPrefix(c.Message, node+": ")
		}
	}
	return ""
}

// unready says the first thing that a member lacks to start a group; empty: nothing that is known.
func (l *look) unready(g *v1.Group, node string) string {
	if state.MemberOf(l.State, node) == nil {
		return ""
	}
	return cmp.Or(l.shortOfSpace(node), l.standby(g, node).Unready())
}

// cannotSend says what a member lacks to migrate a group to others; empty: nothing that is known.
func (l *look) cannotSend(g *v1.Group, node string) string {
	if state.MemberOf(l.State, node) == nil {
		return ""
	}
	return l.standby(g, node).CannotSend()
}

// judgeStandbys finds the nodes that are not ready for a group that runs. A group that nobody has started may simply
// not be installed yet.
func (l *look) judgeStandbys() (found []finding) {
	for _, name := range state.SortedKeys(l.GetGroups()) {
		g := l.GetGroups()[name]
		if g.GetParallel() || l.orderedOn(name) == "" {
			continue
		}
		for _, node := range g.GetSystemList() {
			if why := l.unready(g, node); why != "" {
				found = append(found, finding{text: fmt.Sprintf("%s is not ready for %s: %s", node, name, why)})
			} else if why := l.cannotSend(g, node); why != "" && !strings.Contains(why, state.CannotMigrateAsItIs) {
				found = append(found, finding{text: fmt.Sprintf("%s is not ready to send %s: %s", node, name, why)})
			}
		}
	}
	return found
}

// undrilled says whether a member's first drill of a group is under way.
func (l *look) undrilled(g *v1.Group, node string) bool {
	on := l.GetGroupStatus()[g.GetName()].GetNodes()[node]
	return state.MemberOf(l.State, node) != nil && slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool {
		return on.GetResources()[r.GetName()].GetUndrilled()
	})
}

// judgeUndrilled finds the standbys whose readiness is not known yet. A script that waits for "healthy" before it
// reboots the next node must not go on then.
func (l *look) judgeUndrilled() (found []finding) {
	for _, node := range state.SortedKeys(l.GetNodes()) {
		if l.GetNodeStatus()[node].GetPhase() != statepb.NodePhase_NODE_PHASE_RUNNING {
			continue
		}
		var groups []string
		for _, g := range sortedValues(l.GetGroups()) {
			on := l.GetGroupStatus()[g.GetName()].GetNodes()[node]
			active := l.orderedOn(g.GetName())
			standsBy := !g.GetParallel() && on != nil && active != "" && active != node
			known := on.GetProbed() && !l.undrilled(g, node)
			if standsBy && !known {
				groups = append(groups, g.GetName())
			}
		}
		if len(groups) > 0 {
			found = append(found, finding{text: stillChecks(node, atMost(groups, 8))})
		}
	}
	return found
}

func stillChecks(node, groups string) string {
	return fmt.Sprintf("it is not known yet whether %s is ready for %s", node, groups)
}

// doubts are what the last drills say against the moves of a simulation, in which every start succeeds.
func (l *look) doubts(moves []*v1.SimulatedGroup, sourcesLive bool) (all []string) {
	for _, m := range moves {
		g := l.GetGroups()[m.GetGroup()]
		before := strings.Split(m.GetBefore(), ", ")
		for _, node := range strings.Split(m.GetAfter(), ", ") {
			if node == "" || slices.Contains(before, node) {
				continue
			}
			if why := l.unready(g, node); why != "" {
				all = append(all, fmt.Sprintf("%s is not ready for %s: %s", node, g.GetName(), why))
			}
			if l.undrilled(g, node) {
				all = append(all, stillChecks(node, g.GetName()))
			}
			if sourcesLive && l.undrilled(g, m.GetBefore()) {
				all = append(all, fmt.Sprintf("it is not known yet whether %s can send %s", m.GetBefore(), g.GetName()))
			}
			why := l.cannotSend(g, m.GetBefore())
			stuck := why != "" && !strings.Contains(why, state.CannotMigrateTo("")) // whatever the target
			if sourcesLive && (stuck || strings.Contains(why, state.CannotMigrateTo(node)+":")) {
				all = append(all, fmt.Sprintf("%s is not ready to send %s: %s", m.GetBefore(), g.GetName(), why))
			}
		}
	}
	return all
}

// resourceWarnings are those of the monitors.
func (l *look) resourceWarnings() (out []*v1.Condition) {
	for _, group := range state.SortedKeys(l.GetGroupStatus()) {
		nodes := l.GetGroupStatus()[group].GetNodes()
		for _, node := range state.SortedKeys(nodes) {
			for _, r := range l.GetGroups()[group].GetResources() {
				if text := nodes[node].GetResources()[r.GetName()].GetWarning(); text != "" {
					out = append(out, resourceWarning(r, node, text))
				}
			}
		}
	}
	return out
}

func resourceWarning(r *v1.Resource, node, text string) *v1.Condition {
	return &v1.Condition{Code: "resource-warning", Severity: v1.Severity_SEVERITY_WARNING,
		Node: node, Message: fmt.Sprintf("%s on %s: %s", r.GetName(), node, text)}
}
