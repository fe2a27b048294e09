package placement

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/room"
)

// Groups that are moved together: a parent may drag a child to where both can
// run, and who goes home by itself takes along, or leaves alone, those that it is tied to.

// Drags: the child is moved for the parent's sake (like hard dependencies of
// Cluster Server, dragging by priority of Serviceguard).
func Drags(d model.Dependency) bool {
	if d.Offline() || !d.Local() || d.Parent.Several() || d.Child.Several() {
		return false
	}
	return d.GetRigidity() == v1.GroupDependency_HARD ||
		d.Parent.Config.GetDragPriority() > d.Child.Config.GetDragPriority()
}

// Leads: the order of the parent's system list counts for both, and not the child's.
func Leads(d model.Dependency) bool {
	return Drags(d) && d.Parent.Config.GetDragPriority() > d.Child.Config.GetDragPriority()
}

// led: an instance that requires this one on its node, and is more important, decides for both where home is.
func led(w *model.Instance, h *model.Spot) bool {
	return slices.ContainsFunc(w.Parents, func(d model.Dependency) bool {
		return Leads(d) && d.Parent.Instances[0].Home() != nil && d.Parent.Instances[0].Home().Node == h.Node
	})
}

// AwaitsPlace: the instance looks for a place, and could take one at once.
func AwaitsPlace(w *model.Instance) bool {
	return w.Seeks() && w.Home() == nil && w.Book.GetOperation() == 0 && w.Held == "" && w.SwitchedOff() == "" &&
		w.Frozen() == "" &&
		w.Env.Seeded && w.Blocked(nil) == ""
}

// KeptForRival: another parent that may drag the instance is as important as p at least, runs on h or can, and could
// not follow to the other node. It would drag the instance back.
func KeptForRival(w *model.Instance, p *model.Instance, h, to *model.Spot) bool {
	return slices.ContainsFunc(w.Parents, func(d model.Dependency) bool {
		if !Drags(d) || d.Parent == p.Group || d.Parent.Config.GetDragPriority() < p.Config.GetDragPriority() {
			return false
		}
		rival := d.Parent.Instances[0]
		runs := rival.Home() != nil && rival.Home().Node == h.Node
		wouldRun := rival.Seeks() && rival.SwitchedOff() == "" && CannotRun(rival, h.Node) == ""
		return (runs || wouldRun) && CannotRun(rival, to.Node) != ""
	})
}

// ComesBack: once it were offline, the instance would be placed on h again, for another parent's sake or for its
// zone's. By then the room of those is free that can't be there without it.
func ComesBack(w *model.Instance, h *model.Spot) bool {
	defer w.Ledger.Without(h.Node, func(t room.Tenant) bool {
		p := t.(*model.Instance)
		return slices.ContainsFunc(w.Parents, func(d model.Dependency) bool {
			return !d.Offline() && d.Local() && slices.Contains(d.Parent.Instances, p) &&
				!(d.Soft() && p.Spot(h.Node).Runs())
		})
	})()
	for _, n := range Together(w, ByFailOver(w, w.SystemList(), "system list")).Nodes {
		sp := w.Spot(n.Node)
		if sp == h {
			return true
		}
		if sp != nil && Unfit(w, sp, false) == nil && w.Unmet(sp) == "" {
			return false
		}
	}
	return false
}

// CannotRun says why the instance can't run on a node, whatever it depends on; empty: it can.
func CannotRun(w *model.Instance, node string) string {
	if sp := w.Spot(node); sp != nil {
		return Unfit(w, sp, false).Sentence()
	}
	return NotListed(w.Group, node)
}

// Together puts nodes first on which the parents that may drag this group can
// run, too; where such a parent leads, in the order of its system list.
func Together(w *model.Instance, r model.Ranking) model.Ranking {
	if i := slices.IndexFunc(r.Nodes, func(n model.Ranked) bool { return n.Node == w.Asked() }); i >= 0 {
		r.Nodes = []model.Ranked{r.Nodes[i]}
		return r
	}
	byPriority := func(a, b model.Dependency) int {
		return cmp.Compare(a.Parent.Config.GetDragPriority(), b.Parent.Config.GetDragPriority())
	}
	for _, d := range slices.SortedStableFunc(slices.Values(w.Parents), byPriority) { // the last one counts most
		if !Drags(d) || !d.Parent.Instances[0].Seeks() || d.Parent.SwitchedOff() != "" {
			continue
		}
		p := d.Parent.Instances[0]
		fits := func(node string) bool {
			sp := p.Spot(node)
			if sp != nil && sp.Member && sp.Listed && (sp.On == nil || !sp.On.GetProbed()) {
				return true // nothing is known against it
			}
			return sp != nil && Unfit(p, sp, false) == nil && w.Ledger.Fits(node, w, p)
		}
		order := ""
		if Leads(d) {
			order = ", in the node order of that more important group"
			list := p.SystemList()
			slices.SortStableFunc(r.Nodes, func(a, b model.Ranked) int {
				return rankIn(list, a.Node) - rankIn(list, b.Node)
			})
		}
		fit := slices.DeleteFunc(slices.Clone(r.Nodes), func(n model.Ranked) bool { return !fits(n.Node) })
		rest := slices.DeleteFunc(slices.Clone(r.Nodes), func(n model.Ranked) bool { return fits(n.Node) })
		for i := range fit {
			if sp := p.Spot(fit[i].Node); sp != nil && p.GivesWay(sp) != "" {
				continue // the parent can't run there now, so it is no reason
			}
			if fit[i].Node != r.Nodes[i].Node || Leads(d) {
				fit[i].Best = fmt.Sprintf("the first node that can run both it and %s, which requires it%s",
					p.Config.GetName(), order)
			}
		}
		r.Nodes = append(fit, rest...)
	}
	return r
}

func rankIn(list []string, node string) int {
	if i := slices.Index(list, node); i >= 0 {
		return i
	}
	return len(list)
}

// KeptAway says why the instance can't go home from h, with the children that it drags along and without a parent that
// counts losing what it requires; empty: it can.
func KeptAway(w *model.Instance, h, home *model.Spot) string {
	if led(w, h) {
		return fmt.Sprintf("a group that requires %s is more important, and decides where both are", w.Config.GetName())
	}
	if why := w.Blocked(h); why != "" {
		return why
	}
	for _, d := range w.Parents { // it would be fetched back for one that is about to start
		if !Drags(d) || d.Parent.SwitchedOff() != "" {
			continue
		}
		if p := d.Parent.Instances[0]; p.Home() == nil && p.Seeks() && CannotRun(p, h.Node) == "" &&
			(CannotRun(p, home.Node) != "" || !w.Ledger.Fits(home.Node, w, p)) {
			return fmt.Sprintf("%s, which requires %s, can run on %s and not on %s",
				d.Parent.Config.GetName(), w.Config.GetName(), h.Node, home.Node)
		}
	}
	party, why := party(w, h, home, nil)
	var tenants []room.Tenant
	for _, p := range party {
		tenants = append(tenants, p)
	}
	if why == "" && !w.Ledger.Fits(home.Node, tenants...) {
		return fmt.Sprintf("%s has no room for %s and all that would come along", home.Node, w.Config.GetName())
	}
	return why
}

// party are all that go from h to the home of one of them, these included, or why they can't.
func party(w *model.Instance, h, home *model.Spot, with []*model.Instance) ([]*model.Instance, string) {
	g := w.Config.GetName()
	switch {
	case home == nil:
		return nil, g + " can't run there"
	case h.Order != nil, len(h.Moving) > 0:
		return nil, g + " is busy on " + h.Node
	}
	if why := cmp.Or(cmp.Or(w.Frozen(), w.Held),
		cmp.Or(Unfit(w, home, false).Sentence(), w.GivesWay(home))); why != "" {
		return nil, why
	}
	with = append(with, w)
	for _, d := range w.Children {
		if d.Offline() || d.Held(home.Node, true, nil) {
			continue
		}
		c := d.Child.Instances[0]
		// it would not follow, or not at once
		if from := c.Home(); !Leads(d) || !c.Stays(from) || c.Book.GetOperation() != 0 || !c.FailsOver() ||
			c.SwitchedOff() != "" || c.Enables(model.PreOffline) {
			return nil, w.Childless(home)
		} else if !slices.Contains(with, c) {
			var why string
			if with, why = party(c, from, c.Spot(home.Node), with); why != "" {
				return nil, why
			}
		}
	}
	for _, d := range w.Parents {
		if d.Offline() {
			continue // it gives way
		}
		for _, p := range d.Parent.Instances {
			at := p.Home()
			if at == nil || !at.Member || slices.Contains(with, p) || !d.Matches(h.Node, at.Node) ||
				d.Held(at.Node, false, w) {
				continue
			}
			lesser := d.Parent.Config.GetDragPriority() < w.Config.GetDragPriority() && !Drags(d)
			if d.Parent.Frozen() != "" || !lesser && !CanFollow(p, d, at, home.Node) {
				return nil, fmt.Sprintf("%s, which requires %s, could not follow it to %s",
					d.Parent.Config.GetName(), g, home.Node)
			}
			if d.Local() && !lesser {
				with = append(with, p)
			}
		}
	}
	return with, ""
}

// CanFollow: the instance, which is on h, has a place once its child is on another node.
func CanFollow(w *model.Instance, d model.Dependency, h *model.Spot, child string) bool {
	return slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool {
		if !d.Matches(child, sp.Node) || sp != h && Unfit(w, sp, false) != nil || w.GivesWay(sp) != "" {
			return false
		}
		return !slices.ContainsFunc(w.Children, func(o model.Dependency) bool {
			return !o.Offline() && o.Child != d.Child && !o.Held(sp.Node, true, nil)
		})
	})
}
