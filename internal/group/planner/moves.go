package planner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// Moves of what is online: away from a node that is evacuated, home again
// (failback), and off a node where somebody else needs the room.

// moveAway moves an instance that is well where it is, if something speaks for it.
func (w *work) moveAway(h *spot) {
	l, leaving := w.leaving[h.node]
	if w.book.GetMigratesTo() != "" {
		w.depart(h)
		if w.book.GetMigratesTo() != "" {
			return
		}
	}
	if !h.member || h.order != nil || h.takes(send) || h.takes(seek) || w.run != nil && !w.departing(h) {
		return
	}
	if leaving && l.stays {
		if h.confirmed() {
			w.evacuate(h)
		}
	} else if !leaving && w.permit.Lacks == "" {
		w.failBack(h)
	}
}

// departing: preoffline runs on the node that it is on, or is about to.
func (w *work) departing(h *spot) bool {
	return w.newRun != 0 && h == w.home() || w.run.GetTrigger() == preOffline && w.run.GetNode() == h.node
}

// evacuate moves the instance off a node that stays, if another one can take it.
func (w *work) evacuate(h *spot) {
	g := w.g.GetName()
	w.judged = true
	stays := func(why string) {
		w.evacuations[h.node].staying = append(w.evacuations[h.node].staying, fmt.Sprintf("%s stays: %s", g, why))
	}
	switch {
	case w.g.GetParallel():
		return // it runs everywhere, and moves nowhere
	case !w.attr.evacuate:
		stays("evacuate of " + g + " is off")
		return
	case w.switchedOff() != "":
		stays(w.switchedOff())
		return
	case w.permit.Lacks != "":
		stays(w.permit.Lacks)
		return
	}
	c := w.choose(w.byFailOver(w.others(h), "system list"), false)
	if c.to == nil {
		stays(or(c.sentence(), "it has no other node on its system list"))
		return
	}
	id := w.evacuations[h.node].op.GetId()
	if w.book.GetEvacuation() == id && w.book.GetParting() == "" {
		why := "it has come back, since no other node could start it"
		if w.book.GetStayed() != "" {
			why = "its migration has failed: " + w.book.GetStayed()
		}
		stays(why)
		return
	}
	if w.book.GetParting() == "" && w.movesLive(h, id) {
		w.evacuations[h.node].moving = append(w.evacuations[h.node].moving, g)
		return
	}
	if why := cmp.Or(w.untoldAnywhere(), w.ends(h, c.to), w.frozenInTheWay(c.to)); why != "" {
		stays(why)
		return
	}
	if !w.mayGoOff(h, "evacuate") {
		w.ledger.claim(w, c.to.node)
		return
	}
	w.book.Cause, w.book.Evacuation, w.book.Stayed = h.node+" is being evacuated", id, ""
	w.takeOff(h, w.book.Cause, c.why)
}

// unreadyForEvacuation says what a node's drills have found lacking, if an evacuation looks for a place. That can leave
// the group where it is. After a failure, or when a node stops, even such a node is worth a try.
func (w *work) unreadyForEvacuation(sp *spot) string {
	for node, e := range w.evacuations { // at most one matches
		h := w.home()
		stillThere := h != nil && h.node == node
		onItsWay := h == nil && w.book.GetEvacuation() == e.op.GetId()
		if node != sp.node && (stillThere || onItsWay) {
			return state.Standby{Group: w.g, Status: w.st, Node: sp.node, Active: node}.Unready()
		}
	}
	return ""
}

// ends says which group would go offline for good, or run on without what it requires, if the instance moved from h to
// another node (nil: somewhere); empty: none.
func (w *work) ends(h, to *spot) string {
	for _, d := range w.parents {
		if d.offline() || d.soft() {
			continue
		}
		for _, p := range d.parent.instances {
			at := p.home()
			if !p.stays(at) || !d.matches(h.node, at.node) || d.held(at.node, false, w) {
				continue
			}
			if d.parent.frozen() != "" { // it would not be stopped first
				return fmt.Sprintf("%s, which requires %s, is frozen", d.parent.g.GetName(), w.g.GetName())
			}
			why := or(p.switchedOff(), p.ends(at, nil))
			if why == "" && to != nil && !p.canFollow(d, at, to.node) {
				why = fmt.Sprintf("no node could run %s once %s is on %s", d.parent.g.GetName(), w.g.GetName(), to.node)
			}
			if why != "" {
				return fmt.Sprintf("%s, which requires it, would go offline for good: %s", d.parent.g.GetName(), why)
			}
		}
	}
	return ""
}

// others are the nodes of the instance but for that one.
func (w *work) others(h *spot) []string {
	return slices.DeleteFunc(slices.Clone(w.systemList()), func(n string) bool { return n == h.node })
}

// failBack moves an instance home that a fault had moved: as soon as the first
// node of its list can take it, and it has stayed for a while where it is.
func (w *work) failBack(h *spot) {
	b, home := w.book, w.goesHome(h)
	if home == nil || w.keptAway(h, home) != "" {
		return
	}
	if !w.due(b.PlacedMs + w.residenceMs()) {
		return
	}
	if !w.mayGoOff(h, "failback") {
		w.ledger.claim(w, home.node)
		return
	}
	b.BoundFor = home.node
	b.Cause = fmt.Sprintf("%s can take %s again, and is the first node of its system list", home.node, w.g.GetName())
	w.takeOff(h, b.Cause, "failback is automatic")
}

// goesHome returns where the instance returns to as soon as it can; nil: it stays on h.
func (w *work) goesHome(h *spot) *spot {
	b, nodes := w.book, w.systemList()
	if !w.attr.failsBack || !b.FailedOver || !b.Online || b.Active != h.node || len(nodes) == 0 || nodes[0] == h.node || w.switchedOff() != "" || !w.env.Seeded {
		return nil
	}
	return w.spot(nodes[0])
}

// makeRoom pushes groups of lower drag priority off a node, for an instance that
// would be online there if there were room. It says whether the instance now waits for room.
func (w *work) makeRoom(c *choice) bool {
	if w.g.GetDragPriority() == 0 {
		return false
	}
	var best []holder
	at := ""
	for _, no := range c.rejected {
		if !no.room || w.unmet(w.spot(no.node)) != "" || w.evacuations[no.node] != nil { // with all the room it could not come there, or should not
			continue
		}
		if w.ledger.lacks(w, no.node, true) == nil { // what is going offline there is enough
			best, at = nil, no.node
			break
		}
		if victims := w.victims(no.node); victims != nil && (best == nil || cheaper(victims, best)) {
			best, at = victims, no.node
		}
	}
	if at == "" {
		return false
	}
	g := w.g.GetName()
	for _, v := range best {
		if !v.w.mayGoOff(v.sp, "displaced") {
			continue
		}
		v.w.book.GivesWayTo = g
		v.w.book.Cause = fmt.Sprintf("%s makes room on %s for %s, which has the higher drag priority (%d, it has %d)",
			v.w.g.GetName(), at, g, w.g.GetDragPriority(), v.w.g.GetDragPriority())
		v.w.takeOff(v.sp, v.w.book.Cause)
		if v.w.home() == nil {
			v.w.book.Waiting = v.w.notClear(v.sp)
		}
	}
	w.ledger.claim(w, at)
	w.book.Waiting = fmt.Sprintf("room is made for %s on %s", g, at)
	return true
}

// victims are the instances that have to leave a node so that there is room for
// this one: the least important ones, and no more than needed. Nil: it cannot be done.
func (w *work) victims(node string) []holder {
	a := w.ledger.accounts[node]
	var may []holder
	for _, h := range a.holders {
		if w.mayDisplace(h) {
			may = append(may, h)
		}
	}
	slices.SortStableFunc(may, func(x, y holder) int { return int(x.w.g.GetDragPriority()) - int(y.w.g.GetDragPriority()) })
	var out []holder
	for _, h := range may {
		if out = append(out, h); w.fitsWithout(node, out) {
			break
		}
	}
	if !w.fitsWithout(node, out) {
		return nil
	}
	for i := len(out) - 1; i >= 0; i-- { // who does not help stays, the most important first
		less := slices.Delete(slices.Clone(out), i, i+1)
		if w.fitsWithout(node, less) {
			out = less
		}
	}
	return out
}

// mayDisplace: a group may be pushed off for one of higher drag priority, unless something more important depends on
// it: that would bring it back at once.
func (w *work) mayDisplace(h holder) bool {
	v := h.w
	return !w.needs(v.group, 0) && v.weight < w.weight && v.g.GetDragPriority() < w.g.GetDragPriority() && h.sp.want() == wantOnline && h.sp.confirmed() &&
		v.held == "" && v.frozen() == "" && v.switchedOff() == "" && len(h.sp.stuck) == 0
}

// needs: the group requires the other one, directly or not, so that pushing that off would not help it.
func (gr *group) needs(other *group, depth int) bool {
	return depth <= deepest && slices.ContainsFunc(gr.children, func(d dependency) bool {
		return !d.offline() && (d.child == other || d.child.needs(other, depth+1))
	})
}

// fitsWithout: there is room once what is going offline has gone, and these too.
func (w *work) fitsWithout(node string, these []holder) bool {
	a := w.ledger.accounts[node]
	for _, name := range state.SortedKeys(w.g.GetPrerequisites()) {
		used := a.add().prerequisites[name] - a.add().goingPrerequisites[name]
		for _, h := range these {
			used -= h.w.g.GetPrerequisites()[name]
		}
		if w.g.GetPrerequisites()[name] > a.node.GetLimits()[name]-used {
			return false
		}
	}
	for _, dim := range state.SortedKeys(w.g.GetLoad()) {
		limit, bounded := a.capacity(dim)
		if !bounded {
			continue
		}
		used := a.used(dim)
		if _, measured := a.measured[dim]; !measured { // else nobody knows what their leaving brings
			used -= a.add().going[dim]
			for _, h := range these {
				used -= h.w.load(dim)
			}
		}
		if w.load(dim) > limit-used {
			return false
		}
	}
	return true
}

// cheaper: the most important of these is less important than that of those, or there are fewer.
func cheaper(these, those []holder) bool {
	most := func(hs []holder) (p uint32) {
		for _, h := range hs {
			p = max(p, h.w.g.GetDragPriority())
		}
		return p
	}
	if x, y := most(these), most(those); x != y {
		return x < y
	}
	return len(these) < len(those)
}
