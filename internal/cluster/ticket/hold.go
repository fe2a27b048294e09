package ticket

import (
	"errors"
	"maps"
	"time"
)

// What the holder does with its ticket.

// pinAfter is how long no rival must have been heard before the holder pins the ticket (T9).
const pinAfter = 10 * time.Second

// ChangeSetup asks for other voters or times. The site pins the ticket for that. Ask each new leader again, until the
// grant has the setup.
func (s *Site) ChangeSetup(voters Voters, lease, wait time.Duration) error {
	setup := Setup{Voters: voters, Lease: lease, Wait: wait}
	if !s.holds() {
		return errors.New("only the site that has the ticket can change it")
	}
	if err := setup.Check(s.self); err != nil {
		return err
	}
	s.newSetup = &setup
	s.advance()
	return nil
}

// manage takes the holder's next step.
func (s *Site) manage() {
	r := &s.record
	if !s.wish.Hold && !r.Leaving {
		r.Leaving, s.changed = true, true
		s.setBasis(NoBasis)
	}
	if r.Grant.Basis == Unpinning && s.wantsPin() { // the voters have not heard of that yet
		s.setBasis(ByPin)
	}
	if !s.ownsBallot() {
		return
	}
	if !r.Chosen && r.Accepted.Setup.Voters.HasMajority(s.hasAccepted) {
		s.chosen()
	}
	if next, differs := s.nextValue(); differs {
		s.write(next)
	}
}

// hasAccepted ignores answers about a value that the site has replaced (T1).
func (s *Site) hasAccepted(voter Key) bool {
	return voter == s.self || s.votes[voter].Accepted.Version == s.record.Accepted.Version
}

// chosen lets nodes and Primaries act on the accepted value.
func (s *Site) chosen() {
	r := &s.record
	r.Chosen, s.changed = true, true
	switch {
	case r.Leaving:
	case r.Accepted.State == Leased:
		s.grant(ByDeadline)
	case r.Grant.Basis == Unpinning:
		s.grant(Unpinning)
	default:
		s.grant(ByPin)
	}
}

func (s *Site) grant(basis Basis) {
	r, v := &s.record, s.record.Accepted
	g := r.Grant
	if g.Basis != basis || g.Ballot != v.Ballot || g.Setup.Number != v.Setup.Number {
		r.Grant = Grant{Serial: g.Serial + 1, Basis: basis, Ballot: v.Ballot, Term: v.Term, Setup: v.Setup}
	}
	r.Confirmed, s.changed = v.Lists, true
	if basis == ByPin {
		r.Confirmed = r.Asked
	}
}

func (s *Site) wantsPin() bool {
	isListed := func(site Key) bool { return site != s.self && s.record.Asked.Have(site) }
	alone := count(s.record.Accepted.Setup.Voters.Sites, isListed) == 0
	return s.wish.Pin || s.newSetup != nil || alone || s.machine.Now() >= s.pinAt
}

// nextValue returns what the ticket should say now. On the way, it tells the nodes what has to come first.
func (s *Site) nextValue() (next Value, differs bool) {
	r := &s.record
	next = r.Accepted
	next.Lists = r.Asked
	sameSerial := func(a, b List) bool { return a.Serial == b.Serial }
	differs = !maps.EqualFunc(r.Asked, r.Accepted.Lists, sameSerial)
	switch {
	case r.Leaving && r.isSettled(): // T5
		next.State = Released
	case r.Leaving, !r.Chosen:
		return next, differs
	case next.State == Leased && s.wantsPin():
		next.State = Pinned
	case next.State == Leased, !r.isSettled():
		return next, differs
	case s.newSetup != nil: // the old voters have chosen the pin, and no node needs its deadline (T14)
		next.Setup, s.newSetup = *s.newSetup, nil
		next.Setup.Number = r.Accepted.Setup.Number + 1
	case r.Grant.Basis == Unpinning: // no node has the pin any more (T10)
		s.setBasis(ByDeadline)
		next.State = Leased
	case !s.wantsPin():
		s.setBasis(Unpinning)
		return next, differs
	default:
		return next, differs
	}
	return next, true
}
