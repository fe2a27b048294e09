package ballot

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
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

// A Group is a leader group as the planner sees it in one pass.
type Group interface {
	// Voters returns a new list of the nodes that have a copy.
	Voters() []string
	// Stays reports whether the copy on a node is ordered online, and is not on its way offline.
	Stays(node string) bool
	// LastBid is what a member has said last of its copy, or nil.
	LastBid(node string) *v1.Bid
	// Due reports whether the cluster's clock has reached a reading. If not, there is another pass then.
	Due(ms int64) bool
	Event(severity v1.Severity, code, node, message string)
}

// A Record keeps Book.Lead, and changes nothing else.
type Record struct {
	Group    Group
	Election *state.Election
	Book     *statepb.Instance
	NowMs    int64
}

// Begin makes the record of the winner of a ballot. It goes into the log with the order to promote.
func (r Record) Begin(leader string, t *Tally) {
	last := r.Book.GetLead()
	won := t.bids[leader]
	lead := &statepb.Lead{Node: leader, Generation: won.GetGeneration(), Position: won.GetPosition(),
		Step: last.GetStep() + 1, Loss: t.Loss(won), Identity: won.GetIdentity()}
	lead.Replication, lead.Chosen = r.replication(won)
	highest := max(last.GetIssuedGeneration(), r.Book.GetGeneration())
	for _, b := range t.bids { // in any order: it is a maximum
		highest = max(highest, b.GetGeneration())
	}
	if highest != 0 {
		lead.IssuedGeneration = highest + 1
	}
	r.Book.Lead = lead
	if state.Synchronous(lead.Replication) {
		lead.Acknowledgers = r.firstAcknowledgers(t, won)
		lead.Holders = r.firstHolders(t, won, last)
	}
	if lead.Loss != "" {
		r.Group.Event(v1.Severity_SEVERITY_WARNING, "leader.loss", leader,
			fmt.Sprintf("%s on %s is promoted, and may lack %s", r.Election.Promotes, leader, lead.Loss))
	}
	if hazard := won.GetHazard(); hazard != "" {
		r.Group.Event(v1.Severity_SEVERITY_WARNING, "leader.loss", leader,
			fmt.Sprintf("%s on %s is promoted before it is ready: %s", r.Election.Promotes, leader, hazard))
	}
}

// replication is the mode of a leader with this bid, and whether the configuration has chosen it.
func (r Record) replication(b *v1.Bid) (mode v1.Replication, chosen bool) {
	if r.Election.Replication != 0 {
		return r.Election.Replication, true
	}
	return b.GetReplication(), false
}

// firstAcknowledgers are the copies that can follow the winner of a ballot at once.
func (r Record) firstAcknowledgers(t *Tally, won *v1.Bid) (nodes []string) {
	for _, node := range r.Followers() {
		b := t.bids[node]
		near := b.GetGeneration() == won.GetGeneration() && won.GetPosition()-b.GetPosition() <= state.LossLimit
		if near && b.GetRefusal() == "" && r.Group.Stays(node) {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 && r.Book.Lead.Replication == v1.Replication_REPLICATION_STRICT {
		return r.Followers()
	}
	return nodes
}

// firstHolders are the acknowledgers, with the nodes that have the older commits if no acknowledger does.
func (r Record) firstHolders(t *Tally, won *v1.Bid, last *statepb.Lead) []string {
	lead := r.Book.Lead
	hasAll := func(node string) bool { return t.heard(node) && CompareData(t.bids[node], won) == 0 }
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

// Followers are the nodes with a copy, beside that of the leader.
func (r Record) Followers() []string {
	return slices.DeleteFunc(r.Group.Voters(), func(node string) bool { return node == r.Book.GetLead().GetNode() })
}

// Follow takes in the last report of the leader.
func (r Record) Follow(leader string, b *v1.Bid) {
	if last := r.Book.GetLead(); last.GetNode() != leader || last.GetEnded() { // it was found leading
		r.Book.Lead = &statepb.Lead{Node: leader, IssuedGeneration: last.GetIssuedGeneration(), Step: last.GetStep()}
	}
	lead := r.Book.Lead
	r.NotePosition(leader, b)
	wasProtected := len(lead.Holders) > 0
	if b.GetReplication() != 0 {
		r.noteFollowers(b)
		mode, chosen := r.replication(b)
		if mode != lead.Replication || chosen != lead.Chosen {
			lead.Replication, lead.Chosen = mode, chosen
			r.orderAcknowledgers(r.wantedAcknowledgers())
		}
	}
	if wanted := r.wantedAcknowledgers(); !slices.Equal(wanted, lead.Acknowledgers) {
		r.orderAcknowledgers(wanted)
	}
	switch {
	case b.GetUnprotected() != "":
		lead.Holders = nil
		if lead.Confirmed {
			r.orderAcknowledgers(lead.Acknowledgers)
		}
	case b.GetConfirmedStep() == lead.Step && lead.Step != 0:
		lead.Confirmed, lead.Holders = true, union(lead.Acknowledgers, nil)
	}
	r.tellProtection(leader, wasProtected)
}

// NotePosition takes in how far the data of a node reaches that leads.
func (r Record) NotePosition(leader string, b *v1.Bid) {
	lead := r.Book.GetLead()
	if lead.GetNode() == leader && b.GetRefusal() == "" && tellsData(b) {
		lead.Generation, lead.Position = b.GetGeneration(), b.GetPosition()
		lead.IssuedGeneration = max(lead.IssuedGeneration, lead.Generation)
		lead.Identity = cmp.Or(b.GetIdentity(), lead.Identity)
	}
}

// noteFollowers keeps the last known position of a follower that is no longer connected.
func (r Record) noteFollowers(b *v1.Bid) {
	lead := r.Book.Lead
	var all []*v1.Follower
	for _, node := range r.Followers() {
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
func (r Record) wantedAcknowledgers() (nodes []string) {
	lead := r.Book.Lead
	if !state.Synchronous(lead.Replication) {
		return nil
	}
	var missing []string
	for _, node := range r.Followers() {
		seen := follower(lead.Followers, node).GetState()
		switch {
		case !r.Group.Stays(node), seen == v1.Follower_STATE_STALLED:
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
		lead.MissingMs = max(r.NowMs, 1)
	}
	if len(missing) > 0 && !r.Group.Due(lead.MissingMs+reconnectMs) {
		nodes = append(nodes, missing...)
	}
	switch {
	case len(nodes) > 0 || lead.Replication != v1.Replication_REPLICATION_STRICT:
		return union(nodes, nil)
	case len(lead.Acknowledgers) > 0:
		return lead.Acknowledgers
	}
	return union(r.Followers(), nil)
}

// orderAcknowledgers begins a new step.
func (r Record) orderAcknowledgers(nodes []string) {
	lead := r.Book.Lead
	lead.Step++
	lead.Acknowledgers, lead.Confirmed = nodes, false
	if len(nodes) == 0 {
		lead.Holders = nil
	} else if len(lead.Holders) > 0 {
		lead.Holders = union(lead.Holders, nodes)
	}
}

func (r Record) tellProtection(node string, was bool) {
	lead, resource := r.Book.Lead, r.Election.Promotes
	switch is := len(lead.Holders) > 0; {
	case is && !was:
		r.Group.Event(v1.Severity_SEVERITY_INFORMATION, "leader.synchronous", node,
			fmt.Sprintf("%s on %s replicates synchronously to %s", resource, node, list(lead.Holders)))
	case was && !is && state.Synchronous(lead.Replication):
		r.Group.Event(v1.Severity_SEVERITY_WARNING, "leader.alone", node,
			fmt.Sprintf("%s on %s has no synchronous follower, so no other copy takes over by itself", resource, node))
	}
}

// NoteEnd remembers where the data of the last leader ends, once its node is clear of the group.
func (r Record) NoteEnd() {
	lead := r.Book.Lead
	bid := r.Group.LastBid(lead.Node)
	standsStill := bid.GetIdle() || bid.GetBallot() != 0 && bid.GetBallot() == r.Book.Ballot
	known := &v1.Bid{Generation: lead.Generation, Position: lead.Position}
	if standsStill && bid.GetPosition() != 0 && !foreign(bid, lead) && CompareData(bid, known) >= 0 {
		lead.Generation, lead.Position, lead.Ended = bid.GetGeneration(), bid.GetPosition(), true
	}
}

// Usurps reports whether a copy that leads without an order does so by anything but the cluster's last promotion. Only
// agents that tell positions leave a record by which to judge that.
func (r Record) Usurps(node string, b *v1.Bid) bool {
	last := r.Book.GetLead()
	if last.GetNode() == "" || last.GetGeneration() == 0 {
		return false
	}
	otherData := tellsData(b) && (b.GetGeneration() != last.GetGeneration() || (&Tally{lead: last}).gap(b) > crashSlack)
	return node != last.GetNode() || last.GetEnded() || foreign(b, last) || otherData
}
