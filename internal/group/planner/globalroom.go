package planner

import (
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Global groups that each fit this site may not fit together.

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
		if len(gr.g.GetLoad())+len(gr.g.GetPrerequisites()) == 0 {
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
		w.ledger.claim(w, c.to.node)
		defer w.ledger.dropClaims(c.to.node)
		before = slices.Compact(append(before, name))
	}
	return reasons
}

// chooseForOnline is the choice of an online that names no node.
func (w *work) chooseForOnline() choice {
	return w.choose(w.targets(&v1.Operation{Kind: opOnline, Group: w.g.GetName()}, ""), true)
}
