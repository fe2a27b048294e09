package planner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/room"
)

// Moves of what is online: away from a node that is evacuated, home again
// (failback), and off a node where somebody else needs the room.

// moveAway moves an instance that is well where it is, if something speaks for it.
func moveAway(w *model.Instance, h *model.Spot) {
	l, leaving := w.Leaving[h.Node]
	if w.Book.GetMigratesTo() != "" {
		migration.Depart(w, h)
		if w.Book.GetMigratesTo() != "" {
			return
		}
	}
	if !h.Member || h.Order != nil || h.Takes(model.Send) || h.Takes(model.Seek) || w.Run != nil && !w.Departing(h) {
		return
	}
	if leaving && l.Stays {
		if h.Confirmed() {
			evacuate(w, h)
		}
	} else if !leaving && w.Permit.Lacks == "" {
		failBack(w, h)
	}
}

// evacuate moves the instance off a node that stays, if another one can take it.
func evacuate(w *model.Instance, h *model.Spot) {
	g := w.Config.GetName()
	w.Judged = true
	stays := func(why string) {
		w.Evacuations[h.Node].Staying = append(w.Evacuations[h.Node].Staying, fmt.Sprintf("%s stays: %s", g, why))
	}
	switch {
	case w.Config.GetParallel():
		return // it runs everywhere, and moves nowhere
	case !w.Attr.Evacuate:
		stays("evacuate of " + g + " is off")
		return
	case w.SwitchedOff() != "":
		stays(w.SwitchedOff())
		return
	case w.Permit.Lacks != "":
		stays(w.Permit.Lacks)
		return
	}
	c := placement.Choose(w, placement.ByFailOver(w, w.Others(h), "system list"), false)
	if c.To == nil {
		stays(cmp.Or(c.Sentence(), "it has no other node on its system list"))
		return
	}
	id := w.Evacuations[h.Node].Op.GetId()
	if w.Book.GetEvacuation() == id && w.Book.GetParting() == "" {
		why := "it has come back, since no other node could start it"
		if w.Book.GetStayed() != "" {
			why = "its migration has failed: " + w.Book.GetStayed()
		}
		stays(why)
		return
	}
	if w.Book.GetParting() == "" && migration.MovesLive(w, h, id) {
		w.Evacuations[h.Node].Moving = append(w.Evacuations[h.Node].Moving, g)
		return
	}
	if why := cmp.Or(w.UntoldAnywhere(), ends(w, h, c.To), w.FrozenInTheWay(c.To)); why != "" {
		stays(why)
		return
	}
	if !orders.MayGoOff(w, h, "evacuate") {
		w.Ledger.Claim(w, c.To.Node)
		return
	}
	w.Book.Cause, w.Book.Evacuation, w.Book.Stayed = h.Node+" is being evacuated", id, ""
	orders.TakeOff(w, h, w.Book.Cause, c.Why)
}

// ends says which group would go offline for good, or run on without what it requires, if the instance moved from h to
// another node (nil: somewhere); empty: none.
func ends(w *model.Instance, h, to *model.Spot) string {
	for _, d := range w.Parents {
		if d.Offline() || d.Soft() {
			continue
		}
		for _, p := range d.Parent.Instances {
			at := p.Home()
			if !p.Stays(at) || !d.Matches(h.Node, at.Node) || d.Held(at.Node, false, w) {
				continue
			}
			if d.Parent.Frozen() != "" { // it would not be stopped first
				return fmt.Sprintf("%s, which requires %s, is frozen", d.Parent.Config.GetName(), w.Config.GetName())
			}
			why := cmp.Or(p.SwitchedOff(), ends(p, at, nil))
			if why == "" && to != nil && !placement.CanFollow(p, d, at, to.Node) {
				why = fmt.Sprintf("no node could run %s once %s is on %s",
					d.Parent.Config.GetName(), w.Config.GetName(), to.Node)
			}
			if why != "" {
				return fmt.Sprintf("%s, which requires it, would go offline for good: %s",
					d.Parent.Config.GetName(), why)
			}
		}
	}
	return ""
}

// failBack moves an instance home that a fault had moved: as soon as the first
// node of its list can take it, and it has stayed for a while where it is.
func failBack(w *model.Instance, h *model.Spot) {
	b, home := w.Book, goesHome(w, h)
	if home == nil || placement.KeptAway(w, h, home) != "" {
		return
	}
	if !w.Due(b.PlacedMs + w.ResidenceMs()) {
		return
	}
	if !orders.MayGoOff(w, h, "failback") {
		w.Ledger.Claim(w, home.Node)
		return
	}
	b.BoundFor = home.Node
	b.Cause = fmt.Sprintf("%s can take %s again, and is the first node of its system list",
		home.Node, w.Config.GetName())
	orders.TakeOff(w, h, b.Cause, "failback is automatic")
}

// goesHome returns where the instance returns to as soon as it can; nil: it stays on h.
func goesHome(w *model.Instance, h *model.Spot) *model.Spot {
	b, nodes := w.Book, w.SystemList()
	if !w.Attr.FailsBack || !b.FailedOver || !b.Online || b.Active != h.Node || len(nodes) == 0 || nodes[0] == h.Node ||
		w.SwitchedOff() != "" || !w.Env.Seeded {
		return nil
	}
	return w.Spot(nodes[0])
}

// makeRoom pushes groups off a node, for an instance that would be online there if there were room: those of lower drag
// priority, and those that would give way to it anyway. It says whether the instance now waits for room.
func makeRoom(w *model.Instance, c *placement.Choice) bool {
	if w.Config.GetDragPriority() == 0 && len(w.Parents) == 0 {
		return false
	}
	var best []model.Holder
	at := ""
	for _, no := range c.Rejected {
		// with all the room it could not come there, or should not
		if !no.Room || !placement.WantsRoom(w, w.Spot(no.Node)) || w.Evacuations[no.Node] != nil {
			continue
		}
		if w.Ledger.Lacks(w, no.Node, true) == nil { // what is going offline there is enough
			best, at = nil, no.Node
			break
		}
		if victims := victims(w, no.Node); victims != nil && (best == nil || cheaper(w, victims, best)) {
			best, at = victims, no.Node
		}
	}
	if at == "" {
		return false
	}
	g := w.Config.GetName()
	for _, v := range best {
		if parentArrives(v.W) || !orders.MayGoOff(v.W, v.Sp, "displaced") {
			continue
		}
		v.W.Book.GivesWayTo = g
		v.W.Book.Cause = whyDisplaced(w, v)
		if v.W.Stays(v.Sp) { // else it has begun to leave, and waits for its parents
			w.HasPushed(v.W, at)
		}
		orders.TakeOff(v.W, v.Sp, v.W.Book.Cause)
		if v.W.Home() == nil {
			v.W.Book.Waiting = v.W.NotClear(v.Sp)
		}
	}
	w.Ledger.Claim(w, at)
	w.Book.Waiting = fmt.Sprintf("room is made for %s on %s", g, at)
	return true
}

// whyDisplaced says why the holder leaves its node for the instance.
func whyDisplaced(w *model.Instance, v model.Holder) string {
	if w.Evicts(v) {
		return fmt.Sprintf("%s gives way to %s on %s", v.W.Config.GetName(), w.Config.GetName(), v.Sp.Node)
	}
	return fmt.Sprintf("%s makes room on %s for %s, which has the higher drag priority (%d, it has %d)",
		v.W.Config.GetName(), v.Sp.Node, w.Config.GetName(), w.Config.GetDragPriority(), v.W.Config.GetDragPriority())
}

// parentArrives: this pass has ordered a group online that requires the instance. The same plan must not take the
// instance away (P8).
func parentArrives(w *model.Instance) bool {
	ordered := func(p *model.Instance) bool { return p.Home() != nil && p.Home().Order != nil }
	return slices.ContainsFunc(w.Parents, func(d model.Dependency) bool {
		return !d.Offline() && slices.ContainsFunc(d.Parent.Instances, ordered)
	})
}

// victims are the instances that have to leave a node so that there is room for
// this one: the least important ones, and no more than needed. Nil: it cannot be done.
func victims(w *model.Instance, node string) []model.Holder {
	a := w.Ledger.Of(node)
	var may []model.Holder
	for there := range a.Holders() {
		if h := there.(model.Holder); mayDisplace(w, h) {
			may = append(may, h)
		}
	}
	slices.SortStableFunc(may, func(x, y model.Holder) int { return cost(w, x) - cost(w, y) })
	fitsWithout := func(these []model.Holder) bool {
		var gone []room.Holder
		for _, h := range these {
			gone = append(gone, h)
		}
		return w.Ledger.FitsWithout(w, node, gone)
	}
	var out []model.Holder
	for _, h := range may {
		if out = append(out, h); fitsWithout(out) {
			break
		}
	}
	if !fitsWithout(out) {
		return nil
	}
	for i := len(out) - 1; i >= 0; i-- { // who does not help stays, the most important first
		less := slices.Delete(slices.Clone(out), i, i+1)
		if fitsWithout(less) {
			out = less
		}
	}
	return out
}

// mayDisplace: the holder may be pushed off for the instance.
func mayDisplace(w *model.Instance, h model.Holder) bool {
	v := h.W
	yields := placement.Outranks(w.Group, v.Group) || w.Evicts(h)
	return yields && !needs(w.Group, v.Group, 0) && w.MayMove(v, h.Sp.Node) &&
		h.Sp.Want() == model.WantOnline && h.Sp.Confirmed() &&
		v.Held == "" && v.Frozen() == "" && v.SwitchedOff() == "" && len(h.Sp.Stuck) == 0
}

// cost of pushing the holder off for the instance: none if it has to leave anyway, else more with its drag priority.
func cost(w *model.Instance, h model.Holder) int {
	if w.Evicts(h) {
		return 0
	}
	return 1 + int(h.W.Config.GetDragPriority())
}

// needs: the group requires the other one, directly or not, so that pushing that off would not help it.
func needs(gr *model.Group, other *model.Group, depth int) bool {
	return depth <= model.Deepest && slices.ContainsFunc(gr.Children, func(d model.Dependency) bool {
		return !d.Offline() && (d.Child == other || needs(d.Child, other, depth+1))
	})
}

// cheaper: the most important of these is less important than that of those, or there are fewer.
func cheaper(w *model.Instance, these, those []model.Holder) bool {
	most := func(hs []model.Holder) (p int) {
		for _, h := range hs {
			p = max(p, cost(w, h))
		}
		return p
	}
	if x, y := most(these), most(those); x != y {
		return x < y
	}
	return len(these) < len(those)
}
