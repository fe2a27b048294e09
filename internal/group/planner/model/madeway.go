package model

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A group is pushed off a node, is dragged to another one, or gives way to a child, on a forecast: that the other group
// can start then. What third groups do meanwhile can prove that wrong each time. So such a move is repeated only once
// (P14).

// movesInVain is how often a group leaves the same node for an instance that gains nothing by it.
const movesInVain = 2

// MayMove reports whether the other one may be taken off the node for the instance's sake.
func (w *Instance) MayMove(other *Instance, node string) bool {
	leavesAlready := other.Book.GetParting() != ""
	return leavesAlready || w.timesMoved(other.Config.GetName(), node) < movesInVain
}

// HasPushed notes that the other one leaves the node so that the instance can come.
func (w *Instance) HasPushed(other *Instance, node string) {
	w.noteMove(&statepb.MadeWay{Group: other.Config.GetName(), Node: node})
}

// HasDragged notes that a child leaves the node, to join the instance elsewhere.
func (w *Instance) HasDragged(child *Instance, node string) {
	w.noteMove(&statepb.MadeWay{Group: child.Config.GetName(), Node: node, Dragged: true})
}

func (w *Instance) noteMove(m *statepb.MadeWay) {
	if w.State.GetProtocol() >= state.MadeWayProtocol {
		w.Book.MadeWay = append(w.Book.MadeWay, m)
	}
}

// ForgetPushes is for an instance that is ordered online. Nobody whom it has pushed off can push it off in turn.
func (w *Instance) ForgetPushes() {
	w.Book.MadeWay = slices.DeleteFunc(w.Book.MadeWay, func(m *statepb.MadeWay) bool { return !m.GetDragged() })
}

// ForgetDrags is for an instance that is online. Another parent may drag the child back, so it has to stay for a while.
func (w *Instance) ForgetDrags() {
	if len(w.Book.GetMadeWay()) > 0 && w.Due(w.Book.GetPlacedMs()+w.ResidenceMs()) {
		w.Book.MadeWay = nil
	}
}

// NoteEviction tells the children that are about to come that the instance leaves h for them.
func (w *Instance) NoteEviction(h *Spot) {
	for _, d := range w.Children {
		for _, c := range d.Child.Instances {
			if to := c.Spot(c.Claims); to != nil && slices.Contains(c.evicted(to), Holder{w, h}) {
				c.HasPushed(w, h.Node)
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
					"holdfast group clear %s", why, gr.Config.GetName(), h.Node, movesInVain, w.Config.GetName())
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
