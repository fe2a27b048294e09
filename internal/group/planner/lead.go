package planner

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Leader groups. The copies of a promotable resource run in a parallel group. A failover group on top of that has a
// resource of type Leader, which promotes the copy on its node. So P1 and P2 rule out two leaders, and only the choice
// of the node is new (P10):
//
//	led          the group is ordered to a node; the notebook follows its data and its followers (leadrecord.go)
//	polling      all nodes are clear of the group, so no new data is written; every copy bids
//	counted      all copies that run have bid, or need not be waited for; tally.go says whether the bids suffice
//	catching up  the node that should lead fetches what it lacks from the newest copy, and bids again
//
// A ballot closes with the first pass that does not poll, so no bid outlives a leader.

const (
	// lateBidMs is how long a ballot that has heard enough waits for the other copies.
	lateBidMs = 1000
	// stalledCatchUpMs is how long a ballot waits for copies that catch up and get no further.
	stalledCatchUpMs = 10_000
)

// acceptsLoss: the operation promotes a copy whatever it lacks.
func acceptsLoss(op *v1.Operation) bool { return op.GetKind() == opOnline && op.GetForce() }

func (w *work) leaderStatus(sp *spot) *v1.ResourceStatus {
	return sp.on.GetResources()[w.election.Leader]
}

func (w *work) leads(sp *spot) bool {
	return w.leaderStatus(sp).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// copies returns the group of the promotable resource; nil: there is none.
func (w *work) copies() *group {
	for _, d := range w.children {
		if d.child.has(w.election.Promotes) {
			return d.child
		}
	}
	return nil
}

func (gr *group) has(name string) bool {
	return slices.ContainsFunc(gr.res, func(r resource) bool { return r.name == name })
}

// copyStatus is what a node has reported of the promotable resource.
func (w *work) copyStatus(node string) *v1.ResourceStatus {
	if copies := w.copies(); copies != nil {
		return copies.st.GetNodes()[node].GetResources()[w.election.Promotes]
	}
	return nil
}

// copyInstance returns the instance that runs the copy on a node; nil: there is none.
func (w *work) copyInstance(node string) *work {
	if copies := w.copies(); copies != nil {
		return copies.at(node)
	}
	return nil
}

// copyStays: the copy on a node is ordered online, and is not on its way offline.
func (w *work) copyStays(node string) bool {
	c := w.copyInstance(node)
	return c != nil && c.stays(c.home())
}

// hasCopy: the promotable resource runs on a node, or is on its way.
func (w *work) hasCopy(node string) bool {
	c := w.copyInstance(node)
	if c == nil {
		return false
	}
	if h := c.home(); h != nil {
		return c.stays(h) || w.copyRuns(node)
	}
	return c.book.GetIntentOnline() && !c.book.GetNoTarget()
}

// voters are the nodes that have a copy.
func (w *work) voters() []string {
	return slices.Concat(w.g.GetSystemList(), state.Outsiders(w.s, w.g))
}

// lastBid is what a member has said last of its copy, in a ballot or not; nil: nothing.
func (w *work) lastBid(node string) *v1.Bid {
	if !w.members[node] {
		return nil
	}
	if sp := w.spot(node); sp != nil && sp.listed {
		return w.leaderStatus(sp).GetBid()
	}
	return w.copyStatus(node).GetBid()
}

// leaderless says why what runs of a leader group on a node is no reason to start the rest there; empty: it is.
func (w *work) leaderless(sp *spot) string {
	switch {
	case w.election == nil:
		return ""
	case !w.leads(sp):
		return fmt.Sprintf("%s does not lead on %s, and only a ballot may promote it", w.election.Promotes, sp.node)
	case w.usurps(sp):
		return fmt.Sprintf("%s was made a leader on %s without the cluster, and may lack commits",
			w.election.Promotes, sp.node)
	}
	return ""
}

// usurps: the copy on a node leads without an order, and not by the cluster's last promotion. Only agents that tell
// positions leave a record by which to judge that.
func (w *work) usurps(sp *spot) bool {
	last, b := w.book.GetLead(), w.leaderStatus(sp).GetBid()
	if sp == w.home() || !w.leads(sp) || last.GetNode() == "" || last.GetGeneration() == 0 {
		return false
	}
	otherData := tellsData(b) && (b.GetGeneration() != last.GetGeneration() || (&tally{lead: last}).gap(b) > crashSlack)
	return sp.node != last.GetNode() || last.GetEnded() || foreign(b, last) || otherData
}

// poll keeps a ballot open, and says what it waits for; empty: a node of r can be chosen by w.tally, or none will be.
// The caller has seen that all nodes are clear.
func (w *work) poll(r ranking, manual bool) string {
	if w.election == nil {
		return ""
	}
	b := w.book
	w.polling = true
	if b.Ballot == 0 {
		b.Ballot, b.BallotMs = w.s.GetPlanRevision()+1, w.nowMs // a number that no earlier ballot had
	}
	var silent []string
	bids := map[string]*v1.Bid{}
	for _, node := range w.voters() {
		if bid := w.lastBid(node); bid.GetBallot() == b.Ballot {
			bids[node] = bid
		} else if w.isEmpty(node) {
			bids[node] = w.lastBid(node)
		} else if w.members[node] && w.hasCopy(node) {
			silent = append(silent, node)
		}
	}
	w.tally = w.count(bids)
	if w.waitsForBids(silent, r, manual) {
		w.tally = nil
		return fmt.Sprintf("it waits to hear how new the data of %s is on %s", w.election.Promotes, list(silent))
	}
	return w.catchUp(r, manual)
}

// isEmpty: the node has no database, so there is nothing to wait for. The copy of a resource that requires others may
// only seem empty, as long as its file system is not mounted.
func (w *work) isEmpty(node string) bool {
	_, r := state.CopiesOf(w.s, w.g)
	return w.lastBid(node).GetEmpty() && len(r.GetRequires()) == 0 && !w.copyRuns(node)
}

func (w *work) copyRuns(node string) bool {
	return w.copyStatus(node).GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

// waitsForBids says whether the ballot waits for copies that have not bid.
func (w *work) waitsForBids(silent []string, r ranking, manual bool) bool {
	lead := w.book.GetLead()
	leaderSilent := slices.Contains(silent, lead.GetNode())
	switch {
	case len(silent) == 0:
		return false
	case leaderSilent && len(lead.GetHolders()) == 0 && w.recovers(lead.GetNode()) && !acceptsLoss(w.op):
		return true // it may have commits that nobody else has, and its onlineTimeout bounds the wait
	case w.due(w.book.BallotMs + w.election.Timeout.Milliseconds()):
		return false
	case leaderSilent || !w.tally.lossless() || w.successor(r, manual) == nil:
		return true
	}
	return !w.due(w.book.BallotMs + lateBidMs)
}

// recovers: the copy on a node is being started, which after a crash takes as long as its log is.
func (w *work) recovers(node string) bool {
	activity := w.copyStatus(node).GetActivity()
	return activity == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE ||
		activity == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING
}

// successor is the node of r that leads next, at once or when it has caught up; nil: none.
func (w *work) successor(r ranking, manual bool) *spot {
	if to := w.choose(r, manual).to; to != nil {
		return to
	}
	w.tally.afterCatchUp = true
	defer func() { w.tally.afterCatchUp = false }()
	return w.choose(r, manual).to
}

// catchUp has the copies fetch the newest data if no node of r can lead without. It says what it waits for; empty:
// nothing. The copies keep trying after it has given up, so a late success still counts.
func (w *work) catchUp(r ranking, manual bool) string {
	if w.s.GetProtocol() < state.LeadProtocol || w.choose(r, manual).to != nil {
		return ""
	}
	t, to := w.tally, w.successor(r, manual)
	if to == nil {
		return ""
	}
	order := &statepb.CatchUp{Node: t.newestNode, Generation: t.newest.GetGeneration(),
		Position: t.newest.GetPosition(), ProgressMs: w.nowMs}
	for _, bid := range t.bids { // in any order: it is a sum
		order.Progress += bid.GetPosition()
	}
	if before := w.book.GetCatchUp(); before != nil && before.GetProgress() == order.Progress {
		order.ProgressMs = before.GetProgressMs()
	}
	w.book.CatchUp = order
	if w.due(order.ProgressMs + stalledCatchUpMs) {
		return ""
	}
	return fmt.Sprintf("%s on %s fetches the data that it lacks from %s", w.election.Promotes, to.node, t.newestNode)
}

// pollFor is poll for an operation. It also clears the way, which an operation on another group need not.
func (w *work) pollFor(targets ranking) string {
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
	return w.poll(targets, true)
}

// byBids ranks the newest data first, then the highest score. The group's policy decides the rest.
func (w *work) byBids(r ranking) ranking {
	if w.tally == nil {
		return r
	}
	of := func(n ranked) *v1.Bid { return w.tally.bids[n.node] }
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
	if w.election == nil || sp == w.home() || w.leads(sp) && !w.usurps(sp) {
		return ""
	}
	resource, b := w.election.Promotes, w.lastBid(sp.node)
	if w.tally != nil {
		b = w.tally.bids[sp.node]
	}
	switch {
	case w.tally != nil && b == nil:
		return fmt.Sprintf("%s has not told how new the data of %s is", sp.node, resource)
	case w.tally == nil && w.op != nil: // an operation under way waits for the ballot
		return ""
	case w.acceptsLoss, acceptsLoss(w.op):
		return ""
	case b.GetRefusal() != "":
		return fmt.Sprintf("%s cannot lead on %s: %s", resource, sp.node, b.GetRefusal())
	case w.tally == nil:
		return w.leftBehind(sp.node)
	}
	if why := w.tally.objection(b); why != "" {
		return fmt.Sprintf("%s on %s %s: to lead there all the same, holdfast group online %s --node %s --accept-loss",
			resource, sp.node, why, w.g.GetName(), sp.node)
	}
	return ""
}

// needsCopy says why the copy on a node must not stop yet; empty: it may. A leader that has been demoted tells how far
// its data reaches, and stays until its successor has all of it.
func (w *work) needsCopy(copies *group, node string) string {
	if w.election == nil || w.copies() != copies || w.home() != nil || w.book.GetLastOnline() != node ||
		!w.copyRuns(node) {
		return ""
	}
	b := w.lastBid(node)
	untold := w.book.GetLead().GetReplication() != 0 && !b.GetIdle() && b.GetRefusal() == ""
	handsOver := w.awaitsPlace() && !w.book.GetNoTarget() && w.awaitsChildren(w.inOrder(w.systemList(), "")) == ""
	if !untold && !handsOver {
		return ""
	}
	since := max(w.book.GetDemotedMs(), w.book.GetBallotMs(), w.book.GetCatchUp().GetProgressMs())
	if since != 0 && w.due(since+w.election.Timeout.Milliseconds()+stalledCatchUpMs) {
		return ""
	}
	return fmt.Sprintf("%s on %s hands its data over first", w.election.Promotes, node)
}

// restartsLeader is how often the group is tried again on a node whose copy has lost its lead: as often as that copy is
// restarted in place. Its data is the newest there is.
func (w *work) restartsLeader(h *spot) uint32 {
	if w.election == nil || !w.book.GetOnline() || !slices.Contains(h.faulted, w.position(w.election.Leader)) {
		return 0
	}
	_, r := state.CopiesOf(w.s, w.g)
	if own := r.GetLimits(); own != nil && own.RestartLimit != nil {
		return own.GetRestartLimit()
	}
	return w.s.GetTypes()[r.GetType()].GetLimits().GetRestartLimit()
}

// lostOnlyTheLead: the fault on a node is that of the Leader alone, and another node leads by now. Such a fault comes
// from the copy, which has faults of its own. An administrator's autoClearLimit goes first.
func (w *work) lostOnlyTheLead(sp *spot) bool {
	return w.election != nil && w.book.GetLead().GetReplication() != 0 && w.book.GetOnline() &&
		w.g.AutoClearLimit == nil && slices.Equal(sp.faulted, []int{w.position(w.election.Leader)})
}

// noteBallot closes a ballot that has served, and remembers what is known of the leader.
func (w *work) noteBallot() {
	b, h := w.book, w.home()
	if !w.polling || h != nil {
		b.Ballot, b.BallotMs, b.CatchUp = 0, 0, nil
	}
	if w.election == nil {
		b.Lead = nil // it would go out of date
		return
	}
	if h == nil {
		w.noteDemotion()
		return
	}
	b.DemotedMs = 0
	if !h.member {
		w.notePosition(h) // its last report may have come just before it was lost
		return
	}
	if !w.leads(h) {
		b.Promoting = true
	} else if generation := w.leaderStatus(h).GetBid().GetGeneration(); generation != 0 {
		b.Generation, b.Promoting = generation, false
	}
	if w.s.GetProtocol() >= state.LeadProtocol {
		w.noteLead(h)
	}
}
