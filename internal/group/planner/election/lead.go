package election

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// Leader groups. The copies of a promotable resource run in a parallel group. A failover group on top of that has a
// resource of type Leader, which promotes the copy on its node. So P1 and P2 rule out two leaders, and only the choice
// of the node is new (P10):
//
//	led          the group is ordered to a node; the notebook follows its data and its followers (leadrecord.go)
//	polling      all nodes are clear of the group, so no new data is written; every copy bids
//	counted      all copies that run have bid, or need not be waited for; a [ballot.Tally] says whether the bids suffice
//	catching up  the node that should lead fetches what it lacks from the newest copy, and bids again
//
// A ballot closes with the first pass that does not poll, so no bid outlives a leader.

// HasCopy: the promotable resource runs on a node, or is on its way.
func HasCopy(w *model.Instance, node string) bool {
	c := w.CopyInstance(node)
	if c == nil {
		return false
	}
	if h := c.Home(); h != nil {
		return c.Stays(h) || w.CopyRuns(node)
	}
	return c.Book.GetIntentOnline() && !c.Book.GetNoTarget()
}

// Leaderless says why what runs of a leader group on a node is no reason to start the rest there; empty: it is.
func Leaderless(w *model.Instance, sp *model.Spot) string {
	switch {
	case w.Election == nil:
		return ""
	case !w.Leads(sp):
		return fmt.Sprintf("%s does not lead on %s, and only a ballot may promote it", w.Election.Promotes, sp.Node)
	case placement.Usurps(w, sp):
		return fmt.Sprintf("%s was made a leader on %s without the cluster, and may lack commits",
			w.Election.Promotes, sp.Node)
	}
	return ""
}

// Poll keeps a ballot open, and says what it waits for; empty: a node of r can be chosen by w.tally, or none will be.
// The caller has seen that all nodes are clear.
func Poll(w *model.Instance, r model.Ranking, manual bool) string {
	if w.Election == nil {
		return ""
	}
	b := w.Book
	w.Polling = true
	if b.Ballot == 0 {
		b.Ballot, b.BallotMs = w.State.GetPlanRevision()+1, w.NowMs // a number that no earlier ballot had
	}
	var silent []string
	bids := map[string]*v1.Bid{}
	for _, node := range w.Voters() {
		if bid := w.LastBid(node); bid.GetBallot() == b.Ballot {
			bids[node] = bid
		} else if isEmpty(w, node) {
			bids[node] = w.LastBid(node)
		} else if w.Members[node] && HasCopy(w, node) {
			silent = append(silent, node)
		}
	}
	w.Tally = placement.Record(w).Count(bids)
	if waitsForBids(w, silent, r, manual) {
		w.Tally = nil
		return fmt.Sprintf("it waits to hear how new the data of %s is on %s", w.Election.Promotes, model.List(silent))
	}
	return catchUp(w, r, manual)
}

// isEmpty: the node has no database, so there is nothing to wait for. The copy of a resource that requires others may
// only seem empty, as long as its file system is not mounted.
func isEmpty(w *model.Instance, node string) bool {
	_, r := state.CopiesOf(w.State, w.Config)
	return w.LastBid(node).GetEmpty() && len(r.GetRequires()) == 0 && !w.CopyRuns(node)
}

// waitsForBids says whether the ballot waits for copies that have not bid.
func waitsForBids(w *model.Instance, silent []string, r model.Ranking, manual bool) bool {
	lead := w.Book.GetLead()
	leaderSilent := slices.Contains(silent, lead.GetNode())
	switch {
	case len(silent) == 0:
		return false
	case leaderSilent && len(lead.GetHolders()) == 0 && recovers(w, lead.GetNode()) && !model.AcceptsLoss(w.Op):
		return true // it may have commits that nobody else has, and its onlineTimeout bounds the wait
	case w.Due(w.Book.BallotMs + w.Election.Timeout.Milliseconds()):
		return false
	case leaderSilent || !w.Tally.Lossless() || Successor(w, r, manual) == nil:
		return true
	}
	return !w.Due(w.Book.BallotMs + model.LateBidMs)
}

// recovers: the copy on a node is being started, which after a crash takes as long as its log is.
func recovers(w *model.Instance, node string) bool {
	activity := w.CopyStatus(node).GetActivity()
	return activity == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE ||
		activity == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING
}

// Successor is the node of r that leads next, at once or when it has caught up; nil: none.
func Successor(w *model.Instance, r model.Ranking, manual bool) *model.Spot {
	if to := placement.Choose(w, r, manual).To; to != nil {
		return to
	}
	w.Tally.AfterCatchUp = true
	defer func() { w.Tally.AfterCatchUp = false }()
	return placement.Choose(w, r, manual).To
}

// catchUp has the copies fetch the newest data if no node of r can lead without. It says what it waits for; empty:
// nothing. The copies keep trying after it has given up, so a late success still counts.
func catchUp(w *model.Instance, r model.Ranking, manual bool) string {
	if w.State.GetProtocol() < state.LeadProtocol || placement.Choose(w, r, manual).To != nil {
		return ""
	}
	to := Successor(w, r, manual)
	if to == nil {
		return ""
	}
	order := w.Tally.CatchUp(w.NowMs)
	w.Book.CatchUp = order
	if w.Due(order.ProgressMs + model.StalledCatchUpMs) {
		return ""
	}
	return fmt.Sprintf("%s on %s fetches the data that it lacks from %s", w.Election.Promotes, to.Node, order.Node)
}

// PollFor is poll for an operation. It also clears the way, which an operation on another group need not.
func PollFor(w *model.Instance, targets model.Ranking) string {
	if w.Election == nil {
		return ""
	}
	if f := w.BestFound(); f != nil {
		if why := Leaderless(w, f); why != "" {
			orders.TakeOff(w, f, why)
			return w.NotClear(f)
		}
		return ""
	}
	if w.Blocked(nil) != "" {
		return "" // the operation waits for that itself
	}
	return Poll(w, targets, true)
}

// RestartsLeader is how often the group is tried again on a node whose copy has lost its lead: as often as that copy is
// restarted in place. Its data is the newest there is.
func RestartsLeader(w *model.Instance, h *model.Spot) uint32 {
	if w.Election == nil || !w.Book.GetOnline() || !slices.Contains(h.Faulted, w.Position(w.Election.Leader)) {
		return 0
	}
	_, r := state.CopiesOf(w.State, w.Config)
	if own := r.GetLimits(); own != nil && own.RestartLimit != nil {
		return own.GetRestartLimit()
	}
	return w.State.GetTypes()[r.GetType()].GetLimits().GetRestartLimit()
}

// LostOnlyTheLead: the fault on a node is that of the Leader alone, and another node leads by now. Such a fault comes
// from the copy, which has faults of its own. An administrator's autoClearLimit goes first.
func LostOnlyTheLead(w *model.Instance, sp *model.Spot) bool {
	return w.Election != nil && w.Book.GetLead().GetReplication() != 0 && w.Book.GetOnline() &&
		w.Config.AutoClearLimit == nil && slices.Equal(sp.Faulted, []int{w.Position(w.Election.Leader)})
}

// NoteBallot closes a ballot that has served, and remembers what is known of the leader.
func NoteBallot(w *model.Instance) {
	b, h := w.Book, w.Home()
	if !w.Polling || h != nil {
		b.Ballot, b.BallotMs, b.CatchUp = 0, 0, nil
	}
	if w.Election == nil {
		b.Lead = nil // it would go out of date
		return
	}
	if h == nil {
		noteDemotion(w)
		return
	}
	b.DemotedMs = 0
	if !h.Member {
		if w.Leads(h) { // before protocol 4, only a plan notes the report that came just before it was lost
			placement.Record(w).NotePosition(h.Node, w.LeaderStatus(h).GetBid())
		}
		return
	}
	if !w.Leads(h) {
		b.Promoting = true
	} else if generation := w.LeaderStatus(h).GetBid().GetGeneration(); generation != 0 {
		b.Generation, b.Promoting = generation, false
	}
	if w.State.GetProtocol() >= state.LeadProtocol {
		noteLead(w, h)
	}
}
