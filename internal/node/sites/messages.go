package sites

import (
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

// The types of package ticket as they are stored and sent. Its states and bases have the same numbers in both.

const released = statepb.TicketValue_STATE_RELEASED

func ballotOf(m *statepb.TicketBallot) ticket.Ballot {
	return ticket.Ballot{Number: m.GetNumber(), Site: ticket.Key(m.GetVoter())}
}

func ballotMessage(b ticket.Ballot) *statepb.TicketBallot {
	return &statepb.TicketBallot{Number: b.Number, Voter: string(b.Site)}
}

func setupOf(m *statepb.TicketSetup) ticket.Setup {
	setup := ticket.Setup{Number: m.GetNumber(), Lease: ticket.DefaultLease, Wait: ticket.DefaultWait}
	for _, voter := range m.GetVoters() {
		setup.Voters.Sites = append(setup.Voters.Sites, ticket.Key(voter))
	}
	return setup
}

func setupMessage(setup ticket.Setup) *statepb.TicketSetup {
	m := &statepb.TicketSetup{Number: setup.Number}
	for _, voter := range setup.Voters.Sites {
		m.Voters = append(m.Voters, string(voter))
	}
	return m
}

func valueOf(m *statepb.TicketValue) ticket.Value {
	return ticket.Value{
		Version: ticket.Version{Ballot: ballotOf(m.GetBallot()), Revision: m.GetRevision()},
		Term:    m.GetTerm(), State: ticket.State(m.GetState()), Setup: setupOf(m.GetSetup()),
	}
}

func valueMessage(v ticket.Value) *statepb.TicketValue {
	return &statepb.TicketValue{
		Ballot: ballotMessage(v.Ballot), Revision: v.Revision, Term: v.Term,
		State: statepb.TicketValue_State(v.State), Setup: setupMessage(v.Setup),
	}
}

func recordOf(m *statepb.TicketRecord) ticket.Record {
	g := m.GetGrant()
	return ticket.Record{
		Serial: m.GetSerial(), Promised: ballotOf(m.GetPromised()), Accepted: valueOf(m.GetAccepted()),
		Highest: ballotOf(m.GetHighest()), Chosen: m.GetChosen(), Leaving: m.GetLeaving(), Settled: m.GetSettled(),
		Grant: ticket.Grant{
			Serial: g.GetSerial(), Basis: ticket.Basis(g.GetBasis()), Ballot: ballotOf(g.GetBallot()),
			Term: g.GetTerm(), Setup: setupOf(g.GetSetup()),
		},
	}
}

func recordMessage(r ticket.Record) *statepb.TicketRecord {
	g := r.Grant
	return &statepb.TicketRecord{
		Serial: r.Serial, Promised: ballotMessage(r.Promised), Accepted: valueMessage(r.Accepted),
		Highest: ballotMessage(r.Highest), Chosen: r.Chosen, Leaving: r.Leaving, Settled: r.Settled,
		Grant: &statepb.TicketGrant{
			Serial: g.Serial, Basis: statepb.TicketGrant_Basis(g.Basis), Ballot: ballotMessage(g.Ballot),
			Term: g.Term, Setup: setupMessage(g.Setup),
		},
	}
}

func pollOf(m *sitespb.Poll) ticket.Poll {
	return ticket.Poll{Value: valueOf(m.GetValue()), Prepare: ballotOf(m.GetPrepare())}
}

func voteOf(m *sitespb.Vote) ticket.Vote {
	return ticket.Vote{Promised: ballotOf(m.GetPromised()), Accepted: valueOf(m.GetAccepted()), Willing: m.GetWilling()}
}
