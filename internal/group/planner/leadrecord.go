package planner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What the cluster remembers of a leader ([statepb.Lead]), and who acknowledges its commits.
//
// The acknowledgers are an order to the leader. The holders are a fact for ballots: each acknowledged commit is on one
// of them (P11). So the holders take in new acknowledgers before the leader hears of them, and are emptied before it
// may commit alone. They lose a node, or cease to be empty, only when the leader has confirmed the newest order.

// reconnectMs is how long an acknowledger may be missing at the leader: followers need a moment to find a new one.
const reconnectMs = 3000

// noteLead keeps the record of the leader on its node h.
func (w *work) noteLead(h *spot) {
	switch lead := w.book.GetLead(); {
	case w.tally != nil && h.order != nil:
		w.beginLead(h)
	case !w.leads(h):
	case lead.GetNode() != h.node || lead.GetEnded(): // it was found leading
		w.book.Lead = &statepb.Lead{Node: h.node, IssuedGeneration: lead.GetIssuedGeneration(), Step: lead.GetStep()}
		w.followLeader(h)
	default:
		w.followLeader(h)
	}
}

// beginLead makes the record of the winner of a ballot. It goes into the log with the order to promote.
func (w *work) beginLead(h *spot) {
	t, last := w.tally, w.book.GetLead()
	won := t.bids[h.node]
	lead := &statepb.Lead{Node: h.node, Generation: won.GetGeneration(), Position: won.GetPosition(),
		Step: last.GetStep() + 1, Loss: t.loss(won), Identity: won.GetIdentity()}
	lead.Replication, lead.Chosen = w.replication(won)
	highest := max(last.GetIssuedGeneration(), w.book.GetGeneration())
	for _, b := range t.bids { // in any order: it is a maximum
		highest = max(highest, b.GetGeneration())
	}
	if highest != 0 {
		lead.IssuedGeneration = highest + 1
	}
	w.book.Lead = lead
	if state.Synchronous(lead.Replication) {
		lead.Acknowledgers = w.firstAcknowledgers(won)
		lead.Holders = w.firstHolders(won, last)
	}
	if lead.Loss != "" {
		w.event(v1.Severity_SEVERITY_WARNING, "leader.loss", h.node,
			fmt.Sprintf("%s on %s is promoted, and may lack %s", w.election.Promotes, h.node, lead.Loss))
	}
	if hazard := won.GetHazard(); hazard != "" {
		w.event(v1.Severity_SEVERITY_WARNING, "leader.loss", h.node,
			fmt.Sprintf("%s on %s is promoted before it is ready: %s", w.election.Promotes, h.node, hazard))
	}
}

// replication is the mode of a leader with this bid, and whether the configuration has chosen it.
func (w *work) replication(b *v1.Bid) (mode v1.Replication, chosen bool) {
	if w.election.Replication != 0 {
		return w.election.Replication, true
	}
	return b.GetReplication(), false
}

// firstAcknowledgers are the copies that can follow the winner of a ballot at once.
func (w *work) firstAcknowledgers(won *v1.Bid) (nodes []string) {
	for _, node := range w.followers() {
		b := w.tally.bids[node]
		near := b.GetGeneration() == won.GetGeneration() && won.GetPosition()-b.GetPosition() <= state.LossLimit
		if near && b.GetRefusal() == "" && w.copyStays(node) {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 && w.book.Lead.Replication == v1.Replication_REPLICATION_STRICT {
		return w.followers()
	}
	return nodes
}

// firstHolders are the acknowledgers, with the nodes that have the older commits if no acknowledger does.
func (w *work) firstHolders(won *v1.Bid, last *statepb.Lead) []string {
	lead := w.book.Lead
	hasAll := func(node string) bool { return w.tally.heard(node) && compareData(w.tally.bids[node], won) == 0 }
	switch {
	case len(lead.Acknowledgers) == 0:
		return nil
	case slices.ContainsFunc(lead.Acknowledgers, hasAll):
		return union(lead.Acknowledgers, nil)
	case last.GetNode() != "" && last.GetNode() != lead.Node:
		return union(lead.Acknowledgers, []string{last.GetNode()})
	case len(last.GetHolders()) > 0:
		return union(lead.Acknowledgers, last.GetHolders())
	}
	return nil
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// followers are the nodes with a copy, beside that of the leader.
func (w *work) followers() []string {
	return slices.DeleteFunc(w.voters(), func(node string) bool { return node == w.book.GetLead().GetNode() })
}

// followLeader takes in the last report of the leader.
func (w *work) followLeader(h *spot) {
	lead, b := w.book.Lead, w.leaderStatus(h).GetBid()
	w.notePosition(h)
	wasProtected := len(lead.Holders) > 0
	if b.GetReplication() != 0 {
		w.noteFollowers(b)
		mode, chosen := w.replication(b)
		if mode != lead.Replication || chosen != lead.Chosen {
			lead.Replication, lead.Chosen = mode, chosen
			w.orderAcknowledgers(w.wantedAcknowledgers())
		}
	}
	if wanted := w.wantedAcknowledgers(); !slices.Equal(wanted, lead.Acknowledgers) {
		w.orderAcknowledgers(wanted)
	}
	switch {
	case b.GetUnprotected() != "":
		lead.Holders = nil
		if lead.Confirmed {
			w.orderAcknowledgers(lead.Acknowledgers)
		}
	case b.GetConfirmedStep() == lead.Step && lead.Step != 0:
		lead.Confirmed, lead.Holders = true, union(lead.Acknowledgers, nil)
	}
	w.tellProtection(h.node, wasProtected)
}

func (w *work) notePosition(h *spot) {
	lead, b := w.book.GetLead(), w.leaderStatus(h).GetBid()
	if lead.GetNode() == h.node && w.leads(h) && b.GetRefusal() == "" && tellsData(b) {
		lead.Generation, lead.Position = b.GetGeneration(), b.GetPosition()
		lead.IssuedGeneration = max(lead.IssuedGeneration, lead.Generation)
		lead.Identity = cmp.Or(b.GetIdentity(), lead.Identity)
	}
}

// noteFollowers keeps the last known position of a follower that is no longer connected.
func (w *work) noteFollowers(b *v1.Bid) {
	lead := w.book.Lead
	var all []*v1.Follower
	for _, node := range w.followers() {
		if f := follower(b.GetFollowers(), node); f != nil {
			all = append(all, proto.CloneOf(f))
		} else {
			last := follower(lead.Followers, node)
			all = append(all, &v1.Follower{Node: node, Position: last.GetPosition(), Applied: last.GetApplied()})
		}
	}
	lead.Followers = all
}

func follower(all []*v1.Follower, node string) *v1.Follower {
	for _, f := range all {
		if f.GetNode() == node {
			return f
		}
	}
	return nil
}

func receives(f *v1.Follower) bool {
	return f.GetState() == v1.Follower_STATE_CURRENT || f.GetState() == v1.Follower_STATE_BEHIND
}

// wantedAcknowledgers are the followers that keep up. One that is behind stays, but is not added: commits would wait
// for it.
func (w *work) wantedAcknowledgers() (nodes []string) {
	lead := w.book.Lead
	if !state.Synchronous(lead.Replication) {
		return nil
	}
	var missing []string
	for _, node := range w.followers() {
		seen := follower(lead.Followers, node).GetState()
		switch {
		case !w.copyStays(node), seen == v1.Follower_STATE_STALLED:
		case seen == v1.Follower_STATE_CURRENT:
			nodes = append(nodes, node)
		case slices.Contains(lead.Acknowledgers, node) && seen == v1.Follower_STATE_BEHIND:
			nodes = append(nodes, node)
		case slices.Contains(lead.Acknowledgers, node):
			missing = append(missing, node)
		}
	}
	if len(missing) == 0 {
		lead.MissingMs = 0
	} else if lead.MissingMs == 0 {
		lead.MissingMs = max(w.nowMs, 1)
	}
	if len(missing) > 0 && !w.due(lead.MissingMs+reconnectMs) {
		nodes = append(nodes, missing...)
	}
	switch {
	case len(nodes) > 0 || lead.Replication != v1.Replication_REPLICATION_STRICT:
		return union(nodes, nil)
	case len(lead.Acknowledgers) > 0:
		return lead.Acknowledgers
	}
	return union(w.followers(), nil)
}

// orderAcknowledgers begins a new step.
func (w *work) orderAcknowledgers(nodes []string) {
	lead := w.book.Lead
	lead.Step++
	lead.Acknowledgers, lead.Confirmed = nodes, false
	if len(nodes) == 0 {
		lead.Holders = nil
	} else if len(lead.Holders) > 0 {
		lead.Holders = union(lead.Holders, nodes)
	}
}

func (w *work) tellProtection(node string, was bool) {
	lead, resource := w.book.Lead, w.election.Promotes
	switch is := len(lead.Holders) > 0; {
	case is && !was:
		w.event(v1.Severity_SEVERITY_INFORMATION, "leader.synchronous", node,
			fmt.Sprintf("%s on %s replicates synchronously to %s", resource, node, list(lead.Holders)))
	case was && !is && state.Synchronous(lead.Replication):
		w.event(v1.Severity_SEVERITY_WARNING, "leader.alone", node,
			fmt.Sprintf("%s on %s has no synchronous follower, so no other copy takes over by itself", resource, node))
	}
}

// noteDemotion remembers since when the last leader is a follower again, and where its data ends.
func (w *work) noteDemotion() {
	b := w.book
	if sp := w.spot(b.LastOnline); sp != nil && b.DemotedMs == 0 && w.notClear(sp) == "" {
		b.DemotedMs = max(w.nowMs, 1)
	}
	sp := w.spot(b.GetLead().GetNode())
	if sp == nil || w.notClear(sp) != "" {
		return
	}
	lead, bid := b.Lead, w.lastBid(sp.node)
	standsStill := bid.GetIdle() || bid.GetBallot() != 0 && bid.GetBallot() == b.Ballot
	known := &v1.Bid{Generation: lead.Generation, Position: lead.Position}
	if standsStill && bid.GetPosition() != 0 && !foreign(bid, lead) && compareData(bid, known) >= 0 {
		lead.Generation, lead.Position, lead.Ended = bid.GetGeneration(), bid.GetPosition(), true
	}
}

// leftBehind says that a follower could not take the lead over from the running leader; empty: nothing speaks against
// it. A follower that has only lost its connection for a moment is no such one.
func (w *work) leftBehind(node string) string {
	lead, h := w.book.GetLead(), w.home()
	if h == nil || lead.GetNode() != h.node || !w.leads(h) {
		return ""
	}
	seen, own := follower(lead.GetFollowers(), node), w.lastBid(node)
	if seen.GetState() == v1.Follower_STATE_STALLED {
		return fmt.Sprintf("%s on %s has stopped confirming what %s sends", w.election.Promotes, node, h.node)
	}
	if hazard := own.GetHazard(); hazard != "" {
		return fmt.Sprintf("%s on %s is not ready to lead: %s", w.election.Promotes, node, hazard)
	}
	lag := lead.GetPosition() - min(lead.GetPosition(), max(own.GetPosition(), seen.GetPosition()))
	if !receives(seen) && own.GetIdle() && lag > state.LossLimit {
		return fmt.Sprintf("%s on %s receives nothing from %s, and is %s behind", w.election.Promotes, node, h.node,
			human.Size(int64(lag)))
	}
	return ""
}
