package ticket_test

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var runBroken = flag.Bool("broken", false, "compile each broken variant, and see the simulation find it")

// Each variant leaves one rule out, by replacing a text of the source.
var variants = []struct{ name, file, correct, broken string }{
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

var finding = regexp.MustCompile(`.*VIOLATION.*`)

// TestBrokenVariants checks that each variant still fits the source. With -broken, it runs them.
func TestBrokenVariants(t *testing.T) {
	for _, v := range variants {
		t.Run(v.name, func(t *testing.T) {
			source, err := os.ReadFile(v.file)
			if n := strings.Count(string(source), v.correct); n != 1 {
				t.Fatalf("%s has %q %d times (%v)", v.file, v.correct, n, err)
			}
			if !*runBroken {
				return
			}
			out := testWith(t, v.file, strings.Replace(string(source), v.correct, v.broken, 1))
			if !finding.Match(out) {
				t.Fatalf("the simulation has not found it:\n%s", out)
			}
			t.Logf("%.200s", strings.TrimSpace(string(finding.Find(out))))
		})
	}
}

// testWith runs this package's tests with another text for one file, until the first fails.
func testWith(t *testing.T, file, text string) []byte {
	dir := t.TempDir()
	copied, overlay := filepath.Join(dir, file), filepath.Join(dir, "overlay.json")
	replace, _ := json.Marshal(map[string]any{"Replace": map[string]string{file: copied}})
	for path, content := range map[string][]byte{copied: []byte(text), overlay: replace} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-failfast", ".")
	out, _ := cmd.CombinedOutput() // it should fail
	return out
}
