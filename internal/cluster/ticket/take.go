package ticket

import (
	"errors"
	"slices"
)

// How a site gets a ballot, and with it the ticket.

const (
	// voteLife is how long an answer counts as news of a voter.
	voteLife = 2 * TickEvery
	// forceLead puts a forced ballot and term above all that the other side can reach by itself (T13).
	forceLead = 1 << 20
)

// compete takes the next step toward a ballot.
func (s *Site) compete() {
	if !s.isPreparing() && s.needsBallot() && s.wouldWin() {
		s.prepare()
	}
	if !s.isPreparing() {
		return
	}
	// The newest value names the voters: this site may have missed a change (T14).
	if newest := s.Newest(); newest.Setup.Voters.hasMajority(s.hasPromised) {
		s.preparing = Ballot{}
		s.prepared(newest)
	}
}

func (s *Site) isPreparing() bool {
	return s.preparing.Number > 0 && s.preparing == s.record.Promised && !s.record.Highest.above(s.preparing)
}

func (s *Site) hasPromised(voter Key) bool {
	return voter == s.self || s.votes[voter].Promised == s.preparing
}

func (s *Site) needsBallot() bool {
	newest := s.Newest()
	if s.holds() && newest.Holder() == s.self {
		return !s.ownsBallot() || s.record.Highest.above(s.record.Promised)
	}
	return s.mayTake(newest)
}

// Newest returns the newest value that the site knows of. Its own promise may have kept it from accepting that.
func (s *Site) Newest() Value {
	if s.heard.NewerThan(s.record.Accepted.Version) {
		return s.heard
	}
	return s.record.Accepted
}

// mayTake says whether the site wants the next term after a value, and is fit for it (T8).
func (s *Site) mayTake(v Value) bool {
	hasData := v.Lists.have(s.self) || s.wish.AcceptLoss
	return s.wish.Hold && v.State != Pinned && hasData && slices.Contains(v.Setup.Voters.Sites, s.self)
}

// wouldWin asks before the site raises any promise: a voter that has promised backs no renewal of the holder.
func (s *Site) wouldWin() bool {
	newest := s.Newest()
	return s.isWilling(s.self) && newest.Setup.Voters.hasMajority(func(voter Key) bool {
		willing := s.votes[voter].Willing || newest.State == Released // the poll brings the release along
		return voter == s.self || willing && s.hears(voter)
	})
}

func (s *Site) hears(voter Key) bool {
	vote, ever := s.votes[voter]
	return ever && s.machine.Now() < vote.at+voteLife
}

// isRival says whether the site could take over if the holder were lost.
func (s *Site) isRival() bool {
	v := s.record.Accepted
	return s.wish.Hold && v.Holder() != s.self && v.Setup.Voters.hasMajority(func(voter Key) bool {
		return voter == s.self || voter != v.Holder() && s.hears(voter)
	})
}

func (s *Site) prepare() {
	s.preparing = Ballot{Number: s.highestNumber() + 1, Site: s.self}
	s.record.Promised, s.changed = s.preparing, true
	s.pollAll()
}

func (s *Site) highestNumber() uint64 { return max(s.record.Promised.Number, s.record.Highest.Number) }

// prepared writes the first value of a ballot. newest includes all that was ever chosen.
func (s *Site) prepared(newest Value) {
	switch {
	case s.holds() && newest.Version == s.record.Accepted.Version:
		s.write(newest)
	case s.mayTake(newest):
		next := newest
		next.Term, next.State, next.Lists = newest.Term+1, Leased, newest.Lists.forNewTerm()
		if !newest.Lists.have(s.self) {
			next.Lists = newest.Lists.only(s.self)
		}
		s.pinAt = s.machine.Now() + pinAfter
		s.write(next)
	default:
		s.setBasis(NoBasis) // another site has written since
	}
}

// Insist is Force for a site that has the pin and can't have it confirmed. It keeps its ballot, so a takeover that it
// has not heard of still wins, as it does with the replicas. It says whether the site has such a pin.
func (s *Site) Insist() bool {
	r := &s.record
	if !s.ownsBallot() || r.Accepted.State != Pinned || r.Leaving {
		return false
	}
	s.write(r.Accepted)
	s.grant(ByPin)
	s.save()
	return true
}

// Force pins the ticket here without a majority. Until the old holder hears of that, both may serve (T13).
func (s *Site) Force() error {
	next := s.Newest()
	place := slices.Index(next.Setup.Voters.Sites, s.self)
	if place < 0 {
		return errors.New("this site is no voter of the ticket")
	}
	// Each site has numbers of its own, so two sites that are forced get different terms.
	number := max(s.highestNumber(), next.Term) + forceLead
	number += MaxSites - number%MaxSites + uint64(place)
	s.record.Promised = Ballot{Number: number, Site: s.self}
	next.Term, next.State, next.Lists = number, Pinned, next.Lists.only(s.self)
	s.write(next)
	s.grant(ByPin)
	s.save()
	return nil
}
