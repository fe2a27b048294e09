package model

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A group is pushed off a node, is dragged to another one, or gives way to a child, on a forecast: that the other group
// can start then. What third groups do meanwhile can prove that wrong each time. So such a move is repeated only once
// (P14).

// movesInVain is how often a group leaves the same node for an instance that does not start after that.
const movesInVain = 2

// MayMove reports whether the other one may be taken off the node for the instance's sake.
func (w *Instance) MayMove(other *Instance, node string) bool {
	leavesAlready := other.Book.GetParting() != ""
	return leavesAlready || w.timesMoved(other.Config.GetName(), node) < movesInVain
}

// HasMoved notes that the other one is taken off the node for the instance's sake.
func (w *Instance) HasMoved(other *Instance, node string) {
	w.Book.MadeWay = append(w.Book.MadeWay, &statepb.MadeWay{Group: other.Config.GetName(), Node: node})
}

// NoteEviction tells the children that are about to come that the instance leaves h for them.
func (w *Instance) NoteEviction(h *Spot) {
	for _, d := range w.Children {
		for _, c := range d.Child.Instances {
			if to := c.Spot(c.Claims); to != nil && slices.Contains(c.evicted(to), Holder{w, h}) {
				c.HasMoved(w, h.Node)
			}
		}
	}
}

// EvictedInVain says which parent does not leave any more for the instance to come to a node; empty: none.
func (w *Instance) EvictedInVain(to *Spot) string {
	if len(w.Book.GetMadeWay()) < movesInVain {
		return ""
	}
	for _, p := range w.evicted(to) {
		if p.Sp.Want() == WantOnline && !w.MayMove(p.W, p.Sp.Node) {
			return fmt.Sprintf("%s would have to leave %s", p.W.Config.GetName(), p.Sp.Node)
		}
	}
	return ""
}

// AndMovedInVain adds to why the instance waits that a group is not moved for it any more, if that is so.
func (w *Instance) AndMovedInVain(why string) string {
	if len(w.Book.GetMadeWay()) < movesInVain {
		return why
	}
	for _, gr := range w.Groups {
		for _, other := range gr.Instances {
			if h := other.Home(); h != nil && !w.MayMove(other, h.Node) {
				return fmt.Sprintf("%s; %s has left %s for it %d times in vain, and now stays: to try again, "+
					"holdfast group online %s", why, gr.Config.GetName(), h.Node, movesInVain, w.Config.GetName())
			}
		}
	}
	return why
}

func (w *Instance) timesMoved(group, node string) (n int) {
	for _, m := range w.Book.GetMadeWay() {
		if m.GetGroup() == group && m.GetNode() == node {
			n++
		}
	}
	return n
}
