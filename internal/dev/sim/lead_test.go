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

var (
	leaderSeeds     = flag.Uint64("sim.leaders", 36, "how many seeds TestLeaderGroups runs")
	firstLeaderSeed = flag.Uint64("sim.leaders.first", 1, "the first of them")
)

// TestLeaderGroups runs the faults of ordinary seeds against a database whose followers lag.
func TestLeaderGroups(t *testing.T) {
	first, last, story := *firstLeaderSeed, *firstLeaderSeed+*leaderSeeds-1, io.Writer(nil)
	if *seedFlag != 0 {
		first, last, story = *seedFlag, *seedFlag, os.Stdout
	}
	seen := map[string]uint64{}
	for seed := first; seed <= last; seed++ {
		o := Swarm(seed)
		o.Leaders, o.Guests, o.Rich, o.Groups, o.Chores = true, false, false, max(o.Groups, 2), nil
		o.HandOver = false
		// An edit replaces all attributes, and would leave the Leader without its resource.
		o.Schedule = slices.DeleteFunc(o.Schedule, func(f Fault) bool { return strings.HasPrefix(f.Line, "edit g2") })
		r := run(o, story, fmt.Sprintf("go test ./internal/dev/sim -run TestLeaderGroups -sim.seed=%d", seed), nil)
		if r.Failure != nil {
			t.Errorf("seed %d: %s", seed, r.Report())
		}
		for _, what := range []string{"promoted", "write.acknowledged", "caught.up", "rewound", "loss.allowed"} {
			seen[what] += uint64(r.Cover[what])
		}
	}
	t.Log(seen)
	if n := last - first; seen["promoted"] < 2*n || seen["write.acknowledged"] < 20*n || seen["caught.up"] < n/20 {
		t.Error("too little has happened")
	}
}
