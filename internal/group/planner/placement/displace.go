package placement

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// One group pushes another one off a node, and that one stays away until the first has come. Both ask [WantsRoom]. If
// they judged differently, the room would be made and taken back without end.

// Outranks reports whether a group may push the other one off a node. The weights count too: a more important group
// that requires the other one would bring it back, and one that gives way to it would come, and be pushed off by it.
func Outranks(gr, other *model.Group) bool {
	return gr.Config.GetDragPriority() > other.Config.GetDragPriority() && gr.Weight > other.Weight
}

// WantsRoom reports whether the instance would start on that node by itself, given the room. It does not ask what the
// instance owes in turn: the room stays free until it has been decided who gets it.
func WantsRoom(w *model.Instance, sp *model.Spot) bool {
	if no := Unfit(w, sp, false); no != nil && !no.Room {
		return false
	}
	if hindered(w, sp, false) != "" {
		return false
	}
	return slices.ContainsFunc(Search(w).Nodes, func(n model.Ranked) bool { return n.Node == sp.Node })
}

// owed says that the instance has made room for one of higher drag priority that is still to come to that node: whose
// turn it is in this pass does not matter; empty: it has not.
func owed(w *model.Instance, sp *model.Spot) string {
	name := w.Book.GetGivesWayTo()
	if name == "" {
		return ""
	}
	i := slices.IndexFunc(w.Groups, func(gr *model.Group) bool { return gr.Config.GetName() == name })
	if i < 0 || !Outranks(w.Groups[i], w.Group) {
		return "" // the configuration has changed since
	}
	for _, to := range w.Groups[i].Instances {
		if isToCome(to, sp) && !w.Ledger.Fits(sp.Node, to, w) {
			return fmt.Sprintf("%s made room on %s for %s", w.Config.GetName(), sp.Node, name)
		}
	}
	return ""
}

// isToCome reports whether the instance could start on the node of sp, once what goes offline there has gone.
func isToCome(w *model.Instance, sp *model.Spot) bool {
	if w.Run.GetTrigger() == model.PreOnline && !w.Bound(sp) {
		return false // it has its room on another node
	}
	at := w.Spot(sp.Node)
	return at != nil && AwaitsPlace(w) && WantsRoom(w, at) && w.Ledger.Lacks(w, sp.Node, true) == nil
}
