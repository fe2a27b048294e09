package planner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What a ballot would decide, from the bids that the copies are expected to make.

// Leaderships says of each leader group in which a copy leads what the loss of its node would mean.
func Leaderships(s *statepb.State, env Env) map[string]*v1.Leadership {
	all := map[string]*v1.Leadership{}
	if !hasLeaderGroups(s) {
		return all
	}
	for _, gr := range lookAll(s, env).groups {
		if gr.election == nil || len(gr.instances) != 1 {
			continue
		}
		w := gr.instances[0]
		if h := w.home(); h != nil && h.member && w.leads(h) && w.book.GetLead().GetNode() == h.node {
			all[gr.g.GetName()] = w.leadership(h)
		}
	}
	return all
}

func hasLeaderGroups(s *statepb.State) bool {
	for _, g := range s.GetGroups() { // in any order: one is enough
		if state.LeaderOf(g) != nil {
			return true
		}
	}
	return false
}

func (w *work) leadership(h *spot) *v1.Leadership {
	lead, own := w.book.GetLead(), w.lastBid(h.node)
	out := &v1.Leadership{Replication: lead.GetReplication(), Position: lead.GetPosition(),
		Followers: lead.GetFollowers(), Synchronous: lead.GetHolders(),
		Hazard: or(own.GetUnprotected(), own.GetHazard())}
	acknowledges := func(node string) bool { return w.copyStays(node) && receives(follower(lead.GetFollowers(), node)) }
	out.CommitsWait = len(lead.GetAcknowledgers()) > 0 && !slices.ContainsFunc(lead.GetAcknowledgers(), acknowledges) &&
		own.GetUnprotected() == "" && (lead.GetMissingMs() == 0 || w.due(lead.GetMissingMs()+reconnectMs))

	if why := w.noFailoverFrom(h); why != "" {
		out.Manual, out.Failover = true, fmt.Sprintf("if %s fails, no copy takes over by itself: %s", h.node, why)
		return out
	}
	bids := map[string]*v1.Bid{}
	for _, node := range w.followers() {
		if b := w.expectedBid(node, false); b != nil {
			bids[node] = b
		}
	}
	w.tally = w.count(bids)
	others := w.byFailOver(w.others(h), "system list")
	to := w.successor(others, false)
	if to == nil {
		c := w.choose(others, false)
		out.Failover = fmt.Sprintf("if %s fails, no copy takes over by itself: %s", h.node,
			or(c.sentence(), "no other node may lead"))
		return out
	}
	out.Successor, out.Lossless = to.node, w.tally.lossless()
	out.Failover = fmt.Sprintf("if %s fails, %s leads", h.node, to.node)
	if loss := w.tally.loss(w.tally.newest); loss != "" {
		out.Failover += " and may lack " + loss
	} else if out.Lossless {
		out.Failover += " and no commit is lost"
	}
	if hazard := bids[to.node].GetHazard(); hazard != "" {
		out.Failover += ", but " + hazard
	}
	return out
}

// noFailoverFrom says why no ballot would open after the loss of a node; empty: one would.
func (w *work) noFailoverFrom(h *spot) string {
	g, members := w.g.GetName(), len(w.members)
	onTime := state.Suffices(state.Requirement(w.s.GetTypes(), w.g), statepb.Proof_PROOF_TIME)
	switch {
	case !w.failsOver():
		return "autoFailOver of " + g + " is off"
	case !onTime && len(w.s.GetNodes()[h.node].GetFenceLevels()) == 0:
		return fmt.Sprintf("%s waits until %s is proven off, and nothing can switch that off", g, h.node)
	}
	return cmp.Or(w.frozen(), w.hold(), w.switchedOff(), noMajority(w.s, members-1, members))
}

// expectedBid is what the copy on a node would bid if the leader were lost, or else demoted; nil: it would not bid.
func (w *work) expectedBid(node string, demoted bool) *v1.Bid {
	last := w.lastBid(node)
	if last == nil || !w.hasCopy(node) {
		return nil
	}
	lead, b := w.book.GetLead(), proto.CloneOf(last)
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

// bidAsExpected has all members answer their leader groups as they are expected to, for a simulation.
func bidAsExpected(s *statepb.State, env Env) (changed bool) {
	if !hasLeaderGroups(s) {
		return false
	}
	for _, gr := range newPass(s, env).groups {
		if gr.election == nil || len(gr.instances) != 1 {
			continue
		}
		w := gr.instances[0]
		for _, node := range w.voters() {
			if b := w.simulatedBid(node); b != nil && !proto.Equal(b, w.lastBid(node)) {
				changed = w.putBid(node, b) || changed
			}
		}
	}
	if changed {
		s.PlanRevision++
	}
	return changed
}

// simulatedBid is the next report of a copy in a simulation; nil: it has none.
func (w *work) simulatedBid(node string) *v1.Bid {
	lead, sp := w.book.GetLead(), w.spot(node)
	b := &v1.Bid{}
	proto.Merge(b, w.lastBid(node))
	switch ballot := w.book.GetBallot(); {
	case !w.members[node]:
		return nil
	case sp != nil && w.leads(sp):
		return w.simulatedLeaderBid(b)
	case ballot == 0:
		b.Idle = b.Idle || node == lead.GetNode() && w.home() == nil
	case b.GetBallot() != ballot && w.hasCopy(node):
		if expected := w.expectedBid(node, w.members[lead.GetNode()]); expected != nil {
			b = expected
		}
		b.Ballot = ballot
	case w.book.GetCatchUp() != nil && b.GetCatchesUp() && b.GetCatchUpFailure() == "":
		b.Generation, b.Position = w.book.GetCatchUp().GetGeneration(), w.book.GetCatchUp().GetPosition()
	}
	return b
}

// simulatedLeaderBid confirms the newest step. A leader that the simulation has promoted still has its bid of the
// ballot, and all copies with the same data follow it.
func (w *work) simulatedLeaderBid(b *v1.Bid) *v1.Bid {
	lead := w.book.GetLead()
	if b.GetBallot() != 0 && b.GetReplication() != 0 {
		b.Ballot, b.Idle, b.Followers = 0, false, nil
		for _, node := range w.followers() {
			if compareData(w.lastBid(node), b) == 0 {
				b.Followers = append(b.Followers,
					&v1.Follower{Node: node, State: v1.Follower_STATE_CURRENT, Position: b.GetPosition()})
			}
		}
	}
	current := func(node string) bool {
		return w.copyStays(node) && follower(b.GetFollowers(), node).GetState() == v1.Follower_STATE_CURRENT
	}
	if slices.ContainsFunc(lead.GetAcknowledgers(), current) && lead.GetConfirmed() != (len(lead.GetHolders()) > 0) {
		b.ConfirmedStep = lead.GetStep()
	}
	return b
}

// putBid writes a bid into the state of a simulation, and says whether there is a place for it.
func (w *work) putBid(node string, b *v1.Bid) bool {
	gr, resource := w.group, w.election.Leader
	if !slices.Contains(w.g.GetSystemList(), node) {
		gr, resource = w.copies(), w.election.Promotes
	}
	if gr == nil || gr.st.GetNodes()[node].GetResources()[resource] == nil {
		return false
	}
	own(gr.st.GetNodes()[node], resource).Bid = b
	return true
}
