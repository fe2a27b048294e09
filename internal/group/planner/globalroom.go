package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Global groups that each fit this site may not fit together: their loads add up, and some exclude each other.

// Crowded says, by name, which of some global groups would find no room if they came to this site in that order.
func Crowded(s *statepb.State, env Env, names []string) map[string]string {
	all := globalGroups(s, env)
	var arrivals []*group
	for _, name := range names {
		if i := slices.IndexFunc(all, func(gr *group) bool { return gr.g.GetName() == name }); i >= 0 {
			arrivals = append(arrivals, all[i])
			all = slices.Delete(all, i, i+1) // a group comes once, however often it is named
		}
	}
	// One that gives way to a later one must leave when that comes, so it gets its place after it.
	slices.SortStableFunc(arrivals, func(a, b *group) int { return cmp.Compare(a.depth, b.depth) })
	return crowded(arrivals)
}

// crowdedAfterLoss loses each other site in turn. Groups that take over by themselves come before a person's.
func crowdedAfterLoss(groups []*group) map[string]string {
	byHolder := map[string][]*group{}
	for _, automatic := range []bool{true, false} {
		for _, gr := range groups {
			holder := state.HolderOf(state.TicketValue(gr.s, gr.g.GetName()))
			if state.IsAutomatic(gr.g) == automatic && holder != "" && holder != gr.s.GetCluster().GetName() {
				byHolder[holder] = append(byHolder[holder], gr)
			}
		}
	}
	all := map[string]string{}
	for _, holder := range state.SortedKeys(byHolder) {
		maps.Copy(all, crowded(byHolder[holder]))
	}
	return all
}

// crowded gives each group its room in turn. It leaves out those that could not start alone, and changes nothing.
func crowded(arrivals []*group) map[string]string {
	var placeable []*work
	for _, gr := range arrivals {
		if !gr.competes() {
			continue
		}
		for _, w := range gr.instances {
			if w.home() == nil && w.chooseForOnline().to != nil {
				placeable = append(placeable, w)
			}
		}
	}
	reasons := map[string]string{}
	var before []string
	for _, w := range placeable {
		name, c := w.g.GetName(), w.chooseForOnline()
		if c.to == nil {
			others := human.Count(len(before), "other group")
			if len(before) <= 3 {
				others = list(before)
			}
			reasons[name] = fmt.Sprintf("%s finds no room beside %s: %s", name, others, c.sentence())
			continue
		}
		w.claims = c.to.node
		w.ledger.claim(w, c.to.node)
		defer func() {
			w.claims = ""
			w.ledger.dropClaims(c.to.node)
		}()
		before = slices.Compact(append(before, name))
	}
	return reasons
}

// competes says whether the group could take another one's place, or lose its own.
func (gr *group) competes() bool {
	excludes := slices.ContainsFunc(gr.children, dependency.offline) ||
		slices.ContainsFunc(gr.parents, dependency.offline)
	return excludes || len(gr.g.GetLoad()) > 0 || len(gr.g.GetPrerequisites()) > 0
}

// displaces returns the groups that would have to leave their nodes if the instance came to a node.
func (w *work) displaces(node string) (groups []string) {
	for _, d := range w.parents {
		for _, parent := range d.parent.instances {
			if at := parent.home(); d.offline() && at != nil && d.matches(node, at.node) {
				groups = append(groups, d.parent.g.GetName())
			}
		}
	}
	return groups
}

// chooseForOnline is the choice of an online that names no node.
func (w *work) chooseForOnline() choice {
	return w.choose(w.targets(&v1.Operation{Kind: opOnline, Group: w.g.GetName()}, ""), true)
}
