package planner

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// What a group says of others without depending on them (P13): startsAfter orders starts and stops that happen at
// the same time, and prefersNodeOf ranks nodes. Neither makes a node eligible, nor takes a group offline.

// awaitsEarlier says which group of startsAfter is on its way online; empty: none is.
func awaitsEarlier(w *model.Instance) string {
	for _, earlier := range w.Earlier {
		if isStarting(earlier, map[*model.Group]bool{w.Group: true}) {
			return fmt.Sprintf("%s starts after %s, which is starting", w.Config.GetName(), earlier.Config.GetName())
		}
	}
	return ""
}

// isStarting: agents are at work to bring an instance online, or one that it waits for. Their time limits bound that,
// so nobody waits for a group that can't start, or for a person.
func isStarting(gr *model.Group, seen map[*model.Group]bool) bool {
	if seen[gr] || gr.Frozen() != "" {
		return false
	}
	seen[gr] = true
	return slices.ContainsFunc(gr.Instances, func(w *model.Instance) bool { return w.Held == "" && starts(w, seen) })
}

func starts(w *model.Instance, seen map[*model.Group]bool) bool {
	if h := w.Home(); h != nil {
		mayRetryForEver := slices.ContainsFunc(h.Moving, func(i int) bool { return w.Status(h, i).GetStartFailed() })
		return w.Stays(h) && !w.Book.GetOnline() && len(h.Stuck) == 0 && !mayRetryForEver &&
			(!h.Confirmed() || w.IsAtWork(h))
	}
	if !w.Seeks() || w.SwitchedOff() != "" {
		return false
	}
	if w.Polling && w.Tally == nil ||
		slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool { return isProbing(w, sp) }) {
		return true
	}
	return slices.ContainsFunc(w.Earlier, func(earlier *model.Group) bool { return isStarting(earlier, seen) }) ||
		slices.ContainsFunc(w.Children, func(d model.Dependency) bool {
			return !d.Offline() && isStarting(d.Child, seen)
		})
}

// isProbing: the first monitors of the group are still running on a node.
func isProbing(w *model.Instance, sp *model.Spot) bool {
	return sp.Member && sp.Listed && !sp.On.GetProbed() && state.Untold(w.Config, sp.On, sp.Node) == ""
}
