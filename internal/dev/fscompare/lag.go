package fscompare

import "time"

// longestLag is how late another node's change may show, with room for a busy machine.
const longestLag = 5 * time.Second

// lag knows what may be behind, by the differences whose names begin with "late". On one node, nothing is.
type lag struct {
	// hasStored: the program has written to a mapping that it has not synced.
	hasStored [programs]bool
	// hasOldSize: the other node has resized a file since the program has looked at all of its own.
	hasOldSize [programs]bool
	// hasChowned: a program of the node has changed an owner.
	hasChowned [2]bool
	// hasActed: a program of the node has made a call.
	hasActed [2]bool
	// hasOldTimes: some file may have a time other than "now".
	hasOldTimes bool
}

func (l *lag) note(c Call, onXFS answer) {
	for program := range programs {
		if onXFS.Resized && nodeOf(program) != nodeOf(c.Program) {
			l.hasOldSize[program] = true
		}
	}
	l.hasActed[nodeOf(c.Program)] = true
	switch c.Op {
	case "chown", "fchown":
		l.hasChowned[nodeOf(c.Program)] = true
	case "store":
		l.hasStored[c.Program] = true
	case "utimens", "futimens", "put":
		l.hasOldTimes = true
	}
}

// needsCleanPages says whether a call's result depends on when mapped pages are written, also on one node.
func (l *lag) needsCleanPages(c Call) bool {
	switch c.Op {
	case "overfill": // it would take their room
		return true
	case "utimens", "futimens": // by POSIX, a store changes the time at any moment until the next msync
		return true
	case "setcap": // see lostCapabilities
		return true
	case "stat", "fstat":
		return l.hasOldTimes
	}
	return false
}

// catchUp does what the manual asks of programs on two nodes, before the call c.
func (s *sequence) catchUp(c Call) {
	node := nodeOf(c.Program)
	for program, hasStored := range s.lag.hasStored { // lateMappings
		switch {
		case !hasStored, nodeOf(program) == node && !s.lag.needsCleanPages(c):
			continue
		case program%2 == 0:
			s.chore(byRoot(program, "publish", "msync"))
		default:
			s.chore(byRoot(program, "publish", "unlock"))
			// On XFS an unlock leaves the pages dirty, so their next store would not set the time.
			s.xfs.do(byRoot(program, "publish", "msync"))
		}
		s.lag.hasStored[program] = false
	}
	if s.lag.hasOldSize[c.Program] && usesCachedSize(c) { // lateSizes
		s.chore(byRoot(c.Program, "refresh"))
		s.lag.hasOldSize[c.Program] = false
	}
	if c.Op == "flink" && c.User != "root" { // lateLinkRights
		s.chore(byRoot(c.Program, "refresh"))
	}
	switch {
	case !s.lag.hasActed[1-node]:
	case c.has("load", "store"): // lateMappings
		s.awaitEqual(byRoot(c.Program, "load", c.Args[0]))
	case c.has("getcwd", "depth"): // lateParents
		s.awaitEqual(byRoot(c.Program, c.Op, c.Args...))
	}
}

// showOwner lets a new owner use its rights; see lateOwners. What XFS refuses must be refused without this help.
func (s *sequence) showOwner(c Call, onXFS answer) {
	needsOwner := c.has("fchmod", "fchown", "futimens") || c.Op == "setfl" && c.has("O_NOATIME")
	if needsOwner && c.User != "root" && !onXFS.Failed && s.lag.hasChowned[1-nodeOf(c.Program)] {
		s.chore(byRoot(c.Program, "refresh"))
	}
}

// awaitEqual repeats a call that changes nothing. No event tells when the cluster has caught up.
func (s *sequence) awaitEqual(c Call) {
	want := s.xfs.do(c)
	if want.LeftOut {
		return
	}
	got := s.cluster.do(c)
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for began := time.Now(); got.Result != want.Result && time.Since(began) < s.lagLimit; {
		<-poll.C
		got = s.cluster.do(c)
	}
	s.judge(c, want, got)
}
