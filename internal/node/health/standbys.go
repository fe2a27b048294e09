package health

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// standbys finds the nodes that are not ready for a group that runs. A group that nobody has started may simply not be
// installed yet.
func (j *judge) standbys() {
	unknown := map[string][]string{}
	for _, g := range j.sortedGroups() {
		s := j.Standby(g, "")
		if g.GetParallel() || s.Active == "" {
			continue
		}
		for _, s.Node = range g.GetSystemList() {
			if !j.isMember(s.Node) {
				continue
			}
			j.standby(s)
			running := j.GetNodeStatus()[s.Node].GetPhase() == statepb.NodePhase_NODE_PHASE_RUNNING
			on := j.on(g.GetName(), s.Node)
			if running && s.Node != s.Active && on != nil && (!on.GetProbed() || j.undrilled(g, s.Node)) {
				unknown[s.Node] = append(unknown[s.Node], g.GetName())
			}
		}
	}
	// A script that waits for "healthy" before it reboots the next node must not go on yet.
	for _, node := range state.SortedKeys(unknown) {
		j.add(standbyUnknown, args{"node": node, "groups": unknown[node]})
	}
}

func (j *judge) standby(s state.Standby) {
	group := s.Group.GetName()
	if why := j.unready(s); why != "" {
		j.add(standbyUnready, args{"node": s.Node, "group": group, "why": why})
	} else if o := s.CannotSend(); o.Why != "" && !o.GetInherent() { // that may be intended: only dry runs tell it
		j.add(senderUnready, args{"node": s.Node, "group": group, "why": o.String()})
	}
	for _, r := range s.Group.GetResources() {
		why := s.LeftBehind(r)
		if why == "" {
			continue
		}
		monitor := j.on(group, s.Active).GetResources()[r.GetName()]
		if !state.WarnsOfLoss(monitor) { // once is enough
			j.add(resourceWarning, args{"group": group, "resource": r.GetName(), "node": s.Node, "why": why})
		}
	}
}

// Standby compares a node with the one on which a group runs.
func (f *Facts) Standby(g *v1.Group, node string) state.Standby {
	return state.Standby{Group: g, Status: f.GetGroupStatus()[g.GetName()], Node: node,
		Active: state.OrderedOn(f.State, g.GetName())}
}

// ShortOfSpace says which directory of a node has no room for what a start writes; empty: none.
func (f *Facts) ShortOfSpace(node string) string { return f.trouble(DiskFull, node) }

// unready says the first thing that a member lacks to start a group; empty: nothing that is known.
func (f *Facts) unready(s state.Standby) string { return cmp.Or(f.ShortOfSpace(s.Node), s.Unready()) }

// CannotSend says what a member lacks to migrate a group to others.
func (f *Facts) CannotSend(g *v1.Group, node string) state.SendObstacle {
	if !f.isMember(node) {
		return state.SendObstacle{}
	}
	return f.Standby(g, node).CannotSend()
}

// undrilled says whether a member's first drill of a group is under way.
func (f *Facts) undrilled(g *v1.Group, node string) bool {
	statuses := f.on(g.GetName(), node).GetResources()
	awaited := func(r *v1.Resource) bool { return statuses[r.GetName()].GetUndrilled() }
	return slices.ContainsFunc(g.GetResources(), awaited) && f.isMember(node)
}

// arrivals are the nodes to which a simulation has moved a group.
func arrivals(m *v1.SimulatedGroup) []string {
	return slices.DeleteFunc(slices.Clone(m.GetNodesAfter()), func(node string) bool {
		return slices.Contains(m.GetNodesBefore(), node)
	})
}

// Doubts are what the last drills say against the moves of a simulation, in which every start succeeds.
func (f *Facts) Doubts(moves []*v1.SimulatedGroup, sourcesLive bool) (all []string) {
	for _, m := range moves {
		group, source := m.GetGroup(), m.GetBefore()
		g := f.GetGroups()[group]
		for _, node := range arrivals(m) {
			if why := f.unready(f.Standby(g, node)); why != "" && f.isMember(node) {
				all = append(all, fill(standbyUnready.text, args{"node": node, "group": group, "why": why}))
			}
			if f.undrilled(g, node) {
				all = append(all, fill(standbyUnknown.text, args{"node": node, "groups": group}))
			}
			if sourcesLive && f.undrilled(g, source) {
				all = append(all, fmt.Sprintf("it is not known yet whether %s can send %s", source, group))
			}
			if o := f.CannotSend(g, source); sourcesLive && o.Hinders(node) {
				all = append(all, fill(senderUnready.text, args{"node": source, "group": group, "why": o.String()}))
			}
		}
	}
	return all
}
