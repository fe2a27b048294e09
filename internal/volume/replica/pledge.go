package replica

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/pledge"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// The Primary's side of package pledge.

// orderPledge takes an order, and answers with the pledge that follows from it.
func (r *replica) orderPledge(o *replicapb.PledgeOrder) *replicapb.Answer {
	r.pledger.Take(o)
	r.Wake()
	r.waitFor(tick, func() bool { return !r.leading || !r.pledger.IsDue() })
	return &replicapb.Answer{Pledge: r.Header().Pledge}
}

// byDeadline fails all requests once a pledged member may have taken over: T6. The pledge itself protects only flushes.
func (r *replica) byDeadline() throttle {
	ticket := r.pledger.Ticket()
	if r.Header().Pledge == nil || ticket == "" || r.Expired == nil || !r.Expired(ticket) {
		return throttle{}
	}
	return throttle{byDeadline, ticket, true}
}

// byTicket fails writes after the deadline, and those that have waited too long for the ticket to drop a member.
func (r *replica) byTicket() throttle {
	if t := r.byDeadline(); t.fails {
		return t
	}
	if member := r.pledger.Overdue(); member != "" && !r.table.Leaving {
		return throttle{byTicket, member, true}
	}
	return throttle{}
}

// changePledge runs in the fiber that keeps the list, so no member leaves the list while it joins the pledge.
func (r *replica) changePledge() {
	next, term := r.pledger.Next(), r.Header().Term
	r.save(func(h *replicapb.Header) {
		if h.Role == primary && h.Term == term {
			h.Pledge = next
		}
	})
}

func (r *replica) lacksPledgedMember() bool { return !r.table.Leaving && r.pledger.LacksMember() }

// pledgingPrimary implements [pledge.Primary].
type pledgingPrimary struct{ r *replica }

func (p pledgingPrimary) Pledge() *replicapb.Pledge        { return p.r.Header().Pledge }
func (p pledgingPrimary) Member(name string) pledge.Member { return forPledge(p.r.link(name)) }
func (p pledgingPrimary) Now() time.Duration               { return p.r.Loop.Now() }
func (p pledgingPrimary) Random() uint64                   { return p.r.random() }

func (p pledgingPrimary) MemberAt(i int) pledge.Member {
	if i >= len(p.r.links) {
		return nil
	}
	return pledgedLink{p.r.links[i]}
}

// pledgedLink implements [pledge.Member].
type pledgedLink struct{ *link }

func forPledge(l *link) pledge.Member {
	if l == nil {
		return nil
	}
	return pledgedLink{l}
}

func (l pledgedLink) Name() string          { return l.name }
func (l pledgedLink) Bunker() pledge.Member { return forPledge(l.bunker()) }
func (l pledgedLink) Awaited() bool         { return l.awaited }
func (l pledgedLink) Answers() bool         { return l.flushBlocker() == "" }
func (l pledgedLink) Covered() bool         { return l.isCovered() }

func (l pledgedLink) StaysListed() bool {
	return l.listed && l.synchronous() != protectionOff && (l.Answers() || l.isRequired() || l.mayReturn())
}

func (l pledgedLink) Unheard() bool {
	return l.acked < l.replica.epochEnd && l.replica.Loop.Now() < l.graceUntil
}

func (l pledgedLink) Qualifies() bool {
	if l.isBunker() {
		return false
	}
	if l.bunker() == nil {
		return l.hasAllFlushes() && l.Answers() && l.StaysListed()
	}
	bunker := pledgedLink{l.bunker()}
	isNear := l.replica.Head().Offset-l.acked <= bunker.condition.GetBunker().GetCapacity()/2
	return isNear && l.Covered() && bunker.Answers() && bunker.StaysListed()
}
