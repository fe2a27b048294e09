package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// Global groups that each fit this site may not fit together: their loads add up, some exclude each other, and one may
// drive out what another requires. So they arrive in a simulation, where the planner itself places them.

// Crowded says, by name, which of some global groups would not stay online if they came to this site in that order.
func Crowded(s *statepb.State, env Env, names []string) map[string]string {
	all := competitors(globalGroups(s, env))
	var waves [][]string
	for _, name := range names {
		if i := slices.IndexFunc(all, func(gr *model.Group) bool { return gr.Config.GetName() == name }); i >= 0 {
			waves = append(waves, []string{name})
			all = slices.Delete(all, i, i+1) // a group comes once, however often it is named
		}
	}
	return crowded(s, env, owed(all), waves...)
}

// owed are the groups whose tickets this site has got, and that have yet to start. Their room is taken already.
func owed(groups []*model.Group) (names []string) {
	isHeld := func(w *model.Instance) bool { return w.Book.GetHeldOffline() }
	for _, gr := range groups {
		if state.HoldsTicket(gr.State, gr.Config.GetName()) && !slices.ContainsFunc(gr.Instances, isHeld) {
			names = append(names, gr.Config.GetName())
		}
	}
	return names
}

// crowdedAfterLoss loses each other site in turn. Groups that take over by themselves come before a person's.
func crowdedAfterLoss(s *statepb.State, env Env, groups []*model.Group) map[string]string {
	groups = competitors(groups)
	automatic, manual := map[string][]string{}, map[string][]string{}
	for _, gr := range groups {
		name := gr.Config.GetName()
		holder := state.HolderOf(state.TicketValue(s, name))
		if state.IsAutomatic(gr.Config) {
			automatic[holder] = append(automatic[holder], name)
		} else {
			manual[holder] = append(manual[holder], name)
		}
	}
	all, first := map[string]string{}, owed(groups)
	for _, holder := range state.SortedKeys(s.GetSites().GetPeers()) {
		heirs := automatic[holder]
		for range mostRetries { // a crowded group is not taken over, so the others may land elsewhere
			reasons := crowded(s, env, first, heirs)
			if len(reasons) == 0 {
				break
			}
			maps.Copy(all, reasons)
			heirs = slices.DeleteFunc(heirs, func(name string) bool { return reasons[name] != "" })
		}
		maps.Copy(all, crowded(s, env, slices.Concat(first, heirs), manual[holder]))
	}
	return all
}

// mostRetries bounds the simulations for one lost site, since the leader repeats them after each change of the state.
const mostRetries = 3

// competitors are the groups that could start alone, but could take another one's place or lose their own.
func competitors(groups []*model.Group) (found []*model.Group) {
	canStart := func(w *model.Instance) bool { return w.Home() == nil && chooseForOnline(w).To != nil }
	for _, gr := range groups {
		isTied := len(gr.Children)+len(gr.Parents) > 0
		needsRoom := len(gr.Config.GetLoad())+len(gr.Config.GetPrerequisites()) > 0
		if (isTied || needsRoom) && slices.ContainsFunc(gr.Instances, canStart) {
			found = append(found, gr)
		}
	}
	return found
}

// crowded brings groups online in a copy of the state: first some, then one wave after another. It says why some
// groups of the waves do not run at the end.
func crowded(s *statepb.State, env Env, first []string, waves ...[]string) map[string]string {
	arrivals := slices.Concat(waves...)
	if len(arrivals) == 0 || len(first)+len(arrivals) < 2 {
		return nil
	}
	m := &simulation{s: copyState(s), env: env}
	if len(first) > 0 {
		m.arrive(first)
	}
	refusals := map[string]string{}
	for _, wave := range waves {
		maps.Copy(refusals, m.arrive(wave))
	}
	online := slices.Clone(first)
	failures, at := map[string]string{}, m.places()
	for _, name := range arrivals {
		if len(at[name]) == 0 {
			failures[name] = cmp.Or(refusals[name], m.group(name, nil, nil, nil).GetReason())
		} else if why := unreadyAmong(s, name, m.s.GetGroupStatus()[name]); why != "" {
			failures[name] = why
		} else {
			online = append(online, name)
		}
	}
	for name, why := range failures {
		others := online
		if len(others) == 0 {
			others = slices.DeleteFunc(slices.Clone(arrivals), func(other string) bool { return other == name })
		}
		failures[name] = fmt.Sprintf("%s can't run beside %s: %s", name, fewGroups(others), why)
	}
	return failures
}

func fewGroups(names []string) string {
	if len(names) > 3 {
		return human.Count(len(names), "other group")
	}
	return model.List(names)
}

// arrive brings global groups online as if this site had got their tickets. It says why some of those onlines fail.
func (m *simulation) arrive(names []string) (refusals map[string]string) {
	before := m.s.GetNextOperation()
	for _, name := range names {
		m.s.Groups[name].ClusterList = nil
		delete(m.s.GetSites().GetTickets(), name)
		m.ask(&v1.Operation{Kind: model.OpOnline, Group: name, Cause: "this site has got its ticket"})
	}
	settle(m.s, m.env)
	refusals = map[string]string{}
	for _, op := range m.s.GetOperations() {
		if op.GetId() > before && op.GetState() == model.Failed {
			refusals[op.GetGroup()] = op.GetMessage()
		}
	}
	return refusals
}

// unreadyAmong goes by the real drills of the nodes on which a simulation has placed a group.
func unreadyAmong(s *statepb.State, name string, simulated *statepb.GroupStatus) string {
	for _, node := range state.SortedKeys(simulated.GetNodes()) {
		if simulated.Nodes[node].GetWant() != model.WantOnline {
			continue
		}
		standby := state.Standby{Group: s.GetGroups()[name], Status: s.GetGroupStatus()[name], Node: node}
		if why := standby.Unready(); why != "" {
			return fmt.Sprintf("it would go to %s, which is not ready: %s", node, why)
		}
	}
	return ""
}

// displaces returns the groups that would have to leave their nodes if the instance came to a node.
func displaces(w *model.Instance, node string) (groups []string) {
	for _, d := range w.Parents {
		for _, parent := range d.Parent.Instances {
			if at := parent.Home(); d.Offline() && at != nil && d.Matches(node, at.Node) {
				groups = append(groups, leavesWith(parent, at.Node, 0)...)
			}
		}
	}
	return groups
}

// leavesWith returns the instance's group, and those that can't go on when it leaves a node.
func leavesWith(w *model.Instance, node string, depth int) []string {
	groups := []string{w.Config.GetName()}
	for _, d := range w.Parents {
		if d.Offline() || d.Soft() || depth > model.Deepest {
			continue
		}
		for _, parent := range d.Parent.Instances {
			if at := parent.Home(); at != nil && d.Matches(node, at.Node) {
				groups = append(groups, leavesWith(parent, at.Node, depth+1)...)
			}
		}
	}
	return groups
}

// chooseForOnline is the choice of an online that names no node.
func chooseForOnline(w *model.Instance) placement.Choice {
	return placement.Choose(w, refusal.Targets(w, &v1.Operation{Kind: model.OpOnline, Group: w.Config.GetName()}, ""),
		true)
}
