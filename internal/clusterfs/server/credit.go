package server

import (
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A client with a credit answers small changes before the server has seen them, so they must not fail. The server gives
// credit only while the disk has room for that of all sessions, and takes it back before anybody uses that room.

const (
	// margin stays free beside the credits. XFS needs room for each transaction.
	margin = 32 << 20
	// measureEvery so many bytes of costs, so that errors of the estimate do not add up.
	measureEvery = 4 << 20
	// nearlyFull is the free space at which XFS may begin to refuse.
	nearlyFull = 1 << 20
	// leaveTime is how long clients need to find out that none of their programs holds a deleted file.
	leaveTime = 2 * time.Second
)

type creditState uint8

const (
	noCredit creditState = iota
	granted
	recalled
	// repeating: a new connection brings what the one before may have written behind.
	repeating
)

// outstanding: the disk may lack a change that a program takes for done.
var outstanding = []creditState{granted, recalled, repeating}

// space is the server's account of its disk.
type space struct {
	// free is at most what the disk has, and admitted what the changes under way may take of it.
	free, admitted int64
	// spent only rises. The last measurement began at measuredAt.
	spent, measuredAt int64
	// limited: a change may fail although there is room.
	limited   bool
	measuring bool
	// recalling counts the procedures that wait for all credits.
	recalling int
	// backlogs counts the connections whose changes wait in order.
	backlogs int
	// leaving are deleted files, each with the time by which it is freed unless a program holds it.
	leaving  map[fs.Handle]time.Duration
	unhiding int
}

func (s *Server) isAmple() bool {
	return !s.limited && s.free-s.admitted >= margin+int64(len(s.sessions))*fs.Credit
}

// measure the disk. One at a time, so that no old answer replaces a newer one.
func (s *Server) measure() {
	s.Until(func() bool { return !s.measuring })
	s.measuring = true
	s.measuredAt = s.spent
	var free int64
	var limited bool
	s.onDisk(func() { free, limited = s.Disk.Free() })
	s.free, s.limited = free-(s.spent-s.measuredAt), limited
	s.measuring = false
}

// admit waits until a change may use the disk. It reports false if its connection has ended first: the next one must
// begin before that session's credit can return. Call spend in either case.
func (s *Server) admit(asker *Conn, c *fspb.Change, cost int64) bool {
	s.admitted += cost
	if !s.isAmple() || s.spent-s.measuredAt >= measureEvery {
		s.measure()
	}
	switch {
	case s.isAmple():
		return true
	case c.GetBehind(): // its own credit returns only after it
		s.recallCredits()
		return true
	case c.GetRepeated(): // two sessions that repeat would wait for each other
		return s.awaitCredits(asker, granted, recalled)
	}
	if !s.awaitCredits(asker, outstanding...) {
		return false
	}
	if c.GetRemove() == nil {
		s.awaitLeavers()
	}
	return true
}

func (s *Server) spend(cost int64) {
	s.admitted -= cost
	s.free -= cost
	s.spent += cost
}

// admitsAtOnce says whether a small change is sure to wait for no client and no flush.
func (s *Server) admitsAtOnce() bool {
	return !s.anyCredit(outstanding) && len(s.leaving) == 0 && !s.measuring && !s.needsFreedSpace()
}

// offerCredit says whether the reply to a change gives its client a credit.
func (s *Server) offerCredit(c *Conn) bool {
	if c.closed || c.version < fs.Version || c.session.credit != noCredit {
		return false
	}
	if s.holds > 0 || s.recalling > 0 || !s.isAmple() {
		return false
	}
	c.session.credit = granted
	return true
}

func (s *Server) anyCredit(states []creditState) bool {
	for _, n := range s.sessions {
		if slices.Contains(states, n.credit) {
			return true
		}
	}
	return false
}

// recallCredits does not wait. A credit whose connection has ended returns with the recovery of the next.
func (s *Server) recallCredits() {
	for _, n := range s.sortedSessions() {
		if n.credit == granted {
			n.credit = recalled
			s.notify(n, &fspb.Notice{Kind: &fspb.Notice_RecallCredit{RecallCredit: &fspb.Empty{}}})
		}
	}
}

// awaitCredits waits until no session's credit is in some states. It reports false if the asker's connection or the
// service has ended. The asker may be nil.
func (s *Server) awaitCredits(asker *Conn, states ...creditState) bool {
	ended := func() bool { return s.stopped || asker != nil && asker.closed }
	s.recalling++
	s.recallCredits()
	s.Until(func() bool { return !s.anyCredit(states) || ended() })
	s.recalling--
	return !ended()
}

// expectSpace notes a deleted file that a hidden link still keeps.
func (s *Server) expectSpace(h fs.Handle) {
	if s.leaving == nil {
		s.leaving = map[fs.Handle]time.Duration{}
	}
	s.leaving[h] = s.Now() + leaveTime
}

// awaitLeavers is for a program that has deleted files to make room.
func (s *Server) awaitLeavers() {
	fs.UntilWithin(s, leaveTime, func() bool { return s.unhiding == 0 })
	if s.free-s.admitted >= nearlyFull {
		return
	}
	maps.DeleteFunc(s.leaving, func(_ fs.Handle, due time.Duration) bool { return due <= s.Now() })
	if len(s.leaving) > 0 {
		last := slices.Max(slices.Collect(maps.Values(s.leaving)))
		fs.UntilWithin(s, last-s.Now(), func() bool { return len(s.leaving) == 0 })
	}
}
