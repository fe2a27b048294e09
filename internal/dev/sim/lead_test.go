package sim

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func runLeaders(seed uint64, story io.Writer) Result {
	o := Swarm(seed)
	o.Leaders, o.Guests, o.Rich, o.Groups, o.Chores = true, false, false, max(o.Groups, 2), nil
	o.HandOver = false
	// An edit replaces all attributes, and would leave the Leader without its resource.
	o.Schedule = slices.DeleteFunc(o.Schedule, func(f Fault) bool { return strings.HasPrefix(f.Line, "edit g2") })
	return run(o, story, fmt.Sprintf("go test ./internal/dev/sim -run TestLeaderGroups -seed=%d", seed), nil)
}

// The leader's server dies while its node is cut off, and its Leader has a restartLimit.
func TestLeaderIsNotPromotedTwiceByOneOrder(t *testing.T) {
	if r := runLeaders(1799097305160, nil); r.Failure != nil {
		t.Error(r.Report())
	}
}

// TestLeaderGroups runs the faults of ordinary seeds against a database whose followers lag.
func TestLeaderGroups(t *testing.T) {
	const count = 36
	var story io.Writer
	if testkit.Replayed() != 0 {
		story = os.Stdout
	}
	seen := map[string]uint64{}
	for seed := range testkit.Seeds(1, count) {
		r := runLeaders(seed, story)
		if r.Failure != nil {
			t.Errorf("seed %d: %s", seed, r.Report())
		}
		for _, what := range []string{"promoted", "write.acknowledged", "caught.up", "rewound", "loss.allowed"} {
			seen[what] += uint64(r.Cover[what])
		}
	}
	t.Log(seen)
	n := uint64(testkit.SeedCount(count) - 1)
	if seen["promoted"] < 2*n || seen["write.acknowledged"] < 20*n || seen["caught.up"] < n/20 {
		t.Error("too little has happened")
	}
}
