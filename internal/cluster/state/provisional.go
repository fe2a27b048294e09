package state

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// After a provisional takeover a site serves a group without its ticket, and the holder may serve it too (E1).
// Until an election, a holder that has heard of it starts nothing: its data may be old.

// IsProvisional says whether this site has taken a group over provisionally, and awaits an election.
func IsProvisional(s *pb.State, group string) bool {
	return s.GetSites().GetTickets()[group].GetProvisional()
}

// servesProvisionally ends with a lost quorum: a person may have let another site win meanwhile.
func servesProvisionally(s *pb.State, t *pb.Ticket) bool {
	return t.GetProvisional() && t.GetProvisionalDoubts() == s.GetSites().GetDoubts()
}

// ProvisionalSite names another site that has last said so of itself; empty: none has.
func ProvisionalSite(s *pb.State, group string) string {
	isOverruled := s.GetSites().GetTickets()[group].GetOverruled()
	for _, name := range SortedKeys(s.GetSites().GetPeers()) {
		peer := s.Sites.Peers[name]
		if peer.GetNews().GetGroups()[group].GetProvisional() && (peer.GetConnected() || !isOverruled) {
			return name
		}
	}
	return ""
}

// ElectHint ends a sentence about a provisional takeover.
func ElectHint(group string) string {
	return ": holdfast site elect " + group + " shows what each site has written"
}

// whyRivalled says why the holder starts nothing while another site's provisional takeover stands.
func whyRivalled(s *pb.State, group, rival string) string {
	if s.GetSites().GetPeers()[rival].GetConnected() {
		return "site " + rival + " has taken it over provisionally" + ElectHint(group)
	}
	return "site " + rival + " has taken it over provisionally, and does not answer; to go on with the data of this " +
		"site all the same: holdfast site takeover " + group
}

// MayServeProvisionally says why a person can't take a group over provisionally here; nil: they can.
func MayServeProvisionally(s *pb.State, group string) *Refused {
	if refused := MayForce(s, group); refused != nil {
		return refused
	}
	value := TicketValue(s, group)
	switch {
	case HolderOf(value) == "" || HolderOf(value) == s.GetCluster().GetName():
		return refuse(CodeConflict, "no other site has the ticket of %s, so leave --provisional out", group)
	case IsStrandedElsewhere(s, group):
		return refuse(CodeConflict, "the site that has the ticket of %s answers, so leave --provisional out", group)
	case FailsOverToSites(s.GetGroups()[group]) || value.GetState() == pb.TicketValue_STATE_LEASED:
		return refuse(CodeConflict, "a provisional takeover needs the clusterFailOverPolicy manual at all sites of %s",
			group)
	}
	return nil
}

func (a *applier) beginProvisional(group string) *Refused {
	if refused := MayServeProvisionally(a.s, group); refused != nil {
		return refused
	}
	t := a.s.Sites.Tickets[group]
	t.Provisional, t.ProvisionalDoubts = true, a.s.Sites.GetDoubts()
	a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.takeover", group,
		"an administrator takes %s over provisionally, and site %s may serve it too", group,
		HolderOf(TicketValue(a.s, group)))
	return nil
}

func (a *applier) endProvisional(group string) {
	if IsProvisional(a.s, group) {
		a.s.Sites.Tickets[group].Provisional = false
	}
}
