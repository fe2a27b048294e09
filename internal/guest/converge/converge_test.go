package converge

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
)

// A guest writes its working set at some rate, and the hypervisor throttles it as QEMU does. Each migration ends: with
// a pause within the limit if that is possible at all, else with an error.
func TestEveryMigrationEnds(t *testing.T) {
	seen := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		const mib = 1 << 20
		rate := rapid.Int64Range(mib, 1000*mib).Draw(t, "rate")
		writes := rate * rapid.SampledFrom([]int64{0, 1, 40, 90, 300, 5000, 20000}).Draw(t, "percent") / 100
		set := rapid.Int64Range(1, 4096).Draw(t, "set") * mib
		limit := time.Duration(rapid.IntRange(1, 2000).Draw(t, "limit")) * time.Millisecond
		l, s := New(limit), Sample{Total: 4096 * mib, Remaining: 4096 * mib, Rate: rate}
		for s.Pass = 1; s.Pass < 500; s.Pass++ {
			before := l.Pause()
			err := l.Step(s)
			switch {
			case l.Pause() < before || l.Pause() > limit:
				t.Fatalf("C1: the pause went from %s to %s", before, l.Pause())
			case err != nil && (writes/100 < rate || float64(set) <= limit.Seconds()*float64(rate)):
				t.Fatalf("C3: given up in pass %d: %v", s.Pass, err)
			case err != nil:
				seen["given up"]++
				return
			case float64(s.Remaining) <= l.Pause().Seconds()*float64(rate):
				if writes == 0 && l.Pause() > firstPause {
					t.Fatalf("an idle guest may pause for %s", l.Pause())
				}
				seen[map[bool]string{true: "throttled", false: "ended"}[s.Throttle > 0]]++
				return
			}
			dirty := min(set, int64(float64(s.Remaining)/float64(rate)*float64(writes*int64(100-s.Throttle)/100)))
			if dirty > s.Remaining/2 {
				s.Throttle = min(slowest, s.Throttle+20)
			}
			s.Sent, s.Remaining = s.Sent+s.Remaining, dirty
		}
		t.Fatalf("C2: it never ends: %s", s)
	})
	if len(seen) != 3 {
		t.Errorf("outcomes: %v", seen)
	}
}

// QEMU also counts its looks within a pass. Then only what remains tells progress.
func TestLooksWithinAPass(t *testing.T) {
	const mib = 1 << 20
	const rate, between = 20 * mib, 5 // seconds
	for writes, converges := range map[int64]bool{rate / 2: true, rate * 4 / 5: true, rate: false} {
		l := New(300 * time.Millisecond)
		s := Sample{Total: 4096 * mib, Remaining: 4096 * mib, Rate: rate, Throttle: slowest}
		var err error
		for s.Pass = 1; err == nil && s.Remaining > 0 && s.Pass < 10_000; s.Pass++ {
			err = l.Step(s)
			s.Sent += between * rate
			s.Remaining -= between * (rate - writes)
		}
		if converges != (s.Remaining <= 0) || converges != (err == nil) {
			t.Errorf("a guest that writes %d MiB/s: %s: %v", writes/mib, s, err)
		}
	}
}
