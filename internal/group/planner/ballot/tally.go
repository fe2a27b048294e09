// Package ballot judges the data of a leader group's copies: which may lead, what that would lose, and who
// acknowledges commits. It keeps the planner's rule P11, and the part of P10 that is about data.
//
// It knows bids, and nothing of placement. The planner opens a ballot only when all nodes are clear of the group,
// chooses among the nodes without an objection, and reports who leads. See docs/design/leaders.md.
package ballot

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A Tally judges the bids of a ballot. It is the one judgement of who may lead and what is lost: real ballots use it,
// and so do status, explain and simulate, with the bids that they expect.
type Tally struct {
	election *state.Election
	book     *statepb.Instance
	// lead is nil before the first leader, and before protocol 3.
	lead *statepb.Lead
	// voters is the number of nodes that have a copy.
	voters int
	bids   map[string]*v1.Bid
	// newest is the bid with the newest data, and newestNode has made it.
	newest     *v1.Bid
	newestNode string
	// AfterCatchUp lets a copy that can fetch the newest data count as having it.
	AfterCatchUp bool
}

// crashSlack is how far the data of a copy may go back by a restart, which drops an unfinished record. One that has
// gone back further was restored from a backup, say.
const crashSlack = 1 << 20

// Count the bids of a ballot, by node.
func (r Record) Count(bids map[string]*v1.Bid) *Tally {
	voters := r.Group.Voters()
	t := &Tally{election: r.Election, book: r.Book, lead: r.Book.GetLead(), voters: len(voters), bids: bids}
	for _, node := range voters {
		if b := bids[node]; b != nil && !t.strayed(b) && (t.newest == nil || CompareData(b, t.newest) > 0) {
			t.newest, t.newestNode = b, node
		}
	}
	return t
}

// CompareData is positive if a has newer data than b.
func CompareData(a, b *v1.Bid) int {
	return cmp.Or(cmp.Compare(a.GetGeneration(), b.GetGeneration()), cmp.Compare(a.GetPosition(), b.GetPosition()))
}

// tellsData: the bid says how new the copy's data is. OCF agents never do, nor does a copy that is down.
func tellsData(b *v1.Bid) bool { return b.GetGeneration() != 0 || b.GetPosition() != 0 }

// foreign: the copy is of another database than the last leader's.
func foreign(b *v1.Bid, lead *statepb.Lead) bool {
	return b.GetIdentity() != 0 && lead.GetIdentity() != 0 && b.GetIdentity() != lead.GetIdentity()
}

// strayed: the copy has data that no promotion of the cluster can have given it.
func (t *Tally) strayed(b *v1.Bid) bool {
	promotedByHand := !t.book.GetPromoting() && !t.isFirst() && b.GetGeneration() > t.book.GetGeneration()
	return promotedByHand || foreign(b, t.lead)
}

// heard: the copy on a node is known to have nothing beyond the newest bid.
func (t *Tally) heard(node string) bool {
	b := t.bids[node]
	return b != nil && !t.strayed(b) && (tellsData(b) || !tellsData(t.newest) || t.isFirst() && b.GetEmpty())
}

// isFirst: no leader has reported a generation yet.
func (t *Tally) isFirst() bool { return t.book.GetGeneration() == 0 }

// Objection says why the copy with a bid may not lead, as the rest of a sentence about it; empty: it may.
func (t *Tally) Objection(b *v1.Bid) string {
	generation := t.book.GetGeneration()
	catchesUp := t.AfterCatchUp && b.GetCatchesUp() && b.GetCatchUpFailure() == ""
	switch {
	case foreign(b, t.lead):
		return "holds another database than the last leader did"
	case t.strayed(b):
		return fmt.Sprintf("was promoted without the cluster (generation %d, not %d)", b.GetGeneration(), generation)
	case t.newest.GetGeneration() != 0 && t.newest.GetGeneration() < generation:
		return fmt.Sprintf("has not followed the last leader (generation %d, not %d)", b.GetGeneration(), generation)
	case t.doubt() != "":
		return t.doubt()
	case CompareData(b, t.newest) >= 0, catchesUp:
		return ""
	case b.GetCatchUpFailure() != "":
		return fmt.Sprintf("lacks data that %s has, and can't fetch it (%s)", t.newestNode, b.GetCatchUpFailure())
	}
	return fmt.Sprintf("lacks data that %s has", t.newestNode)
}

// doubt says why even the newest bid may lack more than is allowed; empty: it does not.
func (t *Tally) doubt() string {
	last, gap := t.lead.GetNode(), t.gap(t.newest)
	// Who has set MinCandidates for a database with settings of its own has chosen how many bids are enough.
	ownRule := t.election.MinCandidates != 0 && !t.lead.GetChosen()
	switch {
	case t.Lossless():
		return t.tooFew(t.election.MinCandidates)
	case len(t.lead.GetHolders()) > 0 && !ownRule:
		return t.lacksHolders()
	case state.Synchronous(t.lead.GetReplication()) && !ownRule:
		return fmt.Sprintf("may lack commits, since %s had no synchronous follower", last)
	case t.lead.GetEnded() && gap > 0:
		return fmt.Sprintf("lacks the last %s that %s had when it stopped", t.amount(gap), last)
	case t.limited() && gap > t.limit():
		return fmt.Sprintf("is %s behind the last leader, and LossLimit is %s", t.amount(gap), t.amount(t.limit()))
	case t.lead == nil && t.election.Replication != 0 && t.election.MinCandidates == 0:
		return t.tooFew(t.voters) // the group may have been made anew, so any copy may be the last leader
	case t.election.MinCandidates != 0, t.election.Replication == v1.Replication_REPLICATION_ASYNCHRONOUS:
		return t.tooFew(t.election.MinCandidates)
	}
	return t.tooFew(t.voters - 1) // what two nodes have stored is on one of any that lack only one node
}

// lacksHolders names the nodes that may have more commits, and apart from them those that have lost some.
func (t *Tally) lacksHolders() string {
	silent := []string{t.lead.GetNode()}
	var wentBack []string
	for _, node := range t.unheardHolders() {
		if t.heard(node) {
			wentBack = append(wentBack, node)
		} else {
			silent = append(silent, node)
		}
	}
	why := fmt.Sprintf("may lack commits that only %s have", list(silent))
	if len(silent) == 1 {
		why = fmt.Sprintf("may lack commits that only %s has", silent[0])
	}
	if len(wentBack) > 0 {
		why += fmt.Sprintf(", since the data on %s is older than it was", list(wentBack))
	}
	return why
}

func (t *Tally) tooFew(needed int) string {
	heard := 0
	for node := range t.bids { // in any order: they are counted
		if t.heard(node) {
			heard++
		}
	}
	if heard >= needed {
		return ""
	}
	return fmt.Sprintf("is known to be as new as %d of the %d copies that MinCandidates asks for", heard, needed)
}

// Lossless: the newest bid is proven to have each acknowledged commit.
func (t *Tally) Lossless() bool {
	if t.lead.GetNode() == "" || !tellsData(t.newest) {
		return false
	}
	// The last leader has it all, unless its data has gone back since.
	own := t.bids[t.lead.GetNode()]
	sawMore := func(f *v1.Follower) bool { return f.GetApplied() > own.GetPosition() }
	wentBack := t.gap(own) > crashSlack || slices.ContainsFunc(t.lead.GetFollowers(), sawMore)
	leaderHasBid := t.heard(t.lead.GetNode()) && !wentBack
	reachesItsEnd := t.lead.GetEnded() && t.gap(t.newest) == 0
	holdersHaveBid := len(t.lead.GetHolders()) > 0 && len(t.unheardHolders()) == 0
	return leaderHasBid && !t.lead.GetEnded() || reachesItsEnd || holdersHaveBid
}

// unheardHolders have not bid, or have less than the leader saw them store: such a copy can't vouch for any commit.
func (t *Tally) unheardHolders() []string {
	return slices.DeleteFunc(slices.Clone(t.lead.GetHolders()), func(node string) bool {
		seen, has := follower(t.lead.GetFollowers(), node), t.bids[node].GetPosition()
		return t.heard(node) && has >= seen.GetApplied() && has+crashSlack >= seen.GetPosition()
	})
}

// gap is how far a bid is behind the last leader's last report. Of an older generation nothing is known to be there.
func (t *Tally) gap(b *v1.Bid) uint64 {
	switch {
	case b.GetGeneration() > t.lead.GetGeneration():
		return 0
	case b.GetGeneration() < t.lead.GetGeneration() && b.GetPosition() >= t.lead.GetPosition():
		return t.lead.GetPosition()
	}
	return t.lead.GetPosition() - min(b.GetPosition(), t.lead.GetPosition())
}

// countsBytes: the agent's positions are bytes of a log. Those of scripts may count anything.
func (t *Tally) countsBytes() bool { return t.lead.GetReplication() != 0 }

func (t *Tally) limited() bool { return t.election.HasLossLimit || t.countsBytes() }

func (t *Tally) limit() uint64 {
	if t.election.HasLossLimit {
		return t.election.LossLimit
	}
	return state.LossLimit
}

func (t *Tally) amount(n uint64) string {
	if t.countsBytes() {
		return human.Size(int64(n))
	}
	return fmt.Sprintf("%d positions", n)
}

// Loss says what a new leader with this bid may lack; empty: nothing, or nothing is known of an earlier leader.
func (t *Tally) Loss(b *v1.Bid) string {
	last, gap := t.lead.GetNode(), t.gap(b)
	switch {
	case last == "" || !tellsData(b) && !t.countsBytes():
		return ""
	case !tellsData(b):
		return fmt.Sprintf("commits of %s, since it has not told its position", last)
	case t.Lossless() && CompareData(b, t.newest) >= 0:
		return ""
	case t.Lossless() && gap == 0:
		return fmt.Sprintf("data that %s has", t.newestNode)
	case gap == 0:
		return fmt.Sprintf("the last moment's commits of %s", last)
	case t.lead.GetEnded():
		return fmt.Sprintf("the last %s that %s wrote", t.amount(gap), last)
	}
	return fmt.Sprintf("%s that %s wrote, and its last moment's commits", t.amount(gap), last)
}

// Bid returns that of a node, or nil.
func (t *Tally) Bid(node string) *v1.Bid { return t.bids[node] }

// Newest returns the bid with the newest data, or nil.
func (t *Tally) Newest() *v1.Bid { return t.newest }

// CatchUp returns the order to fetch the newest data. It keeps the time of the last one unless a copy has got further.
func (t *Tally) CatchUp(nowMs int64) *statepb.CatchUp {
	order := &statepb.CatchUp{Node: t.newestNode, Generation: t.newest.GetGeneration(),
		Position: t.newest.GetPosition(), ProgressMs: nowMs}
	for _, bid := range t.bids { // in any order: it is a sum
		order.Progress += bid.GetPosition()
	}
	if before := t.book.GetCatchUp(); before != nil && before.GetProgress() == order.Progress {
		order.ProgressMs = before.GetProgressMs()
	}
	return order
}

func list(names []string) string { return human.ShortList(names, 3) }
