package api

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestRotationThatWaitsDegrades(t *testing.T) {
	r := &statepb.Rotation{Phase: statepb.RotationPhase_ROTATION_PHASE_SWITCHING}
	s := &statepb.State{Authority: r, HeartbeatKey: r}
	for waited, want := range map[time.Duration]int{time.Minute: 0, 2 * time.Hour: 2} {
		l := &look{State: s, local: &Local{}, now: time.UnixMilli(0).Add(waited)}
		if all, grave := l.securityConditions(); len(all) != 2 || len(grave) != want {
			t.Errorf("after %v: %v, and grave are %v", waited, all, grave)
		}
	}
}
