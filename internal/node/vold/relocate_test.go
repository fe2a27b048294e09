package vold

import (
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestReplaceWorkingDisk: the only copy is on a disk that works, and goes to another one while it is used. The disk
// stays until the new one has everything.
func TestReplaceWorkingDisk(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"only=" + paths[0]}})
	for _, checksums := range []bool{true, false} {
		name := map[bool]string{true: "summed", false: "plain"}[checksums]
		do(h, h.volumes.Create,
			&v1.CreateVolumeRequest{Group: "data", Name: name, Size: 20 << 20, NoChecksums: !checksums})
		h.io("data/"+name, "write -P 1 0 20M", "flush")
	}
	for _, name := range []string{"plain", "summed"} {
		do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: name, CopyRate: new(int64(1 << 20))})
	}
	if d := do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "only",
		Path: paths[1]}); d.Disk.GetPath() != paths[1] || len(d.Lost) > 0 {
		t.Errorf("replaced: %v", d)
	}
	if v := h.volume("plain"); v.State != v1.VolumeState_VOLUME_STATE_SYNCING || len(v.Plexes) != 2 {
		t.Errorf("while it is copied: %v", v)
	}
	h.io("data/plain", "write -P 2 0 1M", "read -P 1 1M 19M")
	for _, name := range []string{"plain", "summed"} {
		do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: name, CopyRate: new(int64(0))})
	}
	for _, name := range []string{"plain", "summed"} {
		h.becomes("data/"+name, v1.VolumeState_VOLUME_STATE_HEALTHY)
	}
	h.until("the old disk is free", func() bool {
		m := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "data"})
		return len(m.Disks) == 1 && m.Disks[0].Path == paths[1] && m.Disks[0].Name == "only"
	})
	do(h, h.disks.Clear, &v1.ClearDiskRequest{Path: paths[0]}) // it belongs to nothing
	h.io("data/plain", "read -P 2 0 1M", "read -P 1 1M 19M")
	h.io("data/summed", "read -P 1 0 20M")

	// The same for a disk that just goes.
	do(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "data", Disks: []string{"next=" + paths[2]}})
	refuses(h, "--evacuate", h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "only"})
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "only", Evacuate: true})
	h.until("the disk is out of the group", func() bool {
		return len(do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "data"}).Disks) == 1
	})
	h.io("data/plain", "read -P 2 0 1M", "read -P 1 1M 19M")
	h.restart(func() {})
	h.becomes("data/summed", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("data/summed", "read -P 1 0 20M")
}

// TestSpareTakesOver from a disk that has gone while its mirror was used, and gives it back to the one that replaces
// it.
func TestSpareTakesOver(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c", "d")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data",
		Disks: []string{"left=" + paths[0], "right=" + paths[1], "spare=" + paths[2]}})
	do(h, h.groups.SetDisk, &v1.SetDiskRequest{Group: "data", Disk: "spare", Spare: new(true)})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 8 << 20,
		Rules: &v1.VolumeRules{Mirrors: 2}})
	h.io("web", "write -P 1 0 8M", "flush")
	began := time.Now()
	h.restart(func() { h.move(paths[1], paths[1]+".away") })
	disks := func() string {
		var names []string
		for _, p := range h.volume("web").Plexes {
			names = append(names, p.Disks...)
		}
		return strings.Join(names, " ")
	}
	h.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED)
	h.io("web", "write -P 2 0 1M")
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if took := time.Since(began); disks() != "left spare" || took > time.Minute {
		t.Errorf("after %v the volume is on %s", took, disks())
	}
	told := false
	for _, c := range do(h, h.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes {
		told = told || c.Action == "spares take over plex 1 of web from disk right"
	}
	if !told {
		t.Error("the group's history does not say it")
	}
	refuses(h, "no spare holds data", h.groups.SetDisk,
		&v1.SetDiskRequest{Group: "data", Disk: "left", TakeBack: true})
	do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "right", Path: paths[3]})
	do(h, h.groups.SetDisk, &v1.SetDiskRequest{Group: "data", Disk: "right", TakeBack: true})
	h.until("the spare is free again", func() bool { return disks() == "left right" })
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "web", Plex: 0})
	h.io("web", "read -P 2 0 1M", "read -P 1 1M 7M")
}
