package planner

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Immobile finds the groups that run, and would start on no other node after the fault of a resource. It looks at all
// in one pass: a simulation for each would take too long in a large cluster.
func Immobile(s *statepb.State, env Env) map[string]bool {
	immobile := map[string]bool{}
	for _, gr := range lookAll(s, env).groups {
		if slices.ContainsFunc(gr.instances, (*work).isImmobile) {
			immobile[gr.g.GetName()] = true
		}
	}
	return immobile
}

func (w *work) isImmobile() bool {
	h := w.home()
	switch {
	case h == nil || w.g.GetParallel():
		return false
	case w.frozen() != "", w.switchedOff() != "", !w.failsOver(),
		w.g.GetManageFaults() == v1.ManageFaults_MANAGE_FAULTS_NONE:
		return true
	case slices.ContainsFunc(w.children, dependency.drags):
		return false // no node has what it requires before both have left
	}
	return !slices.ContainsFunc(w.spots, func(sp *spot) bool { return sp != h && w.reject(sp, false) == nil })
}
