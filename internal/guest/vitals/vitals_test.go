package vitals

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
)

var limits = Limits{
	Boot: 300 * time.Second, Start: 30 * time.Second, Silence: time.Minute, Restarts: 2, Forget: time.Hour,
}

func TestLadder(t *testing.T) {
	var s State
	for i, step := range []struct {
		second       time.Duration
		reset        bool
		found        Finding
		frozen       bool
		want         Verdict
		wantRestarts int
	}{
		{second: 1, found: Sick, frozen: true, want: Wait},
		{second: 2, found: Sick, want: Restart, wantRestarts: 1},
		{second: 31, found: Sick, want: Wait, wantRestarts: 1},
		{second: 32, found: Well, want: Healthy, wantRestarts: 1},
		{second: 3632, found: Well, want: Healthy},
		{second: 4000, found: Silent, want: Wait},
		{second: 4059, reset: true, found: Silent, want: Wait},
		{second: 4358, found: Sick, want: Wait},
		{second: 4359, found: Sick, want: Restart, wantRestarts: 1},
		{second: 4389, found: Sick, want: Restart, wantRestarts: 2},
		{second: 4390, found: Well, want: Healthy, wantRestarts: 2},
		{second: 4391, found: Silent, want: Wait, wantRestarts: 2},
		{second: 4451, found: Silent, want: Fault, wantRestarts: 2},
		{second: 4452, found: Sick, want: Fault, wantRestarts: 2},
	} {
		now := step.second * time.Second
		if step.reset {
			s.Reset(now, limits)
		}
		if got := s.Judge(now, limits, step.found, !step.frozen); got != step.want || s.Restarts != step.wantRestarts {
			t.Fatalf("step %d: verdict %d with %+v, want %+v", i, got, s, step)
		}
	}
}

// G4.
func TestPauseIsNoSilence(t *testing.T) {
	var s State
	s.Judge(time.Second, limits, Silent, true)
	s.Paused()
	if got := s.Judge(time.Hour, limits, Silent, true); got != Wait {
		t.Errorf("verdict %d", got)
	}
}

// G1 and G3: however a guest that is never well mixes silence, sickness and reboots.
func TestAGuestThatIsNeverWellIsFaulted(t *testing.T) {
	const interval = 10 * time.Second
	bound := limits.Boot + time.Duration(limits.Restarts+2)*(limits.Start+limits.Silence+interval)
	rapid.Check(t, func(t *rapid.T) {
		var s State
		restarts := 0
		for now := interval; now < bound; now += interval {
			if rapid.IntRange(0, 9).Draw(t, "reset") == 0 {
				s.Reset(now, limits)
			}
			switch s.Judge(now, limits, rapid.SampledFrom([]Finding{Sick, Silent}).Draw(t, "found"), true) {
			case Fault:
				return
			case Restart:
				if restarts++; restarts > limits.Restarts || now < s.BootUntil {
					t.Fatalf("restart %d at %s with %+v", restarts, now, s)
				}
			}
		}
		t.Fatalf("no fault within %s: %+v", bound, s)
	})
}
