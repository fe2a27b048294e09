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
	if newest := s.Newest(); newest.Setup.Voters.HasMajority(s.hasPromised) {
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
	hasData := v.Lists.Have(s.self) || s.wish.AcceptLoss || s.wish.OnlyReleased
	isFree := v.State == Leased && !s.wish.OnlyReleased || v.State == Released && !s.wish.OnlyLeased
	return s.wish.Hold && isFree && hasData && slices.Contains(v.Setup.Voters.Sites, s.self)
}

// wouldWin asks before the site raises any promise: a voter that has promised backs no renewal of the holder.
func (s *Site) wouldWin() bool {
	newest := s.Newest()
	return s.isWilling(s.self) && newest.Setup.Voters.HasMajority(func(voter Key) bool {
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
	standsBy := s.wish.Hold && !s.wish.OnlyReleased && v.Holder() != s.self
	return standsBy && v.Setup.Voters.HasMajority(func(voter Key) bool {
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
		if !newest.Lists.Have(s.self) {
			next.Lists = newest.Lists.only(s.self)
		}
		s.pinAt = s.machine.Now() + pinAfter
		if s.wish.Pin {
			next.State, s.pinAt = Pinned, 0
		}
		s.acceptOwn(next)
		s.record.Inherited = newest.State == Leased
		s.pollAll()
	default:
		s.setBasis(NoBasis) // another site has written since
	}
}

// Insist is Force for a holder that can't have its ticket confirmed. It keeps its ballot, so a takeover that it has not
// heard of still wins, as it does with the replicas. It says whether the site is such a holder.
func (s *Site) Insist() bool {
	r := &s.record
	if !s.ownsBallot() || r.Leaving {
		return false
	}
	pinned := r.Accepted
	pinned.State, s.pinAt = Pinned, 0
	s.write(pinned)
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
