package planner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Leader groups. The copies of a promotable resource run in a parallel group. A failover group on top of that has a
// resource of type Leader, which promotes the copy on its node. So P1 and P2 rule out two leaders, and only the choice
// of the node is new (P10):
//
//	led      the group is ordered to a node; the notebook follows the generation of its data
//	polling  all nodes are clear of the group, so no copy's data grows any more; each copy bids
//	counted  all copies that run have bid, or their time is over; the newest data wins
//
// A ballot closes with the first pass that does not poll, so no bid outlives a leader.

// acceptsLoss: the operation promotes a copy whatever it lacks.
func acceptsLoss(op *v1.Operation) bool { return op.GetKind() == opOnline && op.GetForce() }

func (w *work) leaderStatus(sp *spot) *v1.ResourceStatus {
	return sp.on.GetResources()[w.election.Leader]
}

func (w *work) leads(sp *spot) bool {
	return w.leaderStatus(sp).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// bid of a member in the open ballot; nil: it has made none.
func (w *work) bid(sp *spot) *v1.Bid {
	if b := w.leaderStatus(sp).GetBid(); sp.member && b.GetBallot() != 0 && b.GetBallot() == w.book.GetBallot() {
		return b
	}
	return nil
}

// compareData is positive if a has newer data than b.
func compareData(a, b *v1.Bid) int {
	return cmp.Or(cmp.Compare(a.GetGeneration(), b.GetGeneration()), cmp.Compare(a.GetPosition(), b.GetPosition()))
}

// leaderless says why what runs of a leader group on a node is no reason to start the rest there; empty: it is.
func (w *work) leaderless(sp *spot) string {
	if w.election == nil || w.leads(sp) {
		return ""
	}
	return fmt.Sprintf("%s does not lead on %s, and only a ballot may promote it", w.election.Promotes, sp.node)
}

// poll keeps a ballot open, and says what it waits for; empty: the bids can be counted. The caller has seen that all
// nodes are clear.
func (w *work) poll() string {
	if w.election == nil {
		return ""
	}
	b := w.book
	if w.polling = true; b.Ballot == 0 {
		b.Ballot, b.BallotMs = w.s.GetPlanRevision()+1, w.nowMs // a number that no earlier ballot had
	}
	var silent []string
	for _, sp := range w.spots {
		if sp.member && sp.listed && w.bid(sp) == nil && w.hasCopy(sp) {
			silent = append(silent, sp.node)
		}
	}
	if len(silent) > 0 && !w.due(b.BallotMs+w.election.Timeout.Milliseconds()) {
		return fmt.Sprintf("it waits to hear how new the data of %s is on %s", w.election.Promotes, list(silent))
	}
	w.counted = true
	return ""
}

// pollFor is poll for an operation. It also clears the way, which an operation on another group need not.
func (w *work) pollFor() string {
	if w.election == nil {
		return ""
	}
	if f := w.bestFound(); f != nil {
		if why := w.leaderless(f); why != "" {
			w.takeOff(f, why)
			return w.notClear(f)
		}
		return ""
	}
	if w.blocked(nil) != "" {
		return "" // the operation waits for that itself
	}
	return w.poll()
}

// hasCopy: the promotable resource runs on a node, or is on its way.
func (w *work) hasCopy(sp *spot) bool {
	for _, d := range w.children {
		if c := d.child.at(sp.node); c != nil && d.child.has(w.election.Promotes) {
			return c.stays(c.home()) || c.home() == nil && c.book.GetIntentOnline() && !c.book.GetNoTarget()
		}
	}
	return false
}

func (gr *group) has(name string) bool {
	return slices.ContainsFunc(gr.res, func(r resource) bool { return r.name == name })
}

// byBids ranks the newest data first, then the highest score. The group's policy decides the rest.
func (w *work) byBids(r ranking) ranking {
	if !w.counted {
		return r
	}
	of := func(n ranked) *v1.Bid {
		if sp := w.spot(n.node); sp != nil {
			return w.bid(sp)
		}
		return nil
	}
	r.nodes, r.near = slices.Clone(r.nodes), ""
	slices.SortStableFunc(r.nodes, func(a, b ranked) int {
		return cmp.Or(compareData(of(b), of(a)), cmp.Compare(of(b).GetScore(), of(a).GetScore()))
	})
	for i, n := range r.nodes {
		if b := of(n); b != nil {
			r.nodes[i].best = "the node with the best bid of those that can lead"
			r.nodes[i].measure = fmt.Sprintf("generation %d, position %d, score %d",
				b.GetGeneration(), b.GetPosition(), b.GetScore())
		}
	}
	r.policy = "the newest data, then the highest score, then " + r.policy
	return r
}

// outbid says why the copy on a node may not be promoted; empty: it may. Before bids are counted it tells only what
// is known to speak against the node.
func (w *work) outbid(sp *spot) string {
	if w.election == nil || sp == w.home() || w.leads(sp) {
		return ""
	}
	e, b := w.election, w.leaderStatus(sp).GetBid()
	anyway := fmt.Sprintf(": to lead there all the same, holdfast group online %s --node %s --accept-loss",
		w.g.GetName(), sp.node)
	switch {
	case w.counted && w.bid(sp) == nil:
		return fmt.Sprintf("%s has not told how new the data of %s is", sp.node, e.Promotes)
	case b == nil, !w.counted && w.op != nil: // an operation under way waits for the ballot
		return ""
	case w.acceptsLoss, acceptsLoss(w.op):
		return ""
	case b.GetRefusal() != "":
		return fmt.Sprintf("%s cannot lead on %s: %s", e.Promotes, sp.node, b.GetRefusal())
	case !w.counted: // its generation may be that from before it began to follow
		return ""
	case b.GetGeneration() != 0 && b.GetGeneration() < w.book.GetGeneration():
		return fmt.Sprintf("%s on %s has not followed the last leader (generation %d, not %d)%s",
			e.Promotes, sp.node, b.GetGeneration(), w.book.GetGeneration(), anyway)
	case w.strayed(b):
		return fmt.Sprintf("%s on %s was promoted without the cluster (generation %d, not %d)%s",
			e.Promotes, sp.node, b.GetGeneration(), w.book.GetGeneration(), anyway)
	}
	compared := 0
	for _, other := range w.spots {
		switch theirs := w.bid(other); {
		case theirs == nil, w.strayed(theirs):
		case compareData(theirs, b) <= 0:
			compared++
		case !w.faultyAt(other): // a leader that has failed is as good as lost
			return fmt.Sprintf("%s on %s lacks data that %s has%s", e.Promotes, sp.node, other.node, anyway)
		}
	}
	if compared < e.MinCandidates {
		return fmt.Sprintf("%s on %s is known to be as new as %d of the %d copies that MinCandidates asks for%s",
			e.Promotes, sp.node, compared, e.MinCandidates, anyway)
	}
	return ""
}

// strayed: the copy has a generation that no promotion of the cluster can have given it.
func (w *work) strayed(b *v1.Bid) bool {
	return !w.book.GetPromoting() && w.book.GetGeneration() != 0 && b.GetGeneration() > w.book.GetGeneration()
}

// noteBallot closes a ballot that has served, and remembers the generation of the leader.
func (w *work) noteBallot() {
	h := w.home()
	if !w.polling || h != nil {
		w.book.Ballot, w.book.BallotMs = 0, 0
	}
	if w.election == nil || h == nil || !h.member {
		return
	}
	if !w.leads(h) {
		w.book.Promoting = true
	} else if generation := w.leaderStatus(h).GetBid().GetGeneration(); generation != 0 {
		w.book.Generation, w.book.Promoting = generation, false
	}
}

// bidAsBefore has all members answer open ballots with what they said last, for a simulation.
func bidAsBefore(s *statepb.State) (changed bool) {
	for name, gs := range s.GetGroupStatus() { // in any order: one has nothing to do with another
		book, e := state.Book(gs, ""), state.ElectionOf(s.GetGroups()[name])
		if e == nil || book.GetBallot() == 0 {
			continue
		}
		for _, on := range gs.GetNodes() {
			if st := on.GetResources()[e.Leader]; st != nil && st.GetBid().GetBallot() != book.GetBallot() {
				b := cmp.Or(proto.CloneOf(st.GetBid()), &v1.Bid{})
				b.Ballot = book.GetBallot()
				own(on, e.Leader).Bid, changed = b, true
			}
		}
	}
	if changed {
		s.PlanRevision++
	}
	return changed
}
