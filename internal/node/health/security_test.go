package health

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestRotationThatWaitsDegrades(t *testing.T) {
	r := &statepb.Rotation{Phase: statepb.RotationPhase_ROTATION_PHASE_SWITCHING}
	s := &statepb.State{Authority: r, HeartbeatKey: r}
	for waited, want := range map[time.Duration]level{time.Minute: warns, 2 * time.Hour: degrades} {
		j := &judge{Facts: &Facts{State: s, Local: &Local{}, Now: time.UnixMilli(0).Add(waited)}}
		if j.security(); len(j.found) != 2 || j.found[0].level != want || j.found[1].level != want {
			t.Errorf("after %v: %v", waited, j.worded())
		}
	}
}
