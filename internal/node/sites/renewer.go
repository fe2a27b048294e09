package sites

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
)

// A Renewer renews this site's tickets for one node (T2). It may run only while the node has its lease and a recent
// state. Make a new one for each lease.
type Renewer struct {
	now    time.Duration
	s      *statepb.State
	leases map[string]*lease
	out    RenewerOutput
	// told is the last table for guard.
	told *guardpb.Deadlines
}

// lease is the machine of one ticket's core.
type lease struct {
	*ticket.Lease
	r     *Renewer
	group string
	grant ticket.Grant
}

// RenewerInput is a change of the state, a tick every TickEvery, or a voter's answer.
type RenewerInput struct {
	Tick         bool
	From         string
	Acknowledged []*statepb.TicketRenewal
}

// RenewerOutput of a step.
type RenewerOutput struct {
	// Deadlines is for guard; nil: it has them.
	Deadlines *guardpb.Deadlines
	// ToSites has the renewals for other sites, by voter.
	ToSites    map[string][]*statepb.TicketRenewal
	ToArbiters ToArbiters
}

// NewRenewer has no deadlines yet.
func NewRenewer() *Renewer { return &Renewer{leases: map[string]*lease{}} }

// Step takes one input. s is the applied state, which it only reads.
func (r *Renewer) Step(now time.Duration, s *statepb.State, in RenewerInput) RenewerOutput {
	r.now, r.s = now, s
	r.out = RenewerOutput{ToSites: map[string][]*statepb.TicketRenewal{}, ToArbiters: ToArbiters{}}
	groups := state.SortedKeys(s.GetSites().GetTickets())
	for _, group := range groups {
		r.follow(group, in.Tick)
	}
	for _, renewal := range in.Acknowledged {
		if l := r.leases[renewal.GetGroup()]; l != nil {
			l.Acknowledged(ticket.Key(in.From), ticketwire.RenewalOf(renewal))
		}
	}
	table := &guardpb.Deadlines{}
	for _, group := range groups {
		if deadline := r.leases[group].forGuard(); deadline != nil {
			table.Deadlines = append(table.Deadlines, deadline)
		}
	}
	if !proto.Equal(table, r.told) {
		r.out.Deadlines, r.told = table, table
	}
	return r.out
}

func (r *Renewer) follow(group string, tick bool) {
	l := r.leases[group]
	if l == nil {
		l = &lease{r: r, group: group}
		l.Lease = ticket.NewLease(ticket.Key(r.s.GetSites().GetVoter()), l)
		r.leases[group] = l
	}
	if grant := r.s.Sites.Tickets[group].GetRecord().GetGrant(); grant.GetSerial() > l.grant.Serial {
		l.grant = ticketwire.GrantOf(grant)
		l.SetGrant(l.grant)
	} else if tick {
		l.Tick()
	}
}

// forGuard returns nil if the node has nothing to say. Guard then keeps an earlier deadline while the group runs.
func (l *lease) forGuard() *guardpb.Deadline {
	term, until := l.Deadline()
	// A node that restarts while the pin ends has not given it up, so the group need not stop.
	if l.grant.Basis == ticket.NoBasis || l.grant.Basis == ticket.Unpinning && until == 0 {
		return nil
	}
	deadline := &guardpb.Deadline{Group: l.group, Term: term}
	if until != ticket.Forever {
		deadline.Until = durationpb.New(until)
	}
	if l.Confirms(l.grant) {
		deadline.Confirms = l.grant.Serial
	}
	return deadline
}

// Now implements ticket.LeaseMachine.
func (l *lease) Now() time.Duration { return l.r.now }

// Renew implements ticket.LeaseMachine. Most tickets are pinned for good, and cost nothing.
func (l *lease) Renew(to ticket.Key, q ticket.Renewal) {
	if l.grant.Basis == ticket.ByPin || state.IsLapsing(l.r.s.GetSites().GetTickets()[l.group]) {
		return
	}
	out, renewal := &l.r.out, ticketwire.RenewalMessage(l.group, q)
	if question := out.ToArbiters.to(l.r.s, to); question != nil {
		question.Renewals = append(question.Renewals, renewal)
		return
	}
	out.ToSites[string(to)] = append(out.ToSites[string(to)], renewal)
}
