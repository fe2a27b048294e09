// Package pledge decides for which members a Primary's flushes must wait because of a ticket.
//
// A site that a ticket lists takes over without asking the Primary. So the Primary pledges a member before the ticket
// lists it, and answers no flush without it until the ticket has dropped it: the rule L15 of package replica. For a
// member that relies on a bunker, the flushes wait for that one instead: B1.
package pledge

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Patience is how long flushes wait for the ticket before they fail. A site that can't change its ticket for so long
// has lost it, and the group's processes end only when their requests do.
const Patience = 10 * time.Second

// A Member is another one, as the Primary sees it. Equal values are the same member.
type Member interface {
	Name() string
	// Bunker is the one that it relies on, or nil.
	Bunker() Member
	// Awaited reports whether flushes wait for it, and Answers whether nothing keeps it from taking them.
	Awaited() bool
	Answers() bool
	// StaysListed reports whether it takes flushes, or still has time to return.
	StaysListed() bool
	// Covered reports whether its bunker has all that it lacks.
	Covered() bool
	// Unheard reports whether the Primary has just started, and knows nothing of it yet.
	Unheard() bool
	// Qualifies reports whether it could take over with all flushes, alone or through its bunker.
	Qualifies() bool
}

// A Primary is the member at this site.
type Primary interface {
	// Pledge is the durable one, or nil.
	Pledge() *replicapb.Pledge
	// Member returns nil if there is none of that name. MemberAt goes by their order, and returns nil after the last.
	Member(name string) Member
	MemberAt(i int) Member
	Now() time.Duration
	Random() uint64
}

// A Keeper has what a Primary has been told of its ticket since it began.
type Keeper struct {
	primary Primary
	// order is the newest one, or nil. Without one, the pledge gains no member, and loses only those that fail.
	order *replicapb.PledgeOrder
	// endingSince is when the Primary began to wait for the ticket.
	endingSince time.Duration
}

// New returns a keeper without an order.
func New(p Primary) Keeper { return Keeper{primary: p, endingSince: p.Now()} }

// Take an order.
func (k *Keeper) Take(o *replicapb.PledgeOrder) { k.order = o }

// Ticket is the name in the newest order, or "".
func (k *Keeper) Ticket() string { return k.order.GetTicket() }

func (k *Keeper) has(member string) bool {
	p := k.primary.Pledge()
	return slices.Contains(p.GetMembers(), member) || slices.Contains(p.GetEnding(), member)
}

// guarantor must have the flushes for a pledged member: it is that one, or its bunker. It is nil if a change of the
// configuration has taken that away.
func (k *Keeper) guarantor(member string) Member {
	m := k.primary.Member(member)
	bunker, isCovered := k.primary.Pledge().GetBunkers()[member]
	switch {
	case m == nil || !isCovered:
		return m
	case m.Bunker() == nil || m.Bunker().Name() != bunker: // the member may no longer know that it needs the bunker
		return nil
	}
	return m.Bunker()
}

// Needs reports whether flushes must wait for a member, for itself or for one that relies on it.
func (k *Keeper) Needs(member string) bool {
	bunkers := k.primary.Pledge().GetBunkers()
	for _, bunker := range bunkers {
		if bunker == member {
			return true
		}
	}
	_, isCovered := bunkers[member]
	return k.has(member) && !isCovered
}

// keeps reports whether the member stays in the pledge.
func (k *Keeper) keeps(member string) bool {
	m, guarantor := k.primary.Member(member), k.guarantor(member)
	if guarantor == nil || !guarantor.StaysListed() || k.order != nil && !k.order.Wanted {
		return false
	}
	return guarantor == m || m.Covered() || m.Unheard() || guarantor.Unheard() // the takeover itself finds any hole
}

func (k *Keeper) joining() (names []string) {
	if !k.order.GetWanted() {
		return nil
	}
	for i := 0; k.primary.MemberAt(i) != nil; i++ {
		if m := k.primary.MemberAt(i); !k.has(m.Name()) && m.Qualifies() {
			names = append(names, m.Name())
		}
	}
	return names
}

func (k *Keeper) endingIsConfirmed() bool {
	p := k.primary.Pledge()
	return len(p.GetEnding()) > 0 && k.order.GetConfirmed() == p.Id
}

// IsDue reports whether the pledge must change.
func (k *Keeper) IsDue() bool {
	p := k.primary.Pledge()
	if p == nil && k.order == nil {
		return false
	}
	leaves := func(member string) bool { return !k.keeps(member) }
	return k.endingIsConfirmed() || slices.ContainsFunc(p.GetMembers(), leaves) || len(k.joining()) > 0
}

// Next returns the pledge that the Primary must make durable now, or nil for none.
func (k *Keeper) Next() *replicapb.Pledge {
	now := k.primary.Pledge()
	next := &replicapb.Pledge{Id: now.GetId()}
	if !k.endingIsConfirmed() {
		next.Ending = slices.Clone(now.GetEnding())
	}
	if len(next.Ending) == 0 {
		k.endingSince = k.primary.Now()
	}
	for _, member := range now.GetMembers() {
		if k.keeps(member) {
			next.Members = append(next.Members, member)
		} else {
			next.Ending = append(next.Ending, member)
		}
	}
	next.Members = append(next.Members, k.joining()...)
	slices.Sort(next.Members)
	next.Bunkers = k.bunkersOf(slices.Concat(next.Members, next.Ending))
	if !slices.Equal(next.Members, now.GetMembers()) {
		next.Id = k.primary.Random()
	}
	if len(next.Members)+len(next.Ending) == 0 {
		return nil
	}
	return next
}

// bunkersOf the members of the next pledge. A bunker that a member has lost stays lost, whatever is configured later.
func (k *Keeper) bunkersOf(members []string) map[string]string {
	bunkers := map[string]string{}
	for _, member := range members {
		_, isCovered := k.primary.Pledge().GetBunkers()[member]
		switch m := k.primary.Member(member); {
		case isCovered && k.guarantor(member) == nil:
			bunkers[member] = ""
		case isCovered:
			bunkers[member] = k.guarantor(member).Name()
		case !k.has(member) && m.Bunker() != nil:
			bunkers[member] = m.Bunker().Name()
		}
	}
	return bunkers
}

// LacksMember reports whether flushes can't wait for a pledged member, because somebody has removed it.
func (k *Keeper) LacksMember() bool {
	p := k.primary.Pledge()
	isGone := func(member string) bool {
		m := k.guarantor(member)
		return m == nil || !m.Awaited()
	}
	return slices.ContainsFunc(p.GetMembers(), isGone) || slices.ContainsFunc(p.GetEnding(), isGone)
}

// Overdue names a member that takes no flushes, and that the ticket has failed to drop in time, or returns "".
func (k *Keeper) Overdue() string {
	for _, member := range k.primary.Pledge().GetEnding() {
		m := k.guarantor(member)
		takesFlushes := m != nil && m.Awaited() && m.Answers()
		if !takesFlushes && k.primary.Now() >= k.endingSince+Patience {
			return member
		}
	}
	return ""
}
