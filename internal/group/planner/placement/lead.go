package placement

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner/ballot"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// copyStays: the copy on a node is ordered online, and is not on its way offline.
func copyStays(w *model.Instance, node string) bool {
	c := w.CopyInstance(node)
	return c != nil && c.Stays(c.Home())
}

// Usurps: the copy on a node leads without an order, and not by the cluster's last promotion.
func Usurps(w *model.Instance, sp *model.Spot) bool {
	return sp != w.Home() && w.Leads(sp) && Record(w).Usurps(sp.Node, w.LeaderStatus(sp).GetBid())
}

// byBids ranks the newest data first, then the highest score. The group's policy decides the rest.
func byBids(w *model.Instance, r model.Ranking) model.Ranking {
	if w.Tally == nil {
		return r
	}
	of := func(n model.Ranked) *v1.Bid { return w.Tally.Bid(n.Node) }
	r.Nodes, r.Near = slices.Clone(r.Nodes), ""
	slices.SortStableFunc(r.Nodes, func(a, b model.Ranked) int {
		return cmp.Or(ballot.CompareData(of(b), of(a)), cmp.Compare(of(b).GetScore(), of(a).GetScore()))
	})
	for i, n := range r.Nodes {
		if b := of(n); b != nil {
			r.Nodes[i].Best = "the node with the best bid of those that can lead"
			r.Nodes[i].Measure = fmt.Sprintf("generation %d, position %d, score %d",
				b.GetGeneration(), b.GetPosition(), b.GetScore())
		}
	}
	r.Policy = "the newest data, then the highest score, then " + r.Policy
	return r
}

// outbid says why the copy on a node may not be promoted; empty: it may. Before bids are counted it tells only what
// is known to speak against the node.
func outbid(w *model.Instance, sp *model.Spot) string {
	if w.Election == nil || sp == w.Home() || w.Leads(sp) && !Usurps(w, sp) {
		return ""
	}
	resource, b := w.Election.Promotes, w.LastBid(sp.Node)
	if w.Tally != nil {
		b = w.Tally.Bid(sp.Node)
	}
	switch {
	case w.Tally != nil && b == nil:
		return fmt.Sprintf("%s has not told how new the data of %s is", sp.Node, resource)
	case w.Tally == nil && w.Op != nil: // an operation under way waits for the ballot
		return ""
	case w.AcceptsLoss, model.AcceptsLoss(w.Op):
		return ""
	case b.GetRefusal() != "":
		return fmt.Sprintf("%s cannot lead on %s: %s", resource, sp.Node, b.GetRefusal())
	case w.Tally == nil:
		return leftBehind(w, sp.Node)
	}
	if why := w.Tally.Objection(b); why != "" {
		return fmt.Sprintf("%s on %s %s: to lead there all the same, holdfast group online %s --node %s --accept-loss",
			resource, sp.Node, why, w.Config.GetName(), sp.Node)
	}
	return ""
}

// Record is what the cluster remembers of the instance's leader.
func Record(w *model.Instance) ballot.Record {
	return ballot.Record{Group: leaderGroup{w}, Election: w.Election, Book: w.Book, NowMs: w.NowMs}
}

// leaderGroup implements [ballot.Group].
type leaderGroup struct{ w *model.Instance }

func (g leaderGroup) Voters() []string { return g.w.Voters() }

func (g leaderGroup) Stays(node string) bool { return copyStays(g.w, node) }

func (g leaderGroup) LastBid(node string) *v1.Bid { return g.w.LastBid(node) }

func (g leaderGroup) Due(ms int64) bool { return g.w.Due(ms) }

func (g leaderGroup) Event(severity v1.Severity, code, node, message string) {
	g.w.Event(severity, code, node, message)
}

// leftBehind says that a follower could not take the lead over from the running leader; empty: nothing speaks against
// it.
func leftBehind(w *model.Instance, node string) string {
	lead, h := w.Book.GetLead(), w.Home()
	if h == nil || lead.GetNode() != h.Node || !w.Leads(h) {
		return ""
	}
	return Record(w).LeftBehind(node)
}
