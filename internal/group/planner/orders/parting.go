package orders

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// Relied says which group has to leave before this instance may go offline on
// a node; empty: none. Soft parents only if they are leaving anyway; frozen ones are left alone, unless their machine
// shuts down.
func Relied(w *model.Instance, sp *model.Spot) string {
	for _, d := range w.Parents {
		frozen := d.Parent.Frozen() != ""
		if d.Offline() || frozen && !w.ShutsDown(sp.Node) {
			continue
		}
		for _, p := range d.Parent.Instances {
			for _, at := range p.Spots {
				if frozen && at.Node != sp.Node {
					continue
				}
				// What runs somewhere without an order (flushed, started by hand) may stay there for ever.
				up := at == p.Home() || at.Want() == model.WantOffline && (at.Runs() || !at.Confirmed())
				if !at.Member || !up || !d.Matches(sp.Node, at.Node) || d.Held(at.Node, false, w) {
					continue
				}
				if len(at.Stuck) > 0 {
					return p.StuckSentence(at)
				}
				if !d.Soft() || at.Want() == model.WantOffline || p.Book.GetParting() != "" || stopsWithNode(p, at) {
					return fmt.Sprintf("%s, which requires %s, goes offline on %s first",
						d.Parent.Config.GetName(), w.Config.GetName(), at.Node)
				}
			}
			if why := needsCopy(p, w.Group, sp.Node); why != "" && !frozen {
				return why
			}
		}
	}
	return laterStops(w, sp)
}

// stopsWithNode: the node is being stopped, and the instance is about to be taken off it.
func stopsWithNode(w *model.Instance, sp *model.Spot) bool {
	l, leaving := w.Leaving[sp.Node]
	return leaving && !l.Stays && !l.Detach && !w.Attr.LeftRunning && (w.Held == "" || w.ShutsDown(sp.Node))
}

// part lets the instance keep running where it is until those who depend on it
// there have left. It returns false if nobody does: then it may go at once.
func part(w *model.Instance, sp *model.Spot, reasons []string) bool {
	b := w.Book
	if sp.Want() != model.WantOnline || sp != w.Home() {
		return false
	}
	if b.GetParting() != "" {
		return true
	}
	b.Parting, b.PartingMs = reasons[0], w.NowMs
	first := Relied(w, sp)
	if first == "" {
		b.Parting, b.PartingMs = "", 0
		return false
	}
	b.Online, b.Waiting = false, first
	Decided(w.Group, "offline "+w.Config.GetName()+" on "+sp.Node+" after those that require it",
		sp.Node, nil, append(slices.Clone(reasons), first)...)
	return true
}

// laterStops says which group that starts after this one is going offline too, and so goes first; empty: none.
func laterStops(w *model.Instance, sp *model.Spot) string {
	for _, later := range w.Later {
		if later.Frozen() != "" {
			continue
		}
		for _, l := range later.Instances {
			for _, at := range l.Spots {
				// Other copies of a parallel group go on, so only its own node counts.
				if (!w.Several() || at.Node == sp.Node) && isGoingOff(l, at) {
					return fmt.Sprintf("%s, which starts after %s, goes offline on %s first", later.Config.GetName(),
						w.Config.GetName(), at.Node)
				}
			}
		}
	}
	return ""
}

func isGoingOff(w *model.Instance, sp *model.Spot) bool {
	switch {
	case !sp.Member || len(sp.Stuck) > 0 || w.WaitsForPerson() != "":
		return false
	case sp == w.Home():
		return w.Book.GetParting() != "" || stopsWithNode(w, sp)
	}
	return sp.Want() == model.WantOffline && (!sp.Confirmed() && sp.Runs() || w.IsAtWork(sp))
}

// needsCopy says why the copy on a node must not stop yet; empty: it may. A leader that has been demoted tells how far
// its data reaches, and stays until its successor has all of it.
func needsCopy(w *model.Instance, copies *model.Group, node string) string {
	if w.Election == nil || w.Copies() != copies || w.Home() != nil || w.Book.GetLastOnline() != node ||
		!w.CopyRuns(node) {
		return ""
	}
	b := w.LastBid(node)
	untold := w.Book.GetLead().GetReplication() != 0 && !b.GetIdle() && b.GetRefusal() == ""
	handsOver := placement.AwaitsPlace(w) && !w.Book.GetNoTarget() &&
		w.AwaitsChildren(placement.InOrder(w, w.SystemList(), "")) == ""
	if !untold && !handsOver {
		return ""
	}
	since := max(w.Book.GetDemotedMs(), w.Book.GetBallotMs(), w.Book.GetCatchUp().GetProgressMs())
	if since != 0 && w.Due(since+w.Election.Timeout.Milliseconds()+model.StalledCatchUpMs) {
		return ""
	}
	return fmt.Sprintf("%s on %s hands its data over first", w.Election.Promotes, node)
}
