package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A site that a ticket lists takes over without asking the Primary. So the Primary pledges a member before the ticket
// lists it, and answers no flush without it until the ticket has dropped it: L15.

// pledgePatience is how long flushes wait for the ticket before they fail. A site that can't change its ticket for so
// long has lost it, and the group's processes end only when their requests do.
const pledgePatience = 10 * time.Second

// A pledger is what a Primary has been told of its ticket since it began.
type pledger struct {
	// order is the newest one, or nil. Without one, the pledge gains no member, and loses only those that fail.
	order *replicapb.PledgeOrder
	// endingSince is when the Primary began to wait for the ticket.
	endingSince time.Duration
}

// pledge takes an order, and answers with the pledge that follows from it.
func (r *replica) pledge(o *replicapb.PledgeOrder) *replicapb.Answer {
	r.pledger.order = o
	r.Wake()
	r.waitFor(tick, func() bool { return !r.leading || !r.pledgeIsDue() })
	return &replicapb.Answer{Pledge: r.header.Pledge}
}

func (r *replica) isPledged(member string) bool {
	p := r.header.Pledge
	return slices.Contains(p.GetMembers(), member) || slices.Contains(p.GetEnding(), member)
}

// keepsPledge reports whether the member stays in the pledge. One whose connection has ended gets its time to return.
func (r *replica) keepsPledge(member string) bool {
	l, order := r.link(member), r.pledger.order
	if l == nil || !l.listed || l.synchronous() == protectionOff || order != nil && !order.Wanted {
		return false
	}
	return l.flushBlocker() == "" || l.isRequired() || l.mayReturn()
}

func (r *replica) joinsPledge(l *link) bool {
	return r.pledger.order.GetWanted() && !r.isPledged(l.name) && l.hasAllFlushes() && l.flushBlocker() == "" &&
		r.keepsPledge(l.name)
}

func (r *replica) endingIsConfirmed() bool {
	p := r.header.Pledge
	return len(p.GetEnding()) > 0 && r.pledger.order.GetConfirmed() == p.Id
}

func (r *replica) pledgeIsDue() bool {
	if r.header.Pledge == nil && r.pledger.order == nil {
		return false
	}
	leaves := func(member string) bool { return !r.keepsPledge(member) }
	return r.endingIsConfirmed() || slices.ContainsFunc(r.header.Pledge.GetMembers(), leaves) ||
		slices.ContainsFunc(r.links, r.joinsPledge)
}

// changePledge runs in the fiber that keeps the list, so no member leaves the list while it joins the pledge.
func (r *replica) changePledge() {
	now := r.header.Pledge
	next := &replicapb.Pledge{Id: now.GetId()}
	if !r.endingIsConfirmed() {
		next.Ending = slices.Clone(now.GetEnding())
	}
	if len(next.Ending) == 0 {
		r.pledger.endingSince = r.Loop.Now()
	}
	for _, member := range now.GetMembers() {
		if r.keepsPledge(member) {
			next.Members = append(next.Members, member)
		} else {
			next.Ending = append(next.Ending, member)
		}
	}
	for _, l := range r.links {
		if r.joinsPledge(l) {
			next.Members = append(next.Members, l.name)
		}
	}
	slices.Sort(next.Members)
	if !slices.Equal(next.Members, now.GetMembers()) {
		next.Id = r.random()
	}
	if len(next.Members)+len(next.Ending) == 0 {
		next = nil
	}
	term := r.header.Term
	r.save(func(h *replicapb.Header) {
		if h.Role == primary && h.Term == term {
			h.Pledge = next
		}
	})
}

// lacksPledgedMember reports whether flushes can't wait for a pledged member, because somebody has removed it.
func (r *replica) lacksPledgedMember() bool {
	p := r.header.Pledge
	if p == nil || r.table.Leaving {
		return false
	}
	isGone := func(member string) bool {
		l := r.link(member)
		return l == nil || !l.awaited
	}
	return slices.ContainsFunc(p.Members, isGone) || slices.ContainsFunc(p.Ending, isGone)
}

// byTicket fails the writes that have waited too long for the ticket to drop a member.
func (r *replica) byTicket() throttle {
	for _, member := range r.header.Pledge.GetEnding() {
		l := r.link(member)
		takesFlushes := l != nil && l.awaited && l.flushBlocker() == ""
		if !takesFlushes && !r.table.Leaving && r.Loop.Now() >= r.pledger.endingSince+pledgePatience {
			return throttle{byTicket, member, true}
		}
	}
	return throttle{}
}
