package ticket

import (
	"maps"
	"time"
)

// SiteMachine is what a Site needs of its cluster. Save commits to the cluster's log.
type SiteMachine interface {
	VoterMachine
	Poll(to Key, p Poll)
}

// A Wish is what the cluster's planner wants of a ticket.
type Wish struct {
	// Hold: the site can run the groups, and should. Without it a holder releases the ticket, so keep it until the
	// replicas are ready for a planned move (T11).
	Hold bool
	// Pin: no other site may take the ticket by itself.
	Pin bool
	// AcceptLoss: a person has allowed the site to take it without a place on the lists (T13).
	AcceptLoss bool
	// OnlyReleased: the site takes a ticket only after a release. It then needs no place on the lists, because its
	// replicas get their roles from the old Primaries.
	OnlyReleased bool
	// OnlyLeased: the site stands by for the loss of the holder, and leaves a released ticket to others.
	OnlyLeased bool
}

// A Site is a cluster's voter, and writes the ticket. Make a new one for each leader, when that has applied all earlier
// entries of the log. Nodes and Primaries read the committed record.
type Site struct {
	*Voter
	machine SiteMachine
	wish    Wish
	// votes has the last answer of each voter.
	votes map[Key]heardVote
	// heard is the newest value in any answer.
	heard Value
	// preparing is the ballot for which the site collects promises.
	preparing Ballot
	// pinAt is when the holder stops counting on a rival.
	pinAt time.Duration
	// newSetup is a change that a person has asked for; nil: none.
	newSetup *Setup
}

type heardVote struct {
	Vote
	at time.Duration
}

// NewSite continues with the newest committed record. Its first wish takes effect at its first event.
func NewSite(self Key, r Record, w Wish, m SiteMachine) *Site {
	s := &Site{Voter: NewVoter(self, r, m), machine: m, wish: w, votes: map[Key]heardVote{}}
	if r.Grant.Basis != ByPin {
		s.pinAt = m.Now() + pinAfter
	}
	return s
}

// SetWish replaces the planner's wish.
func (s *Site) SetWish(w Wish) {
	s.wish = w
	s.advance()
}

// Tick polls all voters.
func (s *Site) Tick() {
	s.advance()
	s.pollAll()
}

// Poll takes another site's poll.
func (s *Site) Poll(from Key, p Poll) {
	s.Voter.Poll(from, p)
	if p.Rival && s.record.Asked.Have(from) {
		s.pinAt = s.machine.Now() + pinAfter
	}
	s.advance()
}

// Vote takes the answer to a poll.
func (s *Site) Vote(from Key, v Vote) {
	s.votes[from] = heardVote{v, s.machine.Now()}
	if v.Accepted.NewerThan(s.heard.Version) {
		s.heard = v.Accepted
	}
	s.accept(v.Accepted)
	if v.Promised.above(s.record.Highest) && v.Promised.above(s.record.Promised) {
		s.record.Highest, s.changed = v.Promised, true
	}
	s.advance()
}

// Settle tells that each node has confirmed a grant, or is proven stopped. See [Lease.Confirms].
func (s *Site) Settle(grant uint64) {
	if grant > s.record.Settled {
		s.record.Settled, s.changed = grant, true
	}
	s.advance()
}

// SetList takes a Primary's request. The Primary repeats it until the record confirms its serial in its term (T7).
func (s *Site) SetList(replica string, term uint64, list List) {
	r := &s.record
	if !s.holds() || term != r.Accepted.Term || list.Serial <= r.Asked[replica].Serial {
		return
	}
	asked := Lists{}
	maps.Copy(asked, r.Asked)
	asked[replica] = list
	r.Asked, s.changed = asked, true
	if r.Grant.Basis == ByPin { // nobody can take the ticket by its lists (T9)
		r.Confirmed = asked
	}
	s.advance()
}

// Doubt stops the site until a majority has confirmed its ticket again. Call it after a cold start or a lost quorum,
// before any node gets its grant: a person may have forced the ticket meanwhile (T12).
func (s *Site) Doubt() {
	s.setBasis(NoBasis)
	if s.ownsBallot() {
		s.write(s.record.Accepted)
	}
	s.advance()
}

// advance does what is due, and saves the result.
func (s *Site) advance() {
	s.compete()
	if s.holds() {
		s.manage()
	}
	s.save()
}

// holds says whether the ticket is this site's, as far as it knows.
func (s *Site) holds() bool {
	return s.record.Accepted.Holder() == s.self && s.record.Accepted.State != Released
}

// ownsBallot says whether the site may write another revision.
func (s *Site) ownsBallot() bool { return s.holds() && s.record.Promised == s.record.Accepted.Ballot }

func (s *Site) setBasis(basis Basis) {
	if s.record.Grant.Basis != basis {
		s.record.setBasis(basis)
		s.changed = true
	}
}

// write accepts a value of the site's own, and offers it to all voters.
func (s *Site) write(v Value) {
	s.acceptOwn(v)
	s.pollAll()
}

// acceptOwn accepts a value under the ballot that the site has promised itself.
func (s *Site) acceptOwn(v Value) {
	v.Version = Version{Ballot: s.record.Promised, Revision: v.Revision + 1}
	s.accept(v)
}

func (s *Site) pollAll() {
	p := Poll{Value: s.record.Accepted, Rival: s.isRival()}
	if s.isPreparing() {
		p.Prepare = s.preparing
	}
	voters := s.Newest().Setup.Voters.others(s.self)
	s.whenDurable(func() {
		for _, voter := range voters {
			s.machine.Poll(voter, p)
		}
	})
}
