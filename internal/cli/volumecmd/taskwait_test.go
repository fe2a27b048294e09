package volumecmd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestWaitEndsAtALastingObstacle(t *testing.T) {
	stuck := []*v1.TaskInfo{{Kind: "restore", Volume: "data/db", Obstacle: "a bad block"}}
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan error, 1)
		limit := &obstacleLimit{patience: time.Second, fail: func(err error) { failed <- err }}
		limit.see(stuck)
		limit.see([]*v1.TaskInfo{{}})
		select {
		case err := <-failed:
			t.Fatalf("after an obstacle that has passed: %v", err)
		case <-time.After(time.Minute):
		}
		limit.see(stuck)
		if err := <-failed; !strings.Contains(err.Error(), "a bad block") {
			t.Error(err)
		}
	})
	var list strings.Builder
	if writeTasks(&list, stuck); !strings.Contains(list.String(), "a bad block") {
		t.Error(list.String())
	}
}

func TestWaitForARebuiltPlex(t *testing.T) {
	moved := hasMoved(&v1.PlexMove{Part: "db", From: []string{"hdd", "ssd"}, To: []string{"hdd"}})
	for state, want := range map[string]bool{"temp": false, "active": true} {
		plex := &v1.PlexInfo{Volume: "db", Disks: []string{"hdd"}, State: state}
		if done, err := moved(&v1.VolumeInfo{Plexes: []*v1.PlexInfo{plex}}); done != want || err != nil {
			t.Errorf("%s: %t, %v", state, done, err)
		}
	}
}
