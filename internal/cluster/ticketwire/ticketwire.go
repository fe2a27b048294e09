// Package ticketwire converts the types of package ticket to the messages that sites and arbiters store and send, and
// back. States and bases have the same numbers in both.
package ticketwire

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

// Keys of voters, from their names.
func Keys(voters []string) []ticket.Key { return convert[string, ticket.Key](voters) }

func names(keys []ticket.Key) []string { return convert[ticket.Key, string](keys) }

func convert[From, To ~string](all []From) (converted []To) {
	for _, one := range all {
		converted = append(converted, To(one))
	}
	return converted
}

func ballotOf(m *statepb.TicketBallot) ticket.Ballot {
	return ticket.Ballot{Number: m.GetNumber(), Site: ticket.Key(m.GetVoter())}
}

func ballotMessage(b ticket.Ballot) *statepb.TicketBallot {
	return &statepb.TicketBallot{Number: b.Number, Voter: string(b.Site)}
}

// SetupOf a message, with the default times.
func SetupOf(m *statepb.TicketSetup) ticket.Setup {
	return ticket.Setup{
		Number: m.GetNumber(), Voters: ticket.Voters{Sites: Keys(m.GetVoters()), Arbiters: Keys(m.GetArbiters())},
		Lease: ticket.DefaultLease, Wait: ticket.DefaultWait,
	}
}

func setupMessage(s ticket.Setup) *statepb.TicketSetup {
	return &statepb.TicketSetup{Number: s.Number, Voters: names(s.Voters.Sites), Arbiters: names(s.Voters.Arbiters)}
}

func listsOf(m map[string]*statepb.TicketList) ticket.Lists {
	lists := ticket.Lists{}
	for name, list := range m {
		lists[name] = ticket.List{Serial: list.GetSerial(), Sites: Keys(list.GetVoters())}
	}
	return lists
}

func listsMessage(lists ticket.Lists) map[string]*statepb.TicketList {
	m := map[string]*statepb.TicketList{}
	for name, list := range lists {
		m[name] = &statepb.TicketList{Serial: list.Serial, Voters: names(list.Sites)}
	}
	return m
}

// ValueOf a message.
func ValueOf(m *statepb.TicketValue) ticket.Value {
	return ticket.Value{
		Version: ticket.Version{Ballot: ballotOf(m.GetBallot()), Revision: m.GetRevision()},
		Term:    m.GetTerm(), State: ticket.State(m.GetState()), Setup: SetupOf(m.GetSetup()),
		Lists: listsOf(m.GetLists()),
	}
}

// ValueMessage is the reverse of ValueOf.
func ValueMessage(v ticket.Value) *statepb.TicketValue {
	return &statepb.TicketValue{
		Ballot: ballotMessage(v.Ballot), Revision: v.Revision, Term: v.Term,
		State: statepb.TicketValue_State(v.State), Setup: setupMessage(v.Setup), Lists: listsMessage(v.Lists),
	}
}

// GrantOf a message.
func GrantOf(m *statepb.TicketGrant) ticket.Grant {
	return ticket.Grant{
		Serial: m.GetSerial(), Basis: ticket.Basis(m.GetBasis()), Ballot: ballotOf(m.GetBallot()), Term: m.GetTerm(),
		Setup: SetupOf(m.GetSetup()),
	}
}

// RecordOf a message.
func RecordOf(m *statepb.TicketRecord) ticket.Record {
	return ticket.Record{
		Serial: m.GetSerial(), Promised: ballotOf(m.GetPromised()), Accepted: ValueOf(m.GetAccepted()),
		Highest: ballotOf(m.GetHighest()), Chosen: m.GetChosen(), Leaving: m.GetLeaving(), Inherited: m.GetInherited(),
		Grant: GrantOf(m.GetGrant()), Settled: m.GetSettled(),
		Asked: listsOf(m.GetAsked()), Confirmed: listsOf(m.GetConfirmed()),
	}
}

// RecordMessage is the reverse of RecordOf.
func RecordMessage(r ticket.Record) *statepb.TicketRecord {
	g := r.Grant
	return &statepb.TicketRecord{
		Serial: r.Serial, Promised: ballotMessage(r.Promised), Accepted: ValueMessage(r.Accepted),
		Highest: ballotMessage(r.Highest), Chosen: r.Chosen, Leaving: r.Leaving, Inherited: r.Inherited,
		Grant: &statepb.TicketGrant{
			Serial: g.Serial, Basis: statepb.TicketGrant_Basis(g.Basis), Ballot: ballotMessage(g.Ballot),
			Term: g.Term, Setup: setupMessage(g.Setup),
		},
		Settled: r.Settled, Asked: listsMessage(r.Asked), Confirmed: listsMessage(r.Confirmed),
	}
}

// PollOf a message.
func PollOf(m *statepb.TicketPoll) ticket.Poll {
	return ticket.Poll{Value: ValueOf(m.GetValue()), Prepare: ballotOf(m.GetPrepare()), Rival: m.GetRival()}
}

// PollMessage is the reverse of PollOf.
func PollMessage(group string, p ticket.Poll) *statepb.TicketPoll {
	return &statepb.TicketPoll{
		Group: group, Value: ValueMessage(p.Value), Prepare: ballotMessage(p.Prepare), Rival: p.Rival,
	}
}

// VoteOf a message.
func VoteOf(m *statepb.TicketVote) ticket.Vote {
	return ticket.Vote{Promised: ballotOf(m.GetPromised()), Accepted: ValueOf(m.GetAccepted()), Willing: m.GetWilling()}
}

// VoteMessage is the reverse of VoteOf.
func VoteMessage(group string, v ticket.Vote) *statepb.TicketVote {
	return &statepb.TicketVote{
		Group: group, Promised: ballotMessage(v.Promised), Accepted: ValueMessage(v.Accepted), Willing: v.Willing,
	}
}

// RenewalOf a message.
func RenewalOf(m *statepb.TicketRenewal) ticket.Renewal {
	return ticket.Renewal{
		Ballot: ballotOf(m.GetBallot()), Term: m.GetTerm(), Setup: m.GetSetup(), Sent: time.Duration(m.GetSent()),
	}
}

// RenewalMessage is the reverse of RenewalOf.
func RenewalMessage(group string, q ticket.Renewal) *statepb.TicketRenewal {
	return &statepb.TicketRenewal{
		Group: group, Ballot: ballotMessage(q.Ballot), Term: q.Term, Setup: q.Setup, Sent: int64(q.Sent),
	}
}
