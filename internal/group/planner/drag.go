package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Groups that are moved together: a parent may drag a child to where both can
// run, and who goes home by itself takes along, or leaves alone, those that it is tied to.

// drags: the child is moved for the parent's sake (like hard dependencies of
// Cluster Server, dragging by priority of Serviceguard).
func (d dependency) drags() bool {
	if d.offline() || !d.local() || d.parent.several() || d.child.several() {
		return false
	}
	return d.GetRigidity() == v1.GroupDependency_HARD ||
		d.parent.g.GetDragPriority() > d.child.g.GetDragPriority()
}

// leads: the order of the parent's system list counts for both, and not the child's.
func (d dependency) leads() bool {
	return d.drags() && d.parent.g.GetDragPriority() > d.child.g.GetDragPriority()
}

// led: an instance that requires this one on its node, and is more important, decides for both where home is.
func (w *work) led(h *spot) bool {
	return slices.ContainsFunc(w.parents, func(d dependency) bool {
		return d.leads() && d.parent.instances[0].home() != nil && d.parent.instances[0].home().node == h.node
	})
}

// seeks: the instance is to be online, or will be once it can start by itself.
func (w *work) seeks() bool {
	b := w.book
	return b.GetIntentOnline() || w.startsItself() && !b.GetAutoStarted() && !b.GetHeldOffline() && b.GetWaitsForNode() == ""
}

// awaitsPlace: the instance looks for a place, and could take one at once.
func (w *work) awaitsPlace() bool {
	return w.seeks() && w.home() == nil && w.book.GetOperation() == 0 && w.held == "" && w.switchedOff() == "" && w.frozen() == "" &&
		w.env.Seeded && w.blocked(nil) == ""
}

// dragged says why the instance leaves h for a parent that may drag it and cannot
// run there, but could elsewhere together with it, or that goes home; empty: it stays. What an
// administrator does by hand drags nobody.
func (w *work) dragged(h *spot) string {
	if !w.failsOver() || w.book.GetOperation() != 0 {
		return ""
	}
	for _, d := range w.parents {
		if !d.drags() || !d.parent.instances[0].awaitsPlace() {
			continue
		}
		p := d.parent.instances[0]
		bound := ""
		if d.leads() {
			bound = p.book.GetBoundFor()
		}
		why := p.cannotRun(h.node)
		if why == "" && (bound == "" || bound == h.node) {
			continue
		}
		for _, sp := range w.spots {
			at := p.spot(sp.node)
			if sp == h || at == nil || w.unfit(sp, false) != nil || w.unmet(sp) != "" || p.unfit(at, false) != nil || !w.ledger.fits(sp.node, w, p) {
				continue
			}
			if w.keptForRival(p, h, sp) {
				continue
			}
			if w.comesBack(h) {
				return ""
			}
			if why != "" {
				return fmt.Sprintf("%s, which requires it, can run on %s and not on %s: %s", d.parent.g.GetName(), sp.node, h.node, why)
			}
			if sp.node == bound {
				return fmt.Sprintf("%s, which requires it, goes to %s: %s", d.parent.g.GetName(), sp.node, p.book.GetCause())
			}
		}
	}
	return ""
}

// keptForRival: another parent that may drag the instance is as important as p at least, runs on h or can, and could
// not follow to the other node. It would drag the instance back.
func (w *work) keptForRival(p *work, h, to *spot) bool {
	return slices.ContainsFunc(w.parents, func(d dependency) bool {
		if !d.drags() || d.parent == p.group || d.parent.g.GetDragPriority() < p.g.GetDragPriority() {
			return false
		}
		rival := d.parent.instances[0]
		runs := rival.home() != nil && rival.home().node == h.node
		wouldRun := rival.seeks() && rival.switchedOff() == "" && rival.cannotRun(h.node) == ""
		return (runs || wouldRun) && rival.cannotRun(to.node) != ""
	})
}

// comesBack: once it were offline, the instance would be placed on h again, for another parent's sake or for its zone's. By then
// the room of those is free that can't be there without it.
func (w *work) comesBack(h *spot) bool {
	defer w.ledger.without(h.node, func(p *work) bool {
		return slices.ContainsFunc(w.parents, func(d dependency) bool {
			return !d.offline() && d.local() && slices.Contains(d.parent.instances, p) && !(d.soft() && p.spot(h.node).runs())
		})
	})()
	for _, n := range w.together(w.byFailOver(w.systemList(), "system list")).nodes {
		sp := w.spot(n.node)
		if sp == h {
			return true
		}
		if sp != nil && w.unfit(sp, false) == nil && w.unmet(sp) == "" {
			return false
		}
	}
	return false
}

// cannotRun says why the instance can't run on a node, whatever it depends on; empty: it can.
func (w *work) cannotRun(node string) string {
	if sp := w.spot(node); sp != nil {
		return w.unfit(sp, false).sentence()
	}
	return w.notListed(node)
}

// together puts nodes first on which the parents that may drag this group can
// run, too; where such a parent leads, in the order of its system list.
func (w *work) together(r ranking) ranking {
	if i := slices.IndexFunc(r.nodes, func(n ranked) bool { return n.node == w.asked() }); i >= 0 {
		r.nodes = []ranked{r.nodes[i]}
		return r
	}
	byPriority := func(a, b dependency) int {
		return cmp.Compare(a.parent.g.GetDragPriority(), b.parent.g.GetDragPriority())
	}
	for _, d := range slices.SortedStableFunc(slices.Values(w.parents), byPriority) { // the last one counts most
		if !d.drags() || !d.parent.instances[0].seeks() || d.parent.switchedOff() != "" {
			continue
		}
		p := d.parent.instances[0]
		fits := func(node string) bool {
			sp := p.spot(node)
			if sp != nil && sp.member && sp.listed && (sp.on == nil || !sp.on.GetProbed()) {
				return true // nothing is known against it
			}
			return sp != nil && p.unfit(sp, false) == nil && w.ledger.fits(node, w, p)
		}
		order := ""
		if d.leads() {
			order = ", in the node order of that more important group"
			list := p.systemList()
			slices.SortStableFunc(r.nodes, func(a, b ranked) int { return rankIn(list, a.node) - rankIn(list, b.node) })
		}
		fit := slices.DeleteFunc(slices.Clone(r.nodes), func(n ranked) bool { return !fits(n.node) })
		rest := slices.DeleteFunc(slices.Clone(r.nodes), func(n ranked) bool { return fits(n.node) })
		for i := range fit {
			if sp := p.spot(fit[i].node); sp != nil && p.givesWay(sp) != "" {
				continue // the parent can't run there now, so it is no reason
			}
			if fit[i].node != r.nodes[i].node || d.leads() {
				fit[i].best = fmt.Sprintf("the first node that can run both it and %s, which requires it%s", p.g.GetName(), order)
			}
		}
		r.nodes = append(fit, rest...)
	}
	return r
}

func rankIn(list []string, node string) int {
	if i := slices.Index(list, node); i >= 0 {
		return i
	}
	return len(list)
}

// keptAway says why the instance can't go home from h, with the children that it drags along and without a parent that
// counts losing what it requires; empty: it can.
func (w *work) keptAway(h, home *spot) string {
	if w.led(h) {
		return fmt.Sprintf("a group that requires %s is more important, and decides where both are", w.g.GetName())
	}
	if why := w.blocked(h); why != "" {
		return why
	}
	for _, d := range w.parents { // it would be fetched back for one that is about to start
		if !d.drags() || d.parent.switchedOff() != "" {
			continue
		}
		if p := d.parent.instances[0]; p.home() == nil && p.seeks() && p.cannotRun(h.node) == "" && (p.cannotRun(home.node) != "" || !w.ledger.fits(home.node, w, p)) {
			return fmt.Sprintf("%s, which requires %s, can run on %s and not on %s", d.parent.g.GetName(), w.g.GetName(), h.node, home.node)
		}
	}
	party, why := w.party(h, home, nil)
	if why == "" && !w.ledger.fits(home.node, party...) {
		return fmt.Sprintf("%s has no room for %s and all that would come along", home.node, w.g.GetName())
	}
	return why
}

// party are all that go from h to the home of one of them, these included, or why they can't.
func (w *work) party(h, home *spot, with []*work) ([]*work, string) {
	g := w.g.GetName()
	switch {
	case home == nil:
		return nil, g + " can't run there"
	case h.order != nil, len(h.moving) > 0:
		return nil, g + " is busy on " + h.node
	}
	if why := or(or(w.frozen(), w.held), or(w.unfit(home, false).sentence(), w.givesWay(home))); why != "" {
		return nil, why
	}
	with = append(with, w)
	for _, d := range w.children {
		if d.offline() || d.held(home.node, true, nil) {
			continue
		}
		c := d.child.instances[0]
		if from := c.home(); !d.leads() || !c.stays(from) || c.book.GetOperation() != 0 || !c.failsOver() || c.switchedOff() != "" || c.enables(preOffline) { // it would not follow, or not at once
			return nil, w.childless(home)
		} else if !slices.Contains(with, c) {
			var why string
			if with, why = c.party(from, c.spot(home.node), with); why != "" {
				return nil, why
			}
		}
	}
	for _, d := range w.parents {
		if d.offline() {
			continue // it gives way
		}
		for _, p := range d.parent.instances {
			at := p.home()
			if at == nil || !at.member || slices.Contains(with, p) || !d.matches(h.node, at.node) || d.held(at.node, false, w) {
				continue
			}
			lesser := d.parent.g.GetDragPriority() < w.g.GetDragPriority() && !d.drags()
			if d.parent.frozen() != "" || !lesser && !p.canFollow(d, at, home.node) {
				return nil, fmt.Sprintf("%s, which requires %s, could not follow it to %s", d.parent.g.GetName(), g, home.node)
			}
			if d.local() && !lesser {
				with = append(with, p)
			}
		}
	}
	return with, ""
}

// canFollow: the instance, which is on h, has a place once its child is on another node.
func (w *work) canFollow(d dependency, h *spot, child string) bool {
	return slices.ContainsFunc(w.spots, func(sp *spot) bool {
		if !d.matches(child, sp.node) || sp != h && w.unfit(sp, false) != nil || w.givesWay(sp) != "" {
			return false
		}
		return !slices.ContainsFunc(w.children, func(o dependency) bool { return !o.offline() && o.child != d.child && !o.held(sp.node, true, nil) })
	})
}
