package api

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

func TestBrokenSnapshotIsNotTheNewest(t *testing.T) {
	m := mirror{group: &v1.SharedGroup{Name: "shop", Volumes: []*v1.SharedVolume{
		{Name: "data"},
		{Name: "data.monday", Source: "data", TakenMs: 1},
		{Name: "data.tuesday", Source: "data", TakenMs: 2},
	}}}
	var s health.Storage
	for i, breaks := range []string{"data.tuesday", "data.monday", ""} {
		if got, want := m.newestSnapshot(s.Conditions(time.Now())), int64(2-i); got != want {
			t.Errorf("with %d broken: %d, want %d", i, got, want)
		}
		s.Volumes = append(s.Volumes, &v1.VolumeInfo{Group: "shop", Name: breaks, Role: states.VolumeSnapshot,
			State: v1.VolumeState_VOLUME_STATE_FAILED})
	}
}
