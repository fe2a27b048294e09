package backoff

import (
	"testing"
	"time"
)

func TestDoubling(t *testing.T) {
	pauses := Doubling(2, 10)
	for round := range 2 {
		for try, want := range []time.Duration{2, 4, 8, 10, 10} {
			if got := pauses.Next(); got != want {
				t.Errorf("pause %d of round %d is %v, want %v", try, round, got, want)
			}
		}
		pauses.Reset()
	}
}
