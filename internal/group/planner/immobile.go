package planner

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// Immobile finds the groups that run, and would start on no other node after the fault of a resource. It looks at all
// in one pass: a simulation for each would take too long in a large cluster.
func Immobile(s *statepb.State, env Env) map[string]bool {
	immobile := map[string]bool{}
	for _, gr := range model.LookAll(s, env).Groups {
		if slices.ContainsFunc(gr.Instances, isImmobile) {
			immobile[gr.Config.GetName()] = true
		}
	}
	return immobile
}

func isImmobile(w *model.Instance) bool {
	h := w.Home()
	switch {
	case h == nil || w.Config.GetParallel():
		return false
	case w.Frozen() != "", w.SwitchedOff() != "", !w.FailsOver(),
		w.Config.GetManageFaults() == v1.ManageFaults_MANAGE_FAULTS_NONE:
		return true
	case slices.ContainsFunc(w.Children, placement.Drags):
		return false // no node has what it requires before both have left
	}
	return !slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool {
		return sp != h && placement.Reject(w, sp, false) == nil
	})
}
