package files

import (
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func TestSimulation(t *testing.T) {
	const seeds = 150
	seen := map[string]int{}
	for seed := range testkit.Seeds(1, seeds) {
		r := Run(seed)
		if len(r.Findings) > 0 {
			if testkit.Replayed() != 0 {
				t.Log(strings.Join(r.Trace, "\n"))
			}
			t.Fatalf("seed %d: %s", seed, r.Findings[0]) // a broken variant needs no further seeds
		}
		for what, count := range r.Seen {
			seen[what] += count
		}
	}
	t.Log(seen)
	for _, what := range []string{
		"power cut", "pause", "client killed", "server killed", "connection cut", "disk failed", "lost write",
		"name in doubt", "hidden link", "cached attributes", "cached page", "answer ignored", "renewal", "lock",
		"checkpoint", "spare named", "lost name", "cached name", "written behind", "disk full", "held", "evicted",
		"disk stalled", "restore noticed", "release crosses grant",
	} {
		if seen[what] == 0 && testkit.SeedCount(seeds) >= seeds {
			t.Errorf("never seen: %s", what)
		}
	}
}

func TestSeedDecidesAll(t *testing.T) {
	if first, second := Run(7), Run(7); !reflect.DeepEqual(first, second) {
		t.Errorf("two runs differ:\n%v\n%v", first.Seen, second.Seen)
	}
}
