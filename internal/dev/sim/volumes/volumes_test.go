package volumes

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/sim"
)

// A scenario is a schedule of faults. A time with + counts from the fault before it.
type scenario struct {
	name     string
	shared   bool
	nodes    int
	copies   int
	schedule string
}

// rules of package remote, each with what breaks it where the code does not keep it.
var rules = []scenario{
	{"F1: the master is cut off, and its writes are still on their way to a slow disk when another one takes the group", true, 3, 3,
		"4s volume-slow n2 for 20s; 5s pause n1 for 3s; 12s cut n2 for 3s; 18s pause n1 for 3s"},
	{"F3: connections break while writes are on their way to a slow disk", false, 3, 2,
		"4s volume-slow n1 for 20s; 4s volume-slow n2 for 20s" + strings.Repeat("; +900ms volume-reset n1", 20)},
	{"F5: nodes that use the volume are paused, and replaced", true, 3, 1,
		"5s pause n2 for 3s; 10s pause n3 for 3s; 15s pause n2 for 3s"},
	{"F6: the only disk's machine loses its power, and what was not flushed", false, 3, 1,
		"5s crash n1 for 2s; 9s volume-master n1; 11s crash n1 for 2s; 15s volume-master n1; 17s crash n1 for 2s"},
	{"F8: masters wake from a pause, and a node that uses the volume has not heard of the next one", true, 3, 3,
		"5s volume-vold n3 for 8s; 5s volume-vold n2 for 1ms; 6s pause n1 for 3s; 14s volume-vold n1 for 8s; 15s pause n2 for 3s"},
}

// overlaps of faults, after which the volume must be whole without a person.
var overlaps = []scenario{
	{"vold dies while a write waits for a paused node", false, 3, 2,
		"4s volume-master n1; 6s pause n2 for 3s; +300ms volume-vold n1 for 1s"},
	{"iod keeps a volume while another node is its master, and gets it back", true, 3, 3,
		"4s volume-master n1; 6s volume-vold n1 for 6s; +1ms pause n1 for 3s; 14s volume-master n2; " +
			"16s crash n2 for 4s; 18s volume-agent n1"},
	{"the good copy loses power while the other one catches up", false, 3, 2,
		"5s crash n2 for 2s; 8s volume-slow n2 for 4s; 9s crash n1 for 6s"},
	{"a lease ends while iod and vold are dead", false, 3, 2,
		"4s volume-master n1; 6s cut n1 for 6s; +200ms volume-iod n1 for 3s; +1ms volume-vold n1 for 3s"},
	{"a disk is late, and the other one fails after it has caught up", false, 3, 2,
		"5s volume-late n2 for 6s; +1ms crash n2 for 2s; 20s volume-disk n1 for 3s"},
	{"a disk returns with old contents", false, 3, 2, "5s volume-old n2 for 5s; 18s volume-scrub n1"},
	{"a new vold reads the record of the former master", true, 3, 2,
		"4s volume-master n1; 6s volume-views n2 for 4s; 7s volume-master n2; 9s volume-vold n2 for 1010ms"},
}

// TestRules: each of these fails when its rule is taken out of the code.
func TestRules(t *testing.T) { tell(t, rules, false) }

func TestOverlaps(t *testing.T) { tell(t, overlaps, true) }

func tell(t *testing.T, scenarios []scenario, checksums bool) {
	for _, x := range scenarios {
		for seed := range uint64(10) {
			o := x.options(t, seed+1)
			o.Checksums = checksums
			if r := Run(o, nil); r.Failure != nil {
				t.Errorf("%s, seed %d: %s", x.name, seed+1, r.Report())
				break
			}
		}
	}
}

func (x scenario) options(t *testing.T, seed uint64) Options {
	o := Options{Shared: x.shared, Copies: x.copies}
	o.Options = sim.Options{
		Seed: seed, Nodes: x.nodes, Links: 1, Peerinact: time.Second, DiskSync: time.Millisecond,
		Chaos: 24 * time.Second,
	}
	for line := range strings.SplitSeq(x.schedule, "; ") {
		at, fault, _ := strings.Cut(line, " ")
		when, err := time.ParseDuration(at)
		if err != nil {
			t.Fatal(err)
		}
		if at[0] == '+' { // after the last one
			when += o.Schedule[len(o.Schedule)-1].At
		}
		o.Schedule = append(o.Schedule, sim.Fault{At: when, Line: fault})
	}
	return o
}

// TestSeeds runs the same seeds each time; make explore has fresh ones.
func TestSeeds(t *testing.T) {
	cover := map[string]int{}
	seeds := []uint64{ // that have found something
		196, 254, 273, 300, 487, 814, 1337, 480415141336, 1063811303091, 222775240829, 260667776739,
		937042091237, 416895155272, 416895155879, 299517828329, 1042682288283, 1042682288332,
		1042682288679, 234876349962, 234876351245, 798924527745, 751215773409, 991994225939,
		1798317838421, 1798317838800,
	}
	for seed := range uint64(25) {
		seeds = append(seeds, seed+1)
	}
	for _, seed := range seeds {
		r := Run(Swarm(seed), nil)
		if r.Failure != nil {
			t.Error(r.Report())
		}
		for k, n := range r.Cover {
			cover[k] += n
		}
	}
	if missing := Unseen(cover); len(missing) > 0 {
		t.Errorf("never happened: %v", missing)
	}
}

// TestDeterminism: a seed is a story, the whole of it.
func TestDeterminism(t *testing.T) {
	for seed := range uint64(4) {
		if a, b := Run(Swarm(seed), nil), Run(Swarm(seed), nil); a.Hash != b.Hash {
			t.Errorf("seed %d told two stories, %016x and %016x", seed, a.Hash, b.Hash)
		}
	}
}
