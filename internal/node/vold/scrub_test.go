//go:build linux

package vold

import (
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestScrub rests and goes on when it is told to, and outlives both daemons.
func TestScrub(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a", "b")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 32 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("v", "write -P 1 0 32M")
	h.until("what was written to the new mirror is flushed", func() bool { return len(do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks) == 0 })
	rate := int64(4 << 20)
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: &rate})
	do(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "v"})
	scrubs := func() []*v1.TaskInfo { // others come and go
		return slices.DeleteFunc(do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks, func(x *v1.TaskInfo) bool { return x.Kind != "scrub" })
	}
	task := func() *v1.TaskInfo {
		t.Helper()
		list := scrubs()
		if len(list) != 1 || list[0].Id != "scrub:data/v" || list[0].Total != 32<<20 {
			t.Fatalf("tasks: %v", list)
		}
		return list[0]
	}
	h.until("the rate is known", func() bool { return task().Rate > 0 })
	if x := task(); x.Left.AsDuration() <= 0 || x.Rate > 2*rate || x.Started == nil {
		t.Errorf("while it runs: %v", x)
	}
	yes, no := true, false
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "scrub:data/v", Paused: &yes})
	at := task()
	if !at.Paused || at.Done == 0 {
		t.Errorf("a paused scrub: %v", at)
	}
	h.restart(func() {})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if x := task(); !x.Paused || x.Done != at.Done {
		t.Errorf("paused with %v, after a restart %v", at, x)
	}
	rate = 0
	do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: &rate})
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "scrub:data/v", Paused: &no})
	h.until("it has ended", func() bool { return len(scrubs()) == 0 })
	h.until("the history says so", func() bool {
		all := do(h, h.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes
		return all[len(all)-1].Action == "scrub of v has ended: 0 blocks were wrong since it was resumed"
	})
}
