package sim

import (
	"fmt"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestParentWaitsForStoppedChild: the lease returns before the child's slow monitor has told that guard stopped it.
// Odd seeds lose the quorum for different times, so that other nodes stay and are evicted. With even seeds n1 gets a
// new engine, which has not seen the stop, and restarts in place.
func TestParentWaitsForStoppedChild(t *testing.T) {
	for seed := uint64(1); seed <= 12; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer useSeed(seed)()
			o := Options{Seed: seed, Nodes: 3, Links: 2, Groups: 2, Peerinact: time.Second, DiskSync: time.Millisecond,
				Calm: true}
			cfg := scriptConfiguration(o)
			cfg.Groups[1].DependsOn = []*v1.GroupDependency{{Group: "g1", Category: v1.GroupDependency_ONLINE,
				Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_Rigidity(1 + seed%3)}}
			cfg.Groups[0].Parallel, cfg.Groups[1].Parallel = true, true
			s := &script{c: newClusterOf(o, cfg)}
			s.c.runUntil(5 * time.Second)
			for _, n := range s.c.nodes {
				n.host.service("g1", "g1-a").behaviour.slow = 6 * time.Second
				n.host.service("g1", "g1-b").behaviour.slow = 6 * time.Second
			}
			if seed%2 == 0 {
				s.do(t, "kill engine n1")
				for _, group := range []string{"g1", "g2"} {
					s.c.byName["n1"].host.noteGuardStop(group)
					s.c.byName["n1"].host.kill(group, "by guard, before the new engine's time")
				}
			} else {
				outage := time.Second + time.Duration(seed)*150*time.Millisecond
				s.do(t, fmt.Sprintf("cut n1 for %v\ncut n2 for %[1]v", outage))
			}
			s.do(t, "wait 60s")
			if s.c.failed != nil {
				t.Fatal(s.c.failed)
			}
			for _, n := range s.c.nodes {
				if !n.host.service("g2", "g2-b").alive {
					t.Errorf("the parent has not started again on %s", n.name)
				}
			}
		})
	}
}
