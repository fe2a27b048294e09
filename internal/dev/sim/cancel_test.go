package sim

import (
	"fmt"
	"strings"
	"testing"
)

// At whichever step an evacuation is cancelled, the guest is not started anew. Early on it stays.
func TestCancelAtEachStepOfAnEvacuation(t *testing.T) {
	for i, step := range []string{"awaiting", "copying", "paused", "loaded", "completed", "committed", "running"} {
		t.Run(step, func(t *testing.T) {
			defer useSeed(uint64(i))()
			s := guestCluster(t, uint64(i), 1)
			c, struck := s.c, false
			c.atStep = func(at string) {
				if at == step && !struck {
					struck = true
					c.after(0, func() { _ = c.do("cancel-operation 1") })
				}
			}
			s.do(t, "agents n1 slow=200ms\nevacuate n1\nwait 10s")
			story := s.told()
			switch why := c.check.settled(); {
			case c.failed != nil || why != "" || !struck:
				t.Fatalf("struck %v, broken: %v, unsettled: %s\n%s", struck, c.failed, why, story)
			case strings.Contains(story, "g1-a runs (online)"):
				t.Fatalf("the guest was started anew\n%s", story)
			case i < 2 && strings.Contains(story, "while it ran"):
				t.Fatalf("the guest has moved\n%s", story)
			}
		})
	}
}

// At whichever moment a switch is cancelled, and also if its source restarts then, the group ends up running once.
func TestCancelAtEachMomentOfASwitch(t *testing.T) {
	for ms := 0; ms < 600; ms += 60 {
		for _, fault := range []string{"wait 1ms", "kill engine n1"} {
			t.Run(fmt.Sprint(ms, " ", fault), func(t *testing.T) {
				defer useSeed(uint64(ms))()
				s := guestCluster(t, uint64(ms), 1)
				s.do(t, fmt.Sprintf("agents n1 slow=200ms\nagents n2 slow=200ms\nswitch g1 n2\nwait %dms", ms+20))
				_ = s.c.do("cancel-operation 1") // it may have ended
				s.do(t, "wait 20ms\n"+fault+"\nwait 15s")
				if why := s.c.check.settled(); s.c.failed != nil || why != "" {
					t.Fatalf("broken: %v, unsettled: %s\n%s", s.c.failed, why, s.told())
				}
			})
		}
	}
}
