package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// guestCluster has guests g1 … on n1, and n3 leads.
func guestCluster(t *testing.T, seed uint64, guests int) *script {
	o := Options{
		Seed: seed, Nodes: 3, Links: 2, Groups: guests, Peerinact: time.Second, DiskSync: time.Millisecond,
		Calm: true, Guests: true, HandOver: true,
	}
	s := &script{c: newClusterOf(o, scriptConfiguration(o))}
	s.c.runUntil(3 * time.Second)
	s.c.verbose = &s.story
	return s
}

// Whatever dies at whichever step, the guest ends up running once and nobody has to help. It keeps its memory unless
// the only copy that may run is lost.
func TestDeathAtEachStepOfAHandOver(t *testing.T) {
	steps := []string{"awaiting", "copying", "paused", "loaded", "completed", "committed", "running"}
	before, after := steps[:5], steps[5:]
	for fault, restartsAt := range map[string][]string{
		"crash n1": before, "crash n2": after, "crash leader": nil,
		"kill engine n1": nil, "kill engine n2": nil, "kill engine leader": nil,
		"die g1-a n1": before, "die g1-a n2": steps[6:],
		"cut n1 n2 for 5s": nil, "cut n1 for 5s": before, "cut n2 for 5s": steps[4:],
		"agents n2 online-fails for 1s": nil,
	} {
		for i, step := range steps {
			t.Run(fault+" when "+step, func(t *testing.T) {
				defer useSeed(uint64(i))()
				s := guestCluster(t, uint64(i), 1)
				c, struck := s.c, false
				if strings.Contains(fault, "leader") {
					s.do(t, "silence n1 1s\nwait 3s")
					for range 5 {
						if !c.byName["n3"].engine.IsLeader() {
							s.do(t, "silence n2 1s\nwait 3s\nsilence n1 1s\nwait 3s")
						}
					}
				}
				c.atStep = func(at string) {
					if at == step && !struck {
						struck = true
						c.after(0, func() { _ = c.do(strings.Replace(fault, "leader", leaderOf(c), 1)) })
					}
				}
				s.do(t, "migrate g1 n2\nwait 30s")
				for _, n := range c.nodes {
					_ = n.boot()
				}
				s.do(t, "wait 10s")
				story := s.told()
				switch why := c.check.settled(); {
				case c.failed != nil || why != "" || !struck:
					t.Fatalf("struck %v, broken: %v, unsettled: %s\n%s", struck, c.failed, why, story)
				case strings.Contains(story, "g1-a runs (online)") && !slices.Contains(restartsAt, step):
					t.Fatalf("the guest was started anew\n%s", story)
				}
			})
		}
	}
}

// A cancel leaves the guest running at whichever step it comes, and the next migration works.
func TestCancelAtEachStepOfAHandOver(t *testing.T) {
	for i, step := range []string{"awaiting", "copying", "paused", "loaded", "completed", "committed", "running"} {
		t.Run(step, func(t *testing.T) {
			defer useSeed(uint64(i))()
			s := guestCluster(t, uint64(i), 1)
			c, struck := s.c, false
			c.atStep = func(at string) {
				if at == step && !struck {
					struck = true
					c.after(0, func() { _ = c.do("cancel g1") })
				}
			}
			s.do(t, "agents n1 slow=200ms\nmigrate g1 n2\nwait 10s\nmigrate g1 n3\nwait 10s")
			story := s.told()
			switch why := c.check.settled(); {
			case c.failed != nil || why != "" || !struck:
				t.Fatalf("struck %v, broken: %v, unsettled: %s\n%s", struck, c.failed, why, story)
			case strings.Contains(story, "g1-a runs (online)"):
				t.Fatalf("the guest was started anew\n%s", story)
			case !strings.Contains(story, "to n3 while it ran"):
				t.Fatalf("the second migration has failed\n%s", story)
			}
		})
	}
}

// A node that shuts down does not wait for a guest that it would only have to send back.
func TestStopOfTheTargetEndsAHandOver(t *testing.T) {
	for i, step := range []string{"awaiting", "copying", "paused", "loaded", "completed", "committed", "running"} {
		t.Run(step, func(t *testing.T) {
			defer useSeed(uint64(i))()
			s := guestCluster(t, uint64(i), 1)
			c, struck := s.c, false
			c.atStep = func(at string) {
				if at == step && !struck {
					struck = true
					c.after(0, func() { _ = c.do("stop n2 evacuate") })
				}
			}
			s.do(t, "agents n1 slow=200ms\nmigrate g1 n2\nwait 20s")
			_ = c.byName["n2"].boot()
			s.do(t, "wait 10s")
			story := s.told()
			switch why := c.check.settled(); {
			case c.failed != nil || why != "" || !struck:
				t.Fatalf("struck %v, broken: %v, unsettled: %s\n%s", struck, c.failed, why, story)
			case strings.Contains(story, "g1-a runs (online)"):
				t.Fatalf("the guest was started anew\n%s", story)
			case (step == "awaiting" || step == "copying") && strings.Contains(story, "runs (received)"):
				t.Fatalf("the guest has gone to a node that shuts down\n%s", story)
			}
		})
	}
}

func leaderOf(c *cluster) string {
	return c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.engine != nil && n.engine.IsLeader() })].name
}

// An evacuation moves all guests while they run, two at a time.
func TestEvacuationMigrates(t *testing.T) {
	for _, command := range []string{"evacuate n1", "stop n1 evacuate"} {
		defer useSeed(1)()
		s := guestCluster(t, 1, 7)
		most := 0
		s.c.atStep = func(string) {
			at := 0
			for _, g := range s.c.byName["n1"].host.procs {
				if g.sending != nil {
					at++
				}
			}
			most = max(most, at)
		}
		s.do(t, "agents n1 slow=200ms\n"+command+"\nwait 30s")
		story, ops := s.told(), s.c.check.newest.GetOperations()
		if s.c.failed != nil || most != 2 || strings.Count(story, "runs (received)") != 7 ||
			strings.Contains(story, "runs (online)") ||
			ops[len(ops)-1].GetState() != v1.OperationState_OPERATION_STATE_DONE {
			t.Errorf("%s: %d at once, %v\n%s", command, most, ops, story)
		}
	}
}

// Guests are moved several times a second, slowly, while everything else goes wrong.
func TestHandOversInChaos(t *testing.T) {
	seen := 0
	seeds := []uint64{16} // an await was cancelled while it waited for guard
	for _, seed := range slices.AppendSeq(seeds, testkit.Seeds(0, 3)) {
		o := Swarm(seed)
		o.Guests, o.HandOver = true, true
		r := newRand(seed, "more moves")
		for at := 2 * time.Second; at < o.Chaos; at += between(r, 50*time.Millisecond, 500*time.Millisecond) {
			o.Schedule = append(o.Schedule, Fault{at, fmt.Sprintf("migrate %s %s", aGroup(&o, r), aNode(&o, r))})
			if r.IntN(4) == 0 {
				o.Schedule = append(o.Schedule, Fault{at, "cancel " + aGroup(&o, r)})
			}
		}
		result := Run(o, nil)
		if result.Failure != nil {
			t.Fatalf("seed %d: %v\n%s", seed, result.Failure, result.Tail)
		}
		seen += result.Cover["handover.running"]
	}
	if t.Log(seen, "hand-overs"); seen == 0 {
		t.Error("no guest was handed over")
	}
}
