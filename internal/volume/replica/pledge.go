package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A site that a ticket lists takes over without asking the Primary. So the Primary pledges a member before the ticket
// lists it, and answers no flush without it until the ticket has dropped it: L15. For a member that
// relies on a bunker, the flushes wait for that one instead: B1.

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

// guarantor is the link that must have the flushes for a pledged member: its own, or its bunker's. It is nil if a
// change of the configuration has taken that away.
func (r *replica) guarantor(member string) *link {
	l := r.link(member)
	bunker, isCovered := r.header.Pledge.GetBunkers()[member]
	switch {
	case l == nil || !isCovered:
		return l
	case l.bunker() == nil || l.bunker().name != bunker: // the member may no longer know that it needs the bunker
		return nil
	}
	return l.bunker()
}

// pledgeNeeds reports whether flushes must wait for a member, for itself or for one that relies on it.
func (r *replica) pledgeNeeds(member string) bool {
	bunkers := r.header.Pledge.GetBunkers()
	for _, bunker := range bunkers {
		if bunker == member {
			return true
		}
	}
	_, isCovered := bunkers[member]
	return r.isPledged(member) && !isCovered
}

// staysListed reports whether a member takes flushes. One whose connection has ended gets its time to return.
func (l *link) staysListed() bool {
	return l.listed && l.synchronous() != protectionOff && (l.flushBlocker() == "" || l.isRequired() || l.mayReturn())
}

// keepsPledge reports whether the member stays in the pledge.
func (r *replica) keepsPledge(member string) bool {
	l, guarantor, order := r.link(member), r.guarantor(member), r.pledger.order
	if guarantor == nil || !guarantor.staysListed() || order != nil && !order.Wanted {
		return false
	}
	// A Primary that has just started knows nothing of either yet. The takeover itself finds any hole.
	unheard := func(x *link) bool { return x.acked < r.epochEnd && r.Loop.Now() < x.graceUntil }
	return guarantor == l || l.isCovered() || unheard(l) || unheard(guarantor)
}

func (r *replica) joinsPledge(l *link) bool {
	if !r.pledger.order.GetWanted() || r.isPledged(l.name) || l.isBunker() {
		return false
	}
	bunker := l.bunker()
	if bunker == nil {
		return l.hasAllFlushes() && l.flushBlocker() == "" && l.staysListed()
	}
	isNear := r.head.offset-l.acked <= bunker.condition.GetBunker().GetCapacity()/2
	return isNear && l.isCovered() && bunker.flushBlocker() == "" && bunker.staysListed()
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
	next.Bunkers = r.bunkersOf(slices.Concat(next.Members, next.Ending))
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

// bunkersOf the members of the next pledge. A bunker that a member has lost stays lost, whatever is configured later.
func (r *replica) bunkersOf(members []string) map[string]string {
	bunkers := map[string]string{}
	for _, member := range members {
		_, isCovered := r.header.Pledge.GetBunkers()[member]
		switch l := r.link(member); {
		case isCovered && r.guarantor(member) == nil:
			bunkers[member] = ""
		case isCovered:
			bunkers[member] = r.guarantor(member).name
		case !r.isPledged(member) && l.bunker() != nil:
			bunkers[member] = l.bunker().name
		}
	}
	return bunkers
}

// lacksPledgedMember reports whether flushes can't wait for a pledged member, because somebody has removed it.
func (r *replica) lacksPledgedMember() bool {
	p := r.header.Pledge
	if p == nil || r.table.Leaving {
		return false
	}
	isGone := func(member string) bool {
		l := r.guarantor(member)
		return l == nil || !l.awaited
	}
	return slices.ContainsFunc(p.Members, isGone) || slices.ContainsFunc(p.Ending, isGone)
}

// byDeadline fails all requests once a pledged member may have taken over: T6. The pledge itself protects only flushes.
func (r *replica) byDeadline() throttle {
	ticket := r.pledger.order.GetTicket()
	if r.header.Pledge == nil || ticket == "" || r.Expired == nil || !r.Expired(ticket) {
		return throttle{}
	}
	return throttle{byDeadline, ticket, true}
}

// byTicket fails writes after the deadline, and those that have waited too long for the ticket to drop a member.
func (r *replica) byTicket() throttle {
	if t := r.byDeadline(); t.fails {
		return t
	}
	for _, member := range r.header.Pledge.GetEnding() {
		l := r.guarantor(member)
		takesFlushes := l != nil && l.awaited && l.flushBlocker() == ""
		if !takesFlushes && !r.table.Leaving && r.Loop.Now() >= r.pledger.endingSince+pledgePatience {
			return throttle{byTicket, member, true}
		}
	}
	return throttle{}
}
