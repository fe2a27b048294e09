package apifake

import (
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Global makes a group global, between this cluster and one called south with the nodes s1 and s2. The holder has its
// ticket, and runs it on its first node.
func Global(s *statepb.State, group, holder string) {
	here := s.GetCluster().GetName()
	news := &statepb.GroupNews{ClusterList: []string{here, "south"}, EverHeld: true}
	s.Protocol, s.Groups[group].ClusterList = state.SitesProtocol, news.ClusterList
	if holder == here {
		news.ReadyNodes = []string{"s1", "s2"}
		Runs(s, group, s.Groups[group].GetSystemList()[0])
	} else {
		news.Active, news.Nodes = true, []string{"s1"}
		Runs(s, group)
	}
	record := &statepb.TicketRecord{Accepted: &statepb.TicketValue{
		Ballot: &statepb.TicketBallot{Number: 1, Voter: holder + "/key"}, Term: 1,
		State: statepb.TicketValue_STATE_PINNED,
		Setup: &statepb.TicketSetup{Voters: []string{here + "/key", "south/key"}},
	}}
	if holder == here {
		record.Grant = &statepb.TicketGrant{Basis: statepb.TicketGrant_BASIS_PIN}
	}
	s.Sites = &statepb.Sites{
		Voter: here + "/key", Tickets: map[string]*statepb.Ticket{group: {Record: record}},
		Peers: map[string]*statepb.Site{"south": {
			Voter: "south/key", Connected: true, Addresses: []string{"192.0.2.1", "192.0.2.2"},
			News: &statepb.SiteNews{Groups: map[string]*statepb.GroupNews{group: news}},
		}},
	}
}
