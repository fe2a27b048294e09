package planner

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// What a ballot would decide, from the bids that the copies are expected to make.

// Leaderships says of each leader group in which a copy leads what the loss of its node would mean.
func Leaderships(s *statepb.State, env Env) map[string]*v1.Leadership {
	all := map[string]*v1.Leadership{}
	if !hasLeaderGroups(s) {
		return all
	}
	for _, gr := range model.LookAll(s, env).Groups {
		if gr.Election == nil || len(gr.Instances) != 1 {
			continue
		}
		w := gr.Instances[0]
		if h := w.Home(); h != nil && h.Member && w.Leads(h) && w.Book.GetLead().GetNode() == h.Node {
			all[gr.Config.GetName()] = leadership(w, h)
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

func leadership(w *model.Instance, h *model.Spot) *v1.Leadership {
	lead, own := w.Book.GetLead(), w.LastBid(h.Node)
	out := &v1.Leadership{Replication: lead.GetReplication(), Position: lead.GetPosition(),
		Followers: followersWithDelays(w), Synchronous: lead.GetHolders(),
		Hazard: cmp.Or(own.GetUnprotected(), own.GetHazard())}
	out.CommitsWait = placement.Record(w).CommitsWait(own)

	if why := noFailoverFrom(w, h); why != "" {
		out.Manual, out.Failover = true, fmt.Sprintf("if %s fails, no copy takes over by itself: %s", h.Node, why)
		return out
	}
	bids := map[string]*v1.Bid{}
	for _, node := range placement.Record(w).Followers() {
		if b := placement.Record(w).ExpectedBid(node, false); b != nil && election.HasCopy(w, node) {
			bids[node] = b
		}
	}
	w.Tally = placement.Record(w).Count(bids)
	others := placement.ByFailOver(w, w.Others(h), "system list")
	to := election.Successor(w, others, false)
	if to == nil {
		c := placement.Choose(w, others, false)
		out.Failover = fmt.Sprintf("if %s fails, no copy takes over by itself: %s", h.Node,
			cmp.Or(c.Sentence(), "no other node may lead"))
		return out
	}
	out.Successor, out.Lossless = to.Node, w.Tally.Lossless()
	out.Failover = fmt.Sprintf("if %s fails, %s leads", h.Node, to.Node)
	if loss := w.Tally.Loss(w.Tally.Newest()); loss != "" {
		out.Failover += " and may lack " + loss
	} else if out.Lossless {
		out.Failover += " and no commit is lost"
	}
	if hazard := bids[to.Node].GetHazard(); hazard != "" {
		out.Failover += ", but " + hazard
	}
	return out
}

// followersWithDelays adds to the leader's report what only each follower knows.
func followersWithDelays(w *model.Instance) (all []*v1.Follower) {
	for _, reported := range w.Book.GetLead().GetFollowers() {
		f := proto.CloneOf(reported)
		f.Delay = w.LastBid(f.GetNode()).GetDelay()
		all = append(all, f)
	}
	return all
}

// noFailoverFrom says why no ballot would open after the loss of a node; empty: one would.
func noFailoverFrom(w *model.Instance, h *model.Spot) string {
	g, members := w.Config.GetName(), len(w.Members)
	onTime := state.Suffices(state.Requirement(w.State.GetTypes(), w.Config), statepb.Proof_PROOF_TIME)
	switch {
	case !w.FailsOver():
		return "autoFailOver of " + g + " is off"
	case !onTime && len(w.State.GetNodes()[h.Node].GetFenceLevels()) == 0:
		return fmt.Sprintf("%s waits until %s is proven off, and nothing can switch that off", g, h.Node)
	}
	return cmp.Or(w.Frozen(), hold(w), w.SwitchedOff(), noMajority(w.State, members-1, members))
}

// bidAsExpected has all members answer their leader groups as they are expected to, for a simulation.
func bidAsExpected(s *statepb.State, env Env) (changed bool) {
	if !hasLeaderGroups(s) {
		return false
	}
	for _, gr := range model.NewPass(s, env).Groups {
		if gr.Election == nil || len(gr.Instances) != 1 {
			continue
		}
		w := gr.Instances[0]
		for _, node := range w.Voters() {
			if b := simulatedBid(w, node); b != nil && !proto.Equal(b, w.LastBid(node)) {
				changed = putBid(w, node, b) || changed
			}
		}
	}
	if changed {
		s.PlanRevision++
	}
	return changed
}

// simulatedBid is the next report of a copy in a simulation; nil: it has none.
func simulatedBid(w *model.Instance, node string) *v1.Bid {
	lead, sp := w.Book.GetLead(), w.Spot(node)
	b := &v1.Bid{}
	proto.Merge(b, w.LastBid(node))
	switch ballot := w.Book.GetBallot(); {
	case !w.Members[node]:
		return nil
	case sp != nil && w.Leads(sp):
		return placement.Record(w).SimulatedLeaderBid(b)
	case ballot == 0:
		b.Idle = b.Idle || node == lead.GetNode() && w.Home() == nil
	case b.GetBallot() != ballot && election.HasCopy(w, node):
		if expected := placement.Record(w).ExpectedBid(node, w.Members[lead.GetNode()]); expected != nil {
			b = expected
		}
		b.Ballot = ballot
	case w.Book.GetCatchUp() != nil && b.GetCatchesUp() && b.GetCatchUpFailure() == "":
		b.Generation, b.Position = w.Book.GetCatchUp().GetGeneration(), w.Book.GetCatchUp().GetPosition()
	}
	return b
}

// putBid writes a bid into the state of a simulation, and says whether there is a place for it.
func putBid(w *model.Instance, node string, b *v1.Bid) bool {
	gr, resource := w.Group, w.Election.Leader
	if !slices.Contains(w.Config.GetSystemList(), node) {
		gr, resource = w.Copies(), w.Election.Promotes
	}
	if gr == nil || gr.GroupStatus.GetNodes()[node].GetResources()[resource] == nil {
		return false
	}
	own(gr.GroupStatus.GetNodes()[node], resource).Bid = b
	return true
}
