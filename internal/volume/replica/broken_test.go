package replica

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

var variants = []testkit.Variant{
	{"B1 the bunker overwrites what a pledged site lacks", "send.go", " && s.next+r.unit <= s.sendLimit()", ""},
	{"B1 the bunker begins anew under a pledge", "bunker.go", " && !r.pledger.Needs(s.name)", ""},
	{"B1 flushes go on without a pledged bunker", "pledge/pledge.go", "next.Ending = append(next.Ending, member)",
		`if now.Bunkers[member] == "" { next.Ending = append(next.Ending, member) }`},
	{"B1 a site counts as covered below the bunker's floor", "bunker.go", "case l.acked < log.Floor:", "case false:"},
	{"B1 a site that no longer knows of its bunker stays pledged", "pledge/pledge.go",
		"	case m.Bunker() == nil || m.Bunker().Name() != bunker:",
		"	case m.Bunker() == nil:\n		return k.primary.Member(bunker)\n	case false:"},
	{"B2 the replay ends before the bunker has the term", "replay.go",
		"!terms.Of(r.link(name).hello).Is(r.Term()) {", "r == nil && terms.Of(nil).Is(r.Term()) {"},
	{"B2 a ticket does without the bunker", "replay.go", "	case t.byTicket:\n",
		"	case t.byTicket:\n		return nil\n	case false:\n"},
	{"B3 a restart forgets the replay", "recover.go", "		if damaged {\n			r.NoteDamage(h)",
		"		h.Replay = nil\n		if damaged {\n			r.NoteDamage(h)"},
	{"B4 a replay ends when its bunker is gone", "replay.go",
		" && !t.primaryStandsIn() {", " && t.replica.link(replay.Bunker).end != nil {"},
	{"B4 the bunker gives up what only it has", "follow.go", " && r.keptFrom(l.hello) == 0", ""},
	{"E1 a provisional takeover deposes", "election.go", "= present.Number - 1", "= present.Number"},
	{"E2 an election decides any conflict", "election.go", "l.conflict().GetId() == t.conflict", "l.conflict() != nil"},
	{"T6 reads pass the deadline", "volume.go", "reads && r.byDeadline().fails", "false"},
	{"T6 writes pass the deadline", "pledge.go", "t := r.byDeadline(); t.fails", "t := r.byDeadline(); false"},
	{"T15 an older release opens a log with a pledge", "logformat/format.go",
		"b[12:], pledgeVersion", "b[12:], FormatVersion"},
}

func TestBrokenVariants(t *testing.T) {
	testkit.BrokenVariants(t, variants, "Bunker|Elect|Deadline|Pledge", "UNSAFE")
}
