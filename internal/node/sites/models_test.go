package sites_test

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// What automatic takeover adds to the world: guards with real renewers, and an arbiter with a real voter.

const arbiterName = "arbiter"

type guard struct {
	// renewer is nil while the node's clusterd hangs.
	renewer  *sites.Renewer
	deadline *guardpb.Deadline
	expired  bool
}

func (x *site) startGuards() {
	x.guards = map[string]*guard{}
	for _, node := range nodes {
		x.guards[node] = &guard{renewer: sites.NewRenewer()}
	}
}

func (x *site) renew(node string, in sites.RenewerInput) {
	g := x.guards[node]
	if x.off || g == nil || g.renewer == nil {
		return
	}
	out := g.renewer.Step(x.now, x.s, in)
	switch told := out.Deadlines.GetDeadlines(); {
	case len(told) > 0 && told[0].Until != nil && told[0].Term == g.deadline.GetTerm() &&
		g.deadline.GetUntil().AsDuration() > told[0].Until.AsDuration():
		g.deadline.Confirms = told[0].Confirms
	case len(told) > 0:
		g.deadline = proto.CloneOf(told[0])
	case out.Deadlines != nil && g.deadline.GetUntil() == nil: // a mount may keep any other one for long
		g.deadline = nil
	}
	acknowledge := func(voter string, renewals []*statepb.TicketRenewal) {
		x.renew(node, sites.RenewerInput{From: voter, Acknowledged: renewals})
	}
	x.askArbiter(out.ToArbiters, func(voter string, a *arbiterpb.TicketAnswers) { acknowledge(voter, a.Acknowledged) })
	for _, to := range x.sites {
		from, voter := x.s.GetSites().GetVoter(), to.s.GetSites().GetVoter()
		if renewals := out.ToSites[voter]; renewals != nil {
			x.send(x.name, to.name, func() {
				answer := to.feed(sites.Input{From: from, Renewals: renewals})
				x.send(to.name, x.name, func() { acknowledge(voter, answer.Acknowledged) })
			})
		}
	}
}

// watchDeadline does the work of guard, and the engine's report of it.
func (x *site) watchDeadline(node string) {
	g := x.guards[node]
	g.expired = g.deadline.GetUntil() != nil && x.now >= g.deadline.Until.AsDuration()
	report := &statepb.NodeTickets{Node: node, RaftId: state.MemberOf(x.s, node).GetRaftId()}
	if g.deadline != nil {
		report.Confirmed = map[string]uint64{group: g.deadline.Confirms}
	}
	if g.expired {
		report.Expired = []string{group}
	}
	stopped := g.expired && x.runs[node]
	x.runs[node] = x.runs[node] && !stopped
	mayReport := g.renewer != nil && x.now%(4*step) == 0 // the planner may be faster
	if !proto.Equal(report, x.s.GetSites().GetNodes()[node]) && (stopped || mayReport) {
		x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Node{Node: report}}))
	}
	if stopped {
		x.report(node)
	}
	if x.now%sites.TickEvery == 0 {
		x.renew(node, sites.RenewerInput{Tick: true})
	}
}

func (x *site) isBarred(node string) bool {
	g, grant := x.guards[node], x.s.GetSites().GetTickets()[group].GetRecord().GetGrant()
	return g.renewer == nil || state.NeedsDeadline(grant) && g.deadline.GetTerm() != grant.GetTerm()
}

type arbiter struct {
	*world
	voter  *ticket.Voter
	record ticket.Record
	// answers has what the voter has said of the question that it was just given.
	answers *arbiterpb.TicketAnswers
}

func (a *arbiter) restart()           { a.voter = ticket.NewVoter(arbiterName, a.record, a) }
func (a *arbiter) Now() time.Duration { return a.now }

func (a *arbiter) Save(r ticket.Record) {
	a.record = r
	a.voter.Saved(r)
}

func (a *arbiter) Vote(_ ticket.Key, v ticket.Vote) {
	a.answers.Votes = append(a.answers.Votes, ticketwire.VoteMessage(group, v))
}

func (a *arbiter) Acknowledge(_ string, q ticket.Renewal) {
	a.answers.Acknowledged = append(a.answers.Acknowledged, ticketwire.RenewalMessage(group, q))
}

func (x *site) askArbiter(all sites.ToArbiters, heard func(string, *arbiterpb.TicketAnswers)) {
	for voter, q := range all { // there is one at most
		x.send(x.name, arbiterName, func() {
			a, answers := x.arbiter, &arbiterpb.TicketAnswers{}
			a.answers = answers
			for _, renewal := range q.Renewals {
				a.voter.Renew("", ticketwire.RenewalOf(renewal))
			}
			for _, poll := range q.Polls {
				a.voter.Poll(ticket.Key(q.Voter), ticketwire.PollOf(poll))
			}
			x.send(arbiterName, x.name, func() { heard(voter, answers) })
		})
	}
}
