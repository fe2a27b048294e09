package ballot

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// ExpectedBid is what the copy on a node would bid if the leader were lost, or else demoted; nil: it would not bid.
func (r Record) ExpectedBid(node string, demoted bool) *v1.Bid {
	last := r.Group.LastBid(node)
	if last == nil {
		return nil
	}
	lead, b := r.Book.GetLead(), proto.CloneOf(last)
	seen := follower(lead.GetFollowers(), node)
	if node == lead.GetNode() {
		b.Hazard = "" // that was about its settings as the leader
	}
	switch {
	case lead == nil:
		b.Position = 0
	case node == lead.GetNode(), receives(seen) && demoted, seen == nil && !b.GetIdle() && tellsData(b):
		b.Generation, b.Position = lead.GetGeneration(), lead.GetPosition()
	case receives(seen):
		b.Generation, b.Position = lead.GetGeneration(), seen.GetPosition()
	case tellsData(b):
		if seen.GetPosition() > b.GetPosition() {
			b.Generation, b.Position = lead.GetGeneration(), seen.GetPosition()
		}
		b.CatchUpFailure = "it receives nothing from the leader"
	}
	return b
}

// SimulatedLeaderBid confirms the newest step. A leader that the simulation has promoted still has its bid of the
// ballot, and all copies with the same data follow it.
func (r Record) SimulatedLeaderBid(b *v1.Bid) *v1.Bid {
	lead := r.Book.GetLead()
	if b.GetBallot() != 0 && b.GetReplication() != 0 {
		b.Ballot, b.Idle, b.Followers = 0, false, nil
		for _, node := range r.Followers() {
			if CompareData(r.Group.LastBid(node), b) == 0 {
				b.Followers = append(b.Followers,
					&v1.Follower{Node: node, State: v1.Follower_STATE_CURRENT, Position: b.GetPosition()})
			}
		}
	}
	current := func(node string) bool {
		return r.Group.Stays(node) && follower(b.GetFollowers(), node).GetState() == v1.Follower_STATE_CURRENT
	}
	if slices.ContainsFunc(lead.GetAcknowledgers(), current) && lead.GetConfirmed() != (len(lead.GetHolders()) > 0) {
		b.ConfirmedStep = lead.GetStep()
	}
	return b
}

// CommitsWait reports whether no acknowledger answers the leader, whose last bid is own.
func (r Record) CommitsWait(own *v1.Bid) bool {
	lead := r.Book.GetLead()
	acknowledges := func(node string) bool {
		return r.Group.Stays(node) && receives(follower(lead.GetFollowers(), node))
	}
	return len(lead.GetAcknowledgers()) > 0 && !slices.ContainsFunc(lead.GetAcknowledgers(), acknowledges) &&
		own.GetUnprotected() == "" && (lead.GetMissingMs() == 0 || r.Group.Due(lead.GetMissingMs()+reconnectMs))
}

// LeftBehind says why a follower could not take over from the leader, which runs; empty: nothing speaks against it. A
// follower that has only lost its connection for a moment is no such one.
func (r Record) LeftBehind(node string) string {
	lead := r.Book.GetLead()
	leader := lead.GetNode()
	seen, own := follower(lead.GetFollowers(), node), r.Group.LastBid(node)
	if seen.GetState() == v1.Follower_STATE_STALLED {
		return fmt.Sprintf("%s on %s has stopped confirming what %s sends", r.Election.Promotes, node, leader)
	}
	if hazard := own.GetHazard(); hazard != "" {
		return fmt.Sprintf("%s on %s is not ready to lead: %s", r.Election.Promotes, node, hazard)
	}
	lag := lead.GetPosition() - min(lead.GetPosition(), max(own.GetPosition(), seen.GetPosition()))
	if !receives(seen) && own.GetIdle() && lag > state.LossLimit {
		return fmt.Sprintf("%s on %s receives nothing from %s, and is %s behind", r.Election.Promotes, node, leader,
			human.Size(int64(lag)))
	}
	return ""
}
