package volumecmd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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
