package sites

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Automatic takeover. Each site commits its hindrance, and acts by it. Status and forecasts read the same ones.

// hindrance says why the holder keeps the ticket pinned, or why this other site would not take it; empty: nothing does.
func (k *keeper) hindrance() string {
	g := k.c.s.GetGroups()[k.group]
	switch {
	case !state.IsAutomatic(g) || state.HolderOf(state.ValueOf(k.draft)) == "":
		return ""
	case k.heldTerm() != 0:
		return cmp.Or(state.WhyNeverAutomatic(k.c.s.GetTypes(), g), k.whyPinned(),
			unreplicated(k.draft, asInUse(k.c.s, k.group)).GetMessage())
	}
	here := k.c.globals[k.group]
	return cmp.Or(state.WhyNeverAutomatic(k.c.s.GetTypes(), g), k.whyNoMajority(), k.whyNoCopy(g),
		here.Held, here.CannotStart, here.Crowded)
}

func (k *keeper) whyPinned() string {
	s, here := k.c.s, k.c.globals[k.group]
	for _, node := range state.SortedKeys(s.GetNodes()) {
		status := s.GetNodeStatus()[node]
		if status.GetDetach() || s.GetGroupStatus()[k.group].GetNodes()[node].GetDetached() {
			return node + " is detached"
		}
		if status.GetSilence() != nil {
			return node + " has announced a silence"
		}
	}
	if here.Held == "" && !here.Wanted {
		return k.group + " is offline"
	}
	return here.Held
}

// whyNoMajority says why this site could not get the ticket without its holder.
func (k *keeper) whyNoMajority() string {
	s, value := k.c.s, state.ValueOf(k.draft)
	setup := value.GetSetup()
	silentArbiter := k.c.silentArbiter(setup.GetArbiters())
	answers := func(key ticket.Key) bool {
		voter := string(key)
		if slices.Contains(setup.GetArbiters(), voter) {
			return silentArbiter == ""
		}
		name, _ := state.SplitVoter(voter)
		peer := s.GetSites().GetPeers()[name]
		isOther := peer.GetVoter() == voter && voter != value.GetBallot().GetVoter()
		return voter == s.GetSites().GetVoter() || isOther && peer.GetConnected()
	}
	switch {
	case ticketwire.SetupOf(setup).Voters.HasMajority(answers):
		return ""
	case len(setup.GetVoters())%2 == 0 && len(setup.GetArbiters()) == 0:
		return "the ticket has no arbiter: give all sites the same one with holdfast quorum add"
	}
	return cmp.Or(silentArbiter, "too few of the other sites answer")
}

// whyNoCopy says why the group could not run on this site's replicas. The ticket's list says whether they are current.
func (k *keeper) whyNoCopy(g *v1.Group) string {
	for _, replica := range state.ReplicasOf(g) {
		if trouble := k.draft.Replicas[replica].GetTrouble(); trouble != "" {
			return fmt.Sprintf("replica %s: %s", replica, trouble)
		}
	}
	if f := unreplicated(k.draft, g); f != nil {
		return f.GetMessage()
	}
	holder := state.HolderOf(state.ValueOf(k.draft))
	news := k.c.s.GetSites().GetPeers()[holder].GetNews().GetGroups()[k.group]
	if !slices.Equal(news.GetReplicas(), replicaIdentities(k.draft, g)) {
		return fmt.Sprintf("%s does not have the same replicas as at site %s", k.group, holder)
	}
	return ""
}

// standsBy says whether this site takes the ticket when the holder stops renewing it. It leaves that to a site that is
// earlier on the clusterList, answers, and could.
func (k *keeper) standsBy() bool {
	s, value := k.c.s, state.ValueOf(k.draft)
	g, holder := s.GetGroups()[k.group], state.HolderOf(value)
	here := s.GetCluster().GetName()
	if !state.IsAutomatic(g) || holder == "" || holder == here || k.hindrance() != "" {
		return false
	}
	for _, site := range g.GetClusterList() {
		if site == here {
			break
		}
		peer := s.GetSites().GetPeers()[site]
		news := peer.GetNews().GetGroups()[k.group]
		couldTakeOver := news.GetAutomatic() && news.GetHindrance() == "" && isListed(value, peer.GetVoter())
		if site != holder && peer.GetConnected() && couldTakeOver {
			return false
		}
	}
	return true
}

func isListed(v *statepb.TicketValue, voter string) bool {
	return slices.Contains(v.GetLists()[listName].GetVoters(), voter)
}

// mayLease says whether the holder lets another site take the ticket. The list must be one of this term.
func (k *keeper) mayLease() bool {
	hasList := k.draft.Record.GetAsked()[listName].GetSerial() > 0
	return state.IsAutomatic(k.c.s.GetGroups()[k.group]) && k.heldTerm() != 0 && hasList && k.hindrance() == ""
}

// startInherited brings the group online, once for each term that this site has taken by itself.
func (k *keeper) startInherited(progress *statepb.SitesProgress) {
	record := k.c.s.GetSites().GetTickets()[k.group].GetRecord()
	term := record.GetAccepted().GetTerm()
	isGranted := record.GetGrant().GetBasis() != statepb.TicketGrant_BASIS_NONE
	if record.GetInherited() && isGranted && term == k.heldTerm() && k.draft.StartedTerm != term {
		k.draft.StartedTerm = term
		cause := "this site has taken " + k.group + " over from one that no longer renewed its ticket"
		progress.Begin = append(progress.Begin, &v1.Operation{Kind: online, Group: k.group, Cause: cause})
	}
}

// newsAt a site, this one included.
func newsAt(s *statepb.State, group, site string, here planner.Global) *statepb.GroupNews {
	if site == s.GetCluster().GetName() {
		return groupNews(s, group, here)
	}
	return s.GetSites().GetPeers()[site].GetNews().GetGroups()[group]
}

// judgeTakeover says whether a site would take a group over if the holder were lost now. whyNot is empty if neither
// site has the policy auto.
func judgeTakeover(s *statepb.State, t health.Takeover) (takesOver bool, whyNot string) {
	value := state.TicketValue(s, t.Group)
	holder, site := t.Holder, t.Site
	atHolder, atSite := t.AtHolder, t.AtSite
	voter := s.GetSites().GetVoter()
	if site != s.GetCluster().GetName() {
		voter = s.GetSites().GetPeers()[site].GetVoter()
	}
	switch {
	case holder == "" || holder == site || !atHolder.GetAutomatic() && !atSite.GetAutomatic():
		return false, ""
	case !atHolder.GetAutomatic():
		return false, "its clusterFailOverPolicy is not auto at site " + holder
	case t.Silent:
		return false, "site " + site + " does not answer"
	case !atSite.GetAutomatic():
		return false, "its clusterFailOverPolicy is not auto at site " + site
	case atHolder.GetHindrance() != "":
		return false, fmt.Sprintf("at site %s, %s", holder, atHolder.GetHindrance())
	case atSite.GetHindrance() != "":
		return false, fmt.Sprintf("at site %s, %s", site, atSite.GetHindrance())
	case t.NoAccess() != "", t.NoStart() != "": // it would try all the same
		return false, fmt.Sprintf("at site %s, %s", site, cmp.Or(t.NoAccess(), t.NoStart()))
	case !isListed(value, voter):
		return false, "it could lose writes, because a replica's link to it is not synchronous, and no bunker " +
			"covers it: see holdfast replica status"
	case value.GetState() != leased:
		return false, "site " + holder + " has not given up the ticket's pin"
	}
	return true, ""
}
