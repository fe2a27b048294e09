package vold

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// groupOf files, which give their names to the disks.
func (h *host) groupOf(name string, shared bool, disks ...string) {
	h.t.Helper()
	q := &v1.CreateDiskGroupRequest{Name: name, Shared: shared}
	for i, path := range h.files(disks...) {
		q.Disks = append(q.Disks, disks[i]+"="+path)
	}
	do(h, h.groups.Create, q)
}

// filled volume of 8 MiB, with a copy on each of the disks. intact reads it again.
func (h *host) filled(group, name string, disks ...string) {
	h.t.Helper()
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{
		Group: group, Name: name, Size: 8 << 20, Rules: &v1.VolumeRules{Disks: disks, Mirrors: uint32(len(disks))},
	})
	h.io(group+"/"+name, "write -P 1 0 8M", "write -P 2 700k 4000k", "flush")
	h.unused(group + "/" + name)
}

func (h *host) intact(volume string) {
	h.t.Helper()
	h.io(volume, "read -P 1 0 700k", "read -P 2 700k 4000k", "read -P 1 4700k 3492k")
	h.unused(volume)
}

// unused waits until iod has seen the clients go.
func (h *host) unused(volume string) {
	h.until("nobody uses "+volume, func() bool {
		return !slices.ContainsFunc(h.volume(volume).Exports, func(e *v1.ExportInfo) bool { return e.Clients > 0 })
	})
}

// restsOn exactly these disks, sooner or later.
func (h *host) restsOn(volume string, want ...string) {
	h.t.Helper()
	h.until(volume+" has moved", func() bool {
		var disks []string
		v := h.volume(volume)
		for _, p := range v.Plexes {
			disks = append(disks, p.Disks...)
		}
		slices.Sort(disks)
		return v.State == v1.VolumeState_VOLUME_STATE_HEALTHY && slices.Equal(slices.Compact(disks), want)
	})
	h.intact(volume)
}

// halfway starts a relayout, and pauses it after its first steps.
func (h *host) halfway(volume string, rules *v1.VolumeRules) {
	h.t.Helper()
	slowly := &v1.RelayoutRequest{Volume: volume, Rules: rules, Step: 512 << 10, Rate: new(int64(1 << 20))}
	do(h, h.moves.Relayout, slowly)
	h.until("a step is recorded", func() bool { return h.volume(volume).Relayout.GetMoved() > 0 })
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "relayout:" + volume, Paused: new(true), Rate: new(int64(0))})
}

// R: 1.13, 6.02
func TestRelayout(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "c", "d")
	h.filled("g", "v", "a")
	wide := &v1.VolumeRules{Mirrors: 2, Columns: 2}
	for want, q := range map[string]*v1.RelayoutRequest{
		"is a concat already": {},
		"dg add-disk":         {Rules: &v1.VolumeRules{Columns: 5}},
		"there are concat":    {Rules: &v1.VolumeRules{Layout: "raid5"}},
		"power of two":        {Rules: &v1.VolumeRules{Columns: 2, StripeUnit: 5000}},
		"multiple of 4 KiB":   {Rules: wide, Step: 100},
		"no relayout":         {Reverse: true},
		"takes no other":      {Reverse: true, Rules: wide},
	} {
		q.Volume = "g/v"
		refuses(h, want, h.moves.Relayout, q)
	}
	do(h, h.moves.Relayout, &v1.RelayoutRequest{Volume: "g/v", Rules: wide, DryRun: true})

	h.halfway("g/v", wide)
	refuses(h, "under way", h.moves.Relayout, &v1.RelayoutRequest{Volume: "g/v", Rules: wide})
	refuses(h, "under way", h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 16 << 20})
	refuses(h, "under way", h.volumes.AddMirror, &v1.AddMirrorRequest{Volume: "g/v"})
	refuses(h, "under way", h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "g/v"})
	refuses(h, "volumes use", h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "g", Disk: "d"})
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "relayout:g/v", Abort: true})
	h.restsOn("g/v", "a")

	h.halfway("g/v", wide)
	moved := h.volume("g/v").Relayout.Moved
	h.restart(func() {})
	saved := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "g"}).Group.Generation
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	refuses(h, "was in a relayout then", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g", Restore: saved})
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	if tasks := do(h, h.tasks.List, &v1.ListTasksRequest{}).Tasks; !slices.ContainsFunc(tasks,
		func(x *v1.TaskInfo) bool { return x.Kind == "relayout" && x.Paused && x.Done >= moved }) {
		t.Errorf("%d bytes had moved: %v", moved, tasks)
	}
	h.intact("g/v")
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "relayout:g/v", Paused: new(false)})
	h.restsOn("g/v", "a", "b", "c", "d")

	three := &v1.VolumeRules{Layout: "stripe", Columns: 3, Disks: []string{"!a"}}
	do(h, h.moves.Relayout, &v1.RelayoutRequest{Volume: "g/v", Rules: three})
	h.restsOn("g/v", "b", "c", "d")
	if v := h.volume("g/v"); v.Size != 8<<20 || v.Layout != "stripe" || !v.Checksums {
		t.Errorf("in three columns: %v", v)
	}
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 12 << 20})
	h.io("g/v", "write -P 3 8M 4M", "read -P 3 8M 4M")
	h.intact("g/v")
}

func TestEvacuate(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "c")
	h.filled("g", "v", "a", "b")
	h.filled("g", "w", "a")
	refuses(h, "can't move", h.moves.Evacuate, &v1.EvacuateRequest{Group: "g", From: []string{"a", "b"}})
	do(h, h.moves.Evacuate, &v1.EvacuateRequest{Group: "g", Volumes: []string{"w"}, To: []string{"b"}})
	h.restsOn("g/w", "b")
	do(h, h.moves.Evacuate, &v1.EvacuateRequest{Group: "g", From: []string{"a"}})
	h.restart(func() {})
	h.restsOn("g/v", "b", "c")
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "g", Disk: "a"})
}

// TestFailingDiskOfAnotherNode is reported to the master, and evacuated once that is allowed.
func TestFailingDiskOfAnotherNode(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	worn := filepath.Join(n2.dir, "disk")
	n1.groupOf("g", true, "sound")
	do(n2, n2.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: []string{"worn=" + worn}})
	n1.filled("g", "v", "worn")
	n2.stopVold()
	n2.health.Every = 50 * time.Millisecond
	n2.health.Failing = func(context.Context, []string) map[string]string {
		return map[string]string{worn: "SMART says so"}
	}
	n2.startVold()
	n1.until("the disk is failing", func() bool { return slices.Equal(n1.failing(), []string{"worn"}) })
	n1.restsOn("g/v", "worn")
	do(n2, n2.groups.Set, &v1.SetDiskGroupRequest{Name: "g", EvacuateFailing: new(true)})
	n1.restsOn("g/v", "sound")
}

// TestMovesBeneathSnapshot: it keeps its content, and its log and cache go along.
func TestMovesBeneathSnapshot(t *testing.T) {
	h := newHost(t)
	s := withSnapshots(h)
	h.groupOf("g", false, "a")
	h.filled("g", "v", "a")
	h.io("g/v", "write -P 7 0 700k")
	do(h, s.Create, snapshotOf("", "then", "v"))
	do(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "g", Disks: h.files("b", "c")})
	rules := &v1.VolumeRules{Mirrors: 2, Columns: 2, Disks: []string{"!a"}}
	refuses(h, "no disks of its own", h.moves.Relayout, &v1.RelayoutRequest{Volume: "g/v.then", Rules: rules})
	h.halfway("g/v", rules)
	h.io("g/v", "write -P 1 0 700k")
	if log := h.volume("g/v.snaplog"); len(log.Plexes) != 1 || log.Plexes[0].Disks[0] != "a" {
		t.Errorf("the volume may still go back, and its log has left: %v", log)
	}
	do(h, h.tasks.Set, &v1.SetTaskRequest{Id: "relayout:g/v", Paused: new(false)})
	h.restsOn("g/v", "g01", "g02")
	for _, m := range do(h, h.moves.Evacuate, &v1.EvacuateRequest{Group: "g", From: []string{"a"}}).Moves {
		if h.volume(m.Volume).Role != "cache" {
			t.Errorf("the relayout has left behind: %v", m)
		}
	}
	q := splitOff("g", "new", "v")
	refuses(h, "snapshots tie", h.moves.Transfer, q)
	q.Expand = true
	h.until("the cache has moved, and all is split off", func() bool {
		_, err := h.moves.Transfer(t.Context(), connect.NewRequest(q))
		return err == nil
	})
	h.intact("new/v")
	h.io("new/v.then", "read -P 7 0 700k", "read -P 2 700k 4000k")
}
