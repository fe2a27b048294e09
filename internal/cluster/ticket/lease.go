package ticket

import (
	"math"
	"time"
)

// Forever is the deadline of a node that has the pin.
const Forever = time.Duration(math.MaxInt64)

// LeaseMachine is what a Lease needs of its node.
type LeaseMachine interface {
	// Now is monotonic, and counts the time of a suspended machine.
	Now() time.Duration
	// Renew sends a renewal. No acknowledgement may reach the node after a reboot, which resets its clock.
	Renew(to Key, q Renewal)
}

// A Lease is one node's right to serve a ticket. The node must also have its lease in its own cluster, which stands
// for that cluster's vote (T2).
type Lease struct {
	site    Key
	machine LeaseMachine
	grant   Grant
	pinned  bool
	// acknowledged has the time at which each voter's newest acknowledged renewal was sent.
	acknowledged map[Key]time.Duration
	deadline     time.Duration
}

// NewLease returns a lease that allows nothing yet.
func NewLease(site Key, m LeaseMachine) *Lease {
	return &Lease{site: site, machine: m, acknowledged: map[Key]time.Duration{}}
}

// SetGrant takes the grant of a committed record. A node that has restarted must give none that is older than one
// which it has confirmed.
func (l *Lease) SetGrant(g Grant) {
	if g.Serial <= l.grant.Serial {
		return
	}
	if g.Term != l.grant.Term {
		l.pinned = false
	}
	if g.Basis == NoBasis || g.Term != l.grant.Term || g.Setup.Number != l.grant.Setup.Number {
		clear(l.acknowledged)
		l.deadline = 0
	}
	l.grant = g
	l.pinned = g.Basis == ByPin || g.Basis == Unpinning && l.pinned
	l.Tick()
}

// Tick renews the lease. A node with the pin renews too, so that it has a deadline when the pin ends.
func (l *Lease) Tick() {
	if l.grant.Basis == NoBasis {
		return
	}
	g := l.grant
	q := Renewal{Ballot: g.Ballot, Term: g.Term, Setup: g.Setup.Number, Sent: l.machine.Now()}
	for _, voter := range g.Setup.Voters.others(l.site) {
		l.machine.Renew(voter, q)
	}
	l.extend(q.Sent) // the site may be its own majority
}

// Acknowledged takes a renewal that a voter has sent back.
func (l *Lease) Acknowledged(from Key, q Renewal) {
	if l.grant.Basis == NoBasis || q.Term != l.grant.Term || q.Setup != l.grant.Setup.Number {
		return
	}
	l.acknowledged[from] = max(l.acknowledged[from], q.Sent)
	l.extend(q.Sent)
}

// extend moves the deadline if a majority has acknowledged renewals that were sent at this time or later.
func (l *Lease) extend(sent time.Duration) {
	agrees := func(voter Key) bool {
		at, ever := l.acknowledged[voter]
		return voter == l.site || ever && at >= sent
	}
	if !l.grant.Setup.Voters.HasMajority(agrees) {
		return
	}
	l.deadline = max(l.deadline, sent+l.grant.Setup.Lease)
	// With less time than that, the next renewal could come too late.
	if l.grant.Basis == Unpinning && l.deadline > l.machine.Now()+l.grant.Setup.Lease/2 {
		l.pinned = false
	}
}

// Deadline is when the node must stop serving this term. It may have passed.
func (l *Lease) Deadline() (term uint64, deadline time.Duration) {
	if l.pinned {
		return l.grant.Term, Forever
	}
	return l.grant.Term, l.deadline
}

// Confirms says whether the node may confirm a grant, once guard and iod have its deadline. For a grant without a
// basis, its groups must also have stopped.
func (l *Lease) Confirms(g Grant) bool {
	return l.grant.Serial == g.Serial && l.pinned == (g.Basis == ByPin)
}
