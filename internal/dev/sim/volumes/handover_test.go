package volumes

import (
	"fmt"
	"testing"
	"time"
)

// TestHandOverToASlowNode: the old master uses the volume, so it would claim a group that has no master. If it did
// that during its own hand-over, the new master would take the group from it while it serves writes.
func TestHandOverToASlowNode(t *testing.T) {
	for stall, wantHandOvers := range map[time.Duration]int{
		time.Second:      1,
		3 * time.Second:  1,
		10 * time.Second: 1,
		40 * time.Second: 0, // the old master gives up waiting, and serves again
	} {
		slow := scenario{
			shared: true, nodes: 2, copies: 2,
			schedule: fmt.Sprintf("6s volume-stall n2 for %v; +1ms volume-give n2", stall),
		}
		for seed := range uint64(5) {
			o := slow.options(t, seed+1)
			o.Points = 1
			o.Chaos = 10*time.Second + stall
			r := Run(o, nil)
			switch {
			case r.Failure != nil:
				t.Errorf("stall of %v, seed %d: %s", stall, o.Seed, r.Report())
			case r.Cover["logged error"] > 0:
				t.Errorf("stall of %v, seed %d: a master has lost the group", stall, o.Seed)
			case r.Cover["handed"] != wantHandOvers:
				t.Errorf("stall of %v, seed %d: %d hand-overs, want %d", stall, o.Seed, r.Cover["handed"], wantHandOvers)
			case r.Cover["master"] != 2:
				t.Errorf("stall of %v, seed %d: %d imports have served, want 2", stall, o.Seed, r.Cover["master"])
			}
		}
	}
}

// TestNextMasterStallsInItsImport: once the next master has the lock, the group stays there. The command must not say
// that it has not moved.
func TestNextMasterStallsInItsImport(t *testing.T) {
	undecided := 0
	for delay := 5 * time.Millisecond; delay <= 80*time.Millisecond; delay += 5 * time.Millisecond {
		stalls := scenario{
			shared: true, nodes: 2, copies: 2,
			schedule: fmt.Sprintf("6s volume-give n2; +%v volume-stall n2 for 30s", delay),
		}
		o := stalls.options(t, 1)
		o.Points = 1
		o.Chaos = 40 * time.Second
		r := Run(o, nil)
		if r.Failure != nil {
			t.Errorf("stall after %v: %s", delay, r.Report())
		}
		if r.Cover["refused, and handed"] > 0 {
			t.Errorf("stall after %v: the command is refused, and the group has moved", delay)
		}
		undecided += r.Cover["perhaps handed"]
	}
	if undecided == 0 {
		t.Error("no stall has hit the import after its lock")
	}
}
