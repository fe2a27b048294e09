package ticket_test

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

var variants = []testkit.Variant{
	{"T1 a message overtakes its save", "voter.go", "if v.record.Serial == v.durable.Serial {", "if true {"},
	{"T1 an answer about a replaced value counts", "hold.go",
		"Accepted.Version == s.record.Accepted.Version", "Accepted.Ballot == s.record.Accepted.Ballot"},
	{"T1 one of three arbiters is a vote", "setup.go",
		"2*count(v.Arbiters, agrees) > len(v.Arbiters)", "count(v.Arbiters, agrees) > 0"},
	{"T1 a promise binds nothing", "record.go", "r.Promised.above(v.Ballot) || ", ""},
	{"T2 the lease counts from the answer", "lease.go",
		"sent+l.grant.Setup.Lease)", "l.machine.Now()+l.grant.Setup.Lease)"},
	{"T3 a renewal ignores a promise", "record.go", " && r.Promised == q.Ballot", ""},
	{"T4 voters do not wait", "voter.go", "return v.machine.Now() >= v.waitUntil", "return true"},
	{"T4 the wait is only the lease", "voter.go", "Accepted.Setup.Wait)", "Accepted.Setup.Lease)"},
	{"T4 a restart forgets the wait", "voter.go", "v.startWait() // its predecessor", "//"},
	{"T4 a deposed leader acknowledges", "world_test.go", "if !x.isCurrent() { // a quorum", "if false { //"},
	{"T4 a renewal passes a promise that is being saved", "voter.go", "v.record.backs(q) && ", ""},
	{"T5 the holder votes for others", "voter.go", " && v.record.mayServe():", " && false:"},
	{"T5 the release comes before the stop", "hold.go", "case r.Leaving && r.isSettled():", "case r.Leaving:"},
	{"T7 a list changes without a majority", "site.go", "if r.Grant.Basis == ByPin {", "if true {"},
	{"T7 a stale request counts", "site.go", "list.Serial <= r.Asked", "list.Serial == r.Asked"},
	{"T7 a request of an earlier term counts", "site.go", " || term != r.Accepted.Term", ""},
	{"T8 a site takes it without a place on the list", "take.go",
		"v.Lists.Have(s.self) || s.wish.AcceptLoss", "true"},
	{"T8 a site prepares without asking", "take.go", " && s.wouldWin() {", " {"},
	{"T9 the holder never pins", "hold.go", " || alone || s.machine.Now() >= s.pinAt", " || alone && false"},
	{"T9 nodes get the pin before it is chosen", "hold.go",
		"next.State = Pinned", "next.State = Pinned; s.setBasis(ByPin)"},
	{"T9 a pinned ticket is taken", "take.go", "isFree := v.State == Leased", "isFree := v.State != Released"},
	{"T10 the pin ends before the nodes confirm", "hold.go",
		"case next.State == Leased, !r.isSettled():", "case next.State == Leased:"},
	{"T10 the site relies on a pin that it has offered to end", "hold.go", "s.setBasis(ByDeadline)", ""},
	{"T10 a restarted node takes the pin back", "lease.go",
		"g.Basis == Unpinning && l.pinned", "g.Basis == Unpinning"},
	{"T11 voters wait after a release", "voter.go", ", value.State == Released:", ":"},
	{"T11 a release is taken back in the same term", "site.go", " && s.record.Accepted.State != Released", ""},
	{"T12 a returning site trusts its pin", "site_test.go", "	p.lostQuorum = true\n", ""},
	{"T13 force raises the ballot by little", "take.go", "forceLead = 1 << 20", "forceLead = 0"},
	{"T14 the voters change without a pin", "hold.go", "s.newSetup = &setup",
		"setup.Number = s.record.Accepted.Setup.Number + 1; v := s.record.Accepted; v.Setup = setup; s.write(v)"},
	{"T14 a deadline outlives its setup", "lease.go", " || g.Setup.Number != l.grant.Setup.Number {", " {"},
}

func TestBrokenVariants(t *testing.T) { testkit.BrokenVariants(t, variants, ".", "VIOLATION") }
