package sim

import (
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

var leaderSeeds = flag.Uint64("sim.leaders", 20, "how many seeds TestLeaderGroups runs")

// TestLeaderGroups runs the faults of ordinary seeds against a database whose followers lag.
func TestLeaderGroups(t *testing.T) {
	first, last, story := uint64(1), *leaderSeeds, io.Writer(nil)
	if *seedFlag != 0 {
		first, last, story = *seedFlag, *seedFlag, os.Stdout
	}
	var promoted, written uint64
	for seed := first; seed <= last; seed++ {
		o := Swarm(seed)
		o.Leaders, o.Guests, o.Rich, o.Groups, o.Chores = true, false, false, max(o.Groups, 2), nil
		o.HandOver = false
		// An edit replaces all attributes, and would leave the Leader without its resource.
		o.Schedule = slices.DeleteFunc(o.Schedule, func(f Fault) bool { return strings.HasPrefix(f.Line, "edit g2") })
		r := run(o, story, fmt.Sprintf("go test ./internal/sim -run TestLeaderGroups -sim.seed=%d", seed), nil)
		if r.Failure != nil {
			t.Errorf("seed %d: %s", seed, r.Report())
		}
		promoted, written = promoted+uint64(r.Cover["promoted"]), written+uint64(r.Cover["write.acknowledged"])
	}
	t.Logf("%d promotions, %d acknowledged writes", promoted, written)
	if n := last - first; promoted < 2*n || written < 20*n {
		t.Error("too little has happened")
	}
}
