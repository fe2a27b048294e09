package state

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// After a provisional takeover a site serves a group without its ticket, and the holder may serve it too (E1). That
// ends when the site gets the ticket, yields, or loses its quorum.

// IsProvisional says whether this site may serve a group without its ticket.
func IsProvisional(s *pb.State, group string) bool {
	return s.GetSites().GetTickets()[group].GetProvisional()
}

// ProvisionalSite names another site that has said so of itself; empty: none has.
func ProvisionalSite(s *pb.State, group string) string {
	for _, name := range SortedKeys(s.GetSites().GetPeers()) {
		if peer := s.Sites.Peers[name]; peer.GetConnected() && peer.GetNews().GetGroups()[group].GetProvisional() {
			return name
		}
	}
	return ""
}

// ElectHint ends a sentence about a provisional takeover.
func ElectHint(group string) string {
	return ": holdfast site elect " + group + " shows what each site has written"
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
	a.s.Sites.Tickets[group].Provisional = true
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
