package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// driven says which child comes to a node and must not find the group there; empty: none.
func driven(w *model.Instance, sp *model.Spot) string {
	for _, d := range w.Children {
		if d.Offline() || d.Soft() || d.GetLocation() != v1.GroupDependency_REMOTE {
			continue
		}
		if slices.ContainsFunc(d.Child.Instances, func(c *model.Instance) bool { return c.Claims == sp.Node }) {
			return fmt.Sprintf("%s requires %s on another node, and it comes to %s",
				w.Config.GetName(), d.Child.Config.GetName(), sp.Node)
		}
	}
	return ""
}

// givenUp says which child, which an operation brings online with this group,
// is not going to be; empty: there is hope.
func givenUp(w *model.Instance, sp *model.Spot, depth int) string {
	for _, d := range w.Children {
		if d.Offline() || d.Held(sp.Node, true, nil) {
			continue
		}
		why := ""
		for _, c := range d.Child.Instances {
			if why = hopeless(c, depth); why == "" {
				break
			}
		}
		if why != "" {
			return w.Childless(sp) + ": " + why
		}
	}
	return ""
}

// hopeless says why the instance, which a parent waits for, is not going to come; empty: it is on its way, or will be.
func hopeless(w *model.Instance, depth int) (why string) {
	h := w.Home()
	switch {
	case h != nil && w.IsUp(h):
		return w.Config.GetName() + " is online on " + h.Node
	case w.Frozen() != "":
		return w.Frozen()
	case h != nil, depth > model.Deepest:
		return ""
	case w.SwitchedOff() != "":
		return w.SwitchedOff()
	case !w.Book.GetIntentOnline(), w.Book.GetNoTarget():
		return cmp.Or(w.Book.GetWaiting(), w.Config.GetName()+" is offline")
	}
	asked := w.Spot(w.Asked())
	for _, sp := range w.Spots {
		if asked != nil && sp != asked {
			continue // it goes nowhere else
		}
		if why = cmp.Or(w.GivesWay(sp), w.Vetoed(sp), givenUp(w, sp, depth+1)); why == "" {
			return ""
		}
	}
	return why
}

// parts goes on with what part has begun, and says whether there is nothing else to do.
func parts(w *model.Instance, h *model.Spot) bool {
	b := w.Book
	if b.GetParting() == "" {
		return false
	}
	first := orders.Relied(w, h)
	if limit := w.Config.GetSuccessorHaltTimeout(); first != "" && limit != nil &&
		w.Due(b.GetPartingMs()+limit.AsDuration().Milliseconds()) {
		first = ""
	}
	if first != "" {
		b.Waiting = first
		return true
	}
	why := b.GetParting()
	b.Parting, b.PartingMs, b.Waiting = "", 0, ""
	w.Parted = true
	orders.GoOff(w, h, why)
	// which remembers by it where it comes from
	if h.Node == b.Active && w.RunningOperation().GetKind() != model.OpSwitch {
		b.Active = ""
	}
	return true
}

// deserted says why the group may not stay on h by its dependencies; empty: it may.
func deserted(w *model.Instance, h *model.Spot) string {
	g := w.Config.GetName()
	for _, d := range w.Children {
		c := d.Child.Config.GetName()
		switch {
		case d.Equals() && g < c: // the other one goes
		case d.Offline():
			if at := d.InTheWay(h.Node); at != "" {
				return fmt.Sprintf("%s gives way to %s on %s", g, c, at)
			}
		case d.Held(h.Node, false, nil):
		case !d.Soft():
			return lostSentence(d, h.Node)
		case d.Local() || d.GetLocation() == v1.GroupDependency_REMOTE:
			if to := follows(w, d, h); to != nil {
				return fmt.Sprintf("%s, which %s requires, is online on %s by now", c, g, whereNeeded(d))
			}
		}
	}
	return ""
}

// lostSentence says how a parent on node has lost its child.
func lostSentence(d model.Dependency, node string) string {
	c := d.Child.Config.GetName()
	for _, w := range d.Child.Instances {
		if p := w.Book.GetParting(); p != "" && w.Home() != nil && d.Matches(w.Home().Node, node) {
			return fmt.Sprintf("%s requires %s, which goes offline: %s", d.Parent.Config.GetName(), c, p)
		}
	}
	if d.GetLocation() == v1.GroupDependency_REMOTE && whereNeeded(d) != "" {
		return fmt.Sprintf("%s requires %s on another node, and it is on %s",
			d.Parent.Config.GetName(), c, whereNeeded(d))
	}
	return fmt.Sprintf("%s requires %s, which is not online there any more", d.Parent.Config.GetName(), c)
}

// whereNeeded is a node on which the child stays; empty: none.
func whereNeeded(d model.Dependency) string {
	for _, w := range d.Child.Instances {
		if h := w.Home(); w.Stays(h) {
			return h.Node
		}
	}
	return ""
}

// follows returns where a parent of a soft dependency may follow its child to, once that is online; nil: nowhere.
func follows(w *model.Instance, d model.Dependency, h *model.Spot) *model.Spot {
	if w.SwitchedOff() != "" {
		return nil // it would not start there
	}
	if model.FirstFrozen(model.WithDependents(model.OpOffline, w)) != nil {
		return nil // that one could not come along
	}
	for _, sp := range w.Spots {
		if sp != h && d.Held(sp.Node, true, nil) && placement.Reject(w, sp, false) == nil {
			return sp
		}
	}
	return nil
}

// clearParents takes faults off parents when the group has come online
// (OnlineClearParent): they may be tried again.
func clearParents(w *model.Instance) {
	if !w.Config.GetOnlineClearParent() {
		return
	}
	for _, d := range w.Parents {
		if !slices.ContainsFunc(d.Parent.Instances, func(p *model.Instance) bool { return len(p.Faulted) > 0 }) {
			continue
		}
		for _, p := range d.Parent.Instances {
			p.Book.Tried = nil
		}
		w.Plan.Clears = append(w.Plan.Clears, &statepb.Clear{Group: d.Parent.Config.GetName()})
	}
}

// dragged says for which parent the instance leaves h, and why. That one may drag it, and goes home, or cannot run on h
// but could elsewhere together with it. Nil: it stays. What an administrator does by hand drags nobody.
func dragged(w *model.Instance, h *model.Spot) (*model.Instance, string) {
	if !w.FailsOver() || w.Book.GetOperation() != 0 {
		return nil, ""
	}
	for _, d := range w.Parents {
		if !placement.Drags(d) || !placement.AwaitsPlace(d.Parent.Instances[0]) {
			continue
		}
		p := d.Parent.Instances[0]
		if !p.MayMove(w, h.Node) {
			continue
		}
		bound := ""
		if placement.Leads(d) {
			bound = p.Book.GetBoundFor()
		}
		why := placement.CannotRun(p, h.Node)
		if why == "" && (bound == "" || bound == h.Node) {
			continue
		}
		for _, sp := range w.Spots {
			at := p.Spot(sp.Node)
			if sp == h || at == nil || placement.Unfit(w, sp, false) != nil || w.Unmet(sp) != "" ||
				placement.Unfit(p, at, false) != nil || !w.Ledger.Fits(sp.Node, w, p) {
				continue
			}
			if placement.KeptForRival(w, p, h, sp) {
				continue
			}
			if placement.ComesBack(w, h) {
				return nil, ""
			}
			if why != "" {
				return p, fmt.Sprintf("%s, which requires it, can run on %s and not on %s: %s",
					d.Parent.Config.GetName(), sp.Node, h.Node, why)
			}
			if sp.Node == bound {
				return p, fmt.Sprintf("%s, which requires it, goes to %s: %s",
					d.Parent.Config.GetName(), sp.Node, p.Book.GetCause())
			}
		}
	}
	return nil, ""
}
