package sites_test

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// What automatic takeover adds to the world: guards with real renewers, an arbiter with a real voter, and replicas.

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

// replica is a site's member. Its links are synchronous with override.
type replica struct {
	// term is 0 for a Secondary.
	term int
	// has is the number of the last flush that it has.
	has   int
	unfit bool
	// pledge, members and ending are those of the header.
	pledge          uint64
	members, ending []string
	wanted          bool
}

func (x *site) isLinkedTo(other *site) bool {
	return !other.off && !x.cut[[2]string{x.name, other.name}] && !x.cut[[2]string{other.name, x.name}]
}

// replicate is one moment of a Primary. If the service runs, it flushes.
func (x *site) replicate() {
	r := x.replica
	if r == nil || r.term == 0 {
		return
	}
	var linked []string
	for _, other := range x.sites {
		switch {
		case other == x || !x.isLinkedTo(other):
		case other.replica.term > r.term:
			*r = replica{has: other.replica.has}
			return
		case other.replica.term == 0:
			other.replica.has = r.has
			linked = append(linked, other.name)
		}
	}
	isLinked := func(site string) bool { return slices.Contains(linked, site) }
	var members []string
	if r.wanted {
		members = slices.DeleteFunc(slices.Clone(linked), func(s string) bool { return slices.Contains(r.ending, s) })
	}
	if !slices.Equal(members, r.members) {
		leaves := slices.DeleteFunc(r.members, func(s string) bool { return slices.Contains(members, s) })
		r.pledge, r.members, r.ending = x.Uint64()|1, members, append(r.ending, leaves...)
	}
	waits := slices.ContainsFunc(r.ending, func(site string) bool { return !isLinked(site) })
	if waits || !slices.Contains(x.serving(), x.name) {
		return
	}
	if r.has < x.flushed && !x.twiceAllowed {
		x.t.Fatalf("G5: at %v, %s serves with flush %d, and %d was answered", x.now, x.name, r.has, x.flushed)
	}
	x.flushed++
	for _, member := range x.sites {
		if member == x || isLinked(member.name) {
			member.replica.has = x.flushed
		}
	}
}

func (x *site) promote() {
	term := 0
	for _, other := range x.sites {
		term = max(term, other.replica.term)
	}
	*x.replica = replica{term: term + 1, has: x.replica.has}
}

// bringRole is the start of a ReplicaPrimary.
func (x *site) bringRole() bool {
	if x.replica == nil || x.replica.term != 0 {
		return true
	}
	newest := slices.MaxFunc(x.sites, func(a, b *site) int { return a.replica.term - b.replica.term })
	if !x.isLinkedTo(newest) {
		return false
	}
	x.replica.has = newest.replica.has
	x.promote()
	*newest.replica = replica{has: newest.replica.has}
	return true
}

// callReplica is slow in both directions, and may fail after it has had its effect.
func (x *site) callReplica(call sites.ReplicaCall) {
	x.later(func() {
		answer := &sites.ReplicaAnswer{ReplicaCall: call, Fault: "vold does not answer"}
		if !x.off {
			answer.Response, answer.Fault = x.pledge(call.Request), ""
		}
		if x.mishap(10) {
			answer.Response, answer.Fault = nil, "vold has restarted"
		}
		x.later(func() { x.feed(sites.Input{Replica: answer}) })
	})
}

func (x *site) pledge(q *v1.PledgeReplicaRequest) *v1.PledgeReplicaResponse {
	r, m := x.replica, &v1.PledgeReplicaResponse{Identity: "01", Site: x.name, Volumes: []string{"db"}}
	if r.unfit {
		m.Unfit = "a volume has failed"
	} else if q.TakeOver && r.term == 0 {
		x.promote()
	}
	if r.wanted = q.Wanted; q.Confirmed == r.pledge {
		r.ending = nil
	}
	if len(r.members)+len(r.ending) == 0 {
		r.pledge = 0
	}
	m.Primary, m.Pledge, m.Sites = r.term != 0, r.pledge, slices.Clone(r.members)
	return m
}
