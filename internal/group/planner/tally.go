package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A tally judges the bids of a ballot. It is the one judgement of who may lead and what is lost: real ballots use it,
// and so do status, explain and simulate, with the bids that they expect (leadforecast.go).
type tally struct {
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
	// afterCatchUp: a copy that can fetch the newest data counts as having it.
	afterCatchUp bool
}

// crashSlack is how far the data of a copy may go back by a restart, which drops an unfinished record. One that has
// gone back further was restored from a backup, say.
const crashSlack = 1 << 20

func (w *work) count(bids map[string]*v1.Bid) *tally {
	voters := w.voters()
	t := &tally{election: w.election, book: w.book, lead: w.book.GetLead(), voters: len(voters), bids: bids}
	for _, node := range voters {
		if b := bids[node]; b != nil && !t.strayed(b) && (t.newest == nil || compareData(b, t.newest) > 0) {
			t.newest, t.newestNode = b, node
		}
	}
	return t
}

// compareData is positive if a has newer data than b.
func compareData(a, b *v1.Bid) int {
	return cmp.Or(cmp.Compare(a.GetGeneration(), b.GetGeneration()), cmp.Compare(a.GetPosition(), b.GetPosition()))
}

// tellsData: the bid says how new the copy's data is. OCF agents never do, nor does a copy that is down.
func tellsData(b *v1.Bid) bool { return b.GetGeneration() != 0 || b.GetPosition() != 0 }

// foreign: the copy is of another database than the last leader's.
func foreign(b *v1.Bid, lead *statepb.Lead) bool {
	return b.GetIdentity() != 0 && lead.GetIdentity() != 0 && b.GetIdentity() != lead.GetIdentity()
}

// strayed: the copy has data that no promotion of the cluster can have given it.
func (t *tally) strayed(b *v1.Bid) bool {
	promotedByHand := !t.book.GetPromoting() && !t.isFirst() && b.GetGeneration() > t.book.GetGeneration()
	return promotedByHand || foreign(b, t.lead)
}

// heard: the copy on a node is known to have nothing beyond the newest bid.
func (t *tally) heard(node string) bool {
	b := t.bids[node]
	return b != nil && !t.strayed(b) && (tellsData(b) || !tellsData(t.newest) || t.isFirst() && b.GetEmpty())
}

// isFirst: no leader has reported a generation yet.
func (t *tally) isFirst() bool { return t.book.GetGeneration() == 0 }

// objection says why the copy with a bid may not lead, as the rest of a sentence about it; empty: it may.
func (t *tally) objection(b *v1.Bid) string {
	generation := t.book.GetGeneration()
	catchesUp := t.afterCatchUp && b.GetCatchesUp() && b.GetCatchUpFailure() == ""
	switch {
	case foreign(b, t.lead):
		return "holds another database than the last leader did"
	case t.strayed(b):
		return fmt.Sprintf("was promoted without the cluster (generation %d, not %d)", b.GetGeneration(), generation)
	case t.newest.GetGeneration() != 0 && t.newest.GetGeneration() < generation:
		return fmt.Sprintf("has not followed the last leader (generation %d, not %d)", b.GetGeneration(), generation)
	case t.doubt() != "":
		return t.doubt()
	case compareData(b, t.newest) >= 0, catchesUp:
		return ""
	case b.GetCatchUpFailure() != "":
		return fmt.Sprintf("lacks data that %s has, and can't fetch it (%s)", t.newestNode, b.GetCatchUpFailure())
	}
	return fmt.Sprintf("lacks data that %s has", t.newestNode)
}

// doubt says why even the newest bid may lack more than is allowed; empty: it does not.
func (t *tally) doubt() string {
	last, gap := t.lead.GetNode(), t.gap(t.newest)
	// Who has set MinCandidates for a database with settings of its own has chosen how many bids are enough.
	ownRule := t.election.MinCandidates != 0 && !t.lead.GetChosen()
	switch {
	case t.lossless():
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
func (t *tally) lacksHolders() string {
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

func (t *tally) tooFew(needed int) string {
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

// lossless: the newest bid is proven to have each acknowledged commit.
func (t *tally) lossless() bool {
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
func (t *tally) unheardHolders() []string {
	return slices.DeleteFunc(slices.Clone(t.lead.GetHolders()), func(node string) bool {
		seen, has := follower(t.lead.GetFollowers(), node), t.bids[node].GetPosition()
		return t.heard(node) && has >= seen.GetApplied() && has+crashSlack >= seen.GetPosition()
	})
}

// gap is how far a bid is behind the last leader's last report. Of an older generation nothing is known to be there.
func (t *tally) gap(b *v1.Bid) uint64 {
	switch {
	case b.GetGeneration() > t.lead.GetGeneration():
		return 0
	case b.GetGeneration() < t.lead.GetGeneration() && b.GetPosition() >= t.lead.GetPosition():
		return t.lead.GetPosition()
	}
	return t.lead.GetPosition() - min(b.GetPosition(), t.lead.GetPosition())
}

// countsBytes: the agent's positions are bytes of a log. Those of scripts may count anything.
func (t *tally) countsBytes() bool { return t.lead.GetReplication() != 0 }

func (t *tally) limited() bool { return t.election.HasLossLimit || t.countsBytes() }

func (t *tally) limit() uint64 {
	if t.election.HasLossLimit {
		return t.election.LossLimit
	}
	return state.LossLimit
}

func (t *tally) amount(n uint64) string {
	if t.countsBytes() {
		return human.Size(int64(n))
	}
	return fmt.Sprintf("%d positions", n)
}

// loss says what a new leader with this bid may lack; empty: nothing, or nothing is known of an earlier leader.
func (t *tally) loss(b *v1.Bid) string {
	last, gap := t.lead.GetNode(), t.gap(b)
	switch {
	case last == "" || !tellsData(b) && !t.countsBytes():
		return ""
	case !tellsData(b):
		return fmt.Sprintf("commits of %s, since it has not told its position", last)
	case t.lossless() && compareData(b, t.newest) >= 0:
		return ""
	case t.lossless() && gap == 0:
		return fmt.Sprintf("data that %s has", t.newestNode)
	case gap == 0:
		return fmt.Sprintf("the last moment's commits of %s", last)
	case t.lead.GetEnded():
		return fmt.Sprintf("the last %s that %s wrote", t.amount(gap), last)
	}
	return fmt.Sprintf("%s that %s wrote, and its last moment's commits", t.amount(gap), last)
}
