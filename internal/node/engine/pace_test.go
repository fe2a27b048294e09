package engine

import (
	"testing"
	"time"
)

func TestSlowWritesCountForADay(t *testing.T) {
	const ms = time.Millisecond
	var l logSpeed
	var now time.Duration
	for _, step := range []struct {
		what        string
		after       time.Duration
		writes      int
		took, needs time.Duration
	}{
		{"a fast disk", 0, 3, ms, 300 * ms},
		{"two slow writes", 0, 2, 50 * ms, 300 * ms},
		{"the third in a row", 0, 1, 50 * ms, 600 * ms},
		{"a very slow disk", 0, 3, 5 * time.Second, time.Second},
		{"fast writes on the same day", 23 * time.Hour, 3, ms, time.Second},
		{"fast writes on the next day", time.Hour, 1, ms, 300 * ms},
	} {
		now += step.after
		for range step.writes {
			l.began = now
			now += step.took
			l.written(now)
		}
		if got := l.needs.GetPeerinact().AsDuration(); got != step.needs {
			t.Errorf("%s: it needs %v, not %v", step.what, got, step.needs)
		}
	}
}
