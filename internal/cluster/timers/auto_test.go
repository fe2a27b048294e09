package timers

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestHeartbeatsOfLargeClusters(t *testing.T) {
	for _, c := range []struct{ nodes, peerinact, want time.Duration }{
		{1, 1000, 30}, {10, 2000, 30}, {16, 1000, 50}, {32, 1000, 100}, {64, 2000, 100},
		{32, 300, 30}, // a short lease needs them
	} {
		auto := &holdfastv1.Timers{PeerinactAuto: true, Peerinact: durationpb.New(c.peerinact * time.Millisecond)}
		if got := Heartbeat(auto, int(c.nodes)); got != c.want*time.Millisecond {
			t.Errorf("%d nodes, %d ms: %v", c.nodes, c.peerinact, got)
		}
	}
}
