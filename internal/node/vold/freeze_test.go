//go:build linux

package vold

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// mountsWithFile: a read-only snapshot mounts, and has the file that nobody has synced.
func (f formatted) mountsWithFile(snapshot, options string, here bool) {
	f.t.Helper()
	q := &v1.AttachVolumeRequest{Volume: "g/" + snapshot, Here: here, ReadOnly: true}
	dir := filepath.Join(f.host.dir, snapshot)
	f.tool("mount", "--mkdir", "-o", options, do(f.host, f.volumes.Attach, q).Device, dir)
	defer f.tool("umount", dir)
	if got, err := os.ReadFile(dir + "/file"); err != nil || !bytes.Equal(got, keptFile) {
		f.t.Errorf("the snapshot has %d bytes of the file: %v", len(got), err)
	}
	f.tool("touch", f.dir+"/thawed")
}

func readOnlySnapshot(label string) *v1.CreateSnapshotsRequest {
	q := snapshotOf("", label, "v")
	q.ReadOnly = true
	return q
}

func TestSnapshotOfMountedFileSystem(t *testing.T) {
	for kind, options := range map[string]string{"ext4": "ro", "xfs": "ro,nouuid", "btrfs": "ro"} {
		t.Run(kind, func(t *testing.T) {
			h := newHost(t)
			h.largeVolume(300, false)
			f := h.format(kind, false)
			s := withSnapshots(h)
			if taken := do(h, s.Create, readOnlySnapshot("s")).Snapshots[0]; !taken.ReadOnly {
				t.Errorf("it has taken %v", taken)
			}
			f.mountsWithFile("v.s", options, false)
			do(h, s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.s"}})
			f.mountsWithFile("v.s", options, false)
			if h.nbd("g/v.s", "write 0 4k") == nil {
				t.Error("the snapshot takes writes")
			}

			uuid := h.tool("blkid", "--probe", "-o", "value", "-s", "UUID", f.device)
			link := filepath.Join(h.dir, "disk", "by-uuid", uuid)
			if to, err := os.Readlink(link); to != f.device {
				t.Errorf("the UUID leads to %q: %v", to, err)
			}
			do(h, h.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v.s"})
			if _, err := os.Lstat(link); err == nil {
				t.Error("the link has outlived the snapshot's device")
			}
		})
	}
}

// TestScheduleFreezesElsewhere: the master takes the snapshot, and another node has the mount.
func TestScheduleFreezesElsewhere(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	master := all["n1"]
	master.largeVolume(300, true)
	f := all["n2"].format("xfs", true)
	taken := do(master, withSnapshots(master).SetSchedule, &v1.SetScheduleRequest{
		Group: "g", Name: "hourly", Sources: &v1.SnapshotSources{All: true}, Every: durationpb.New(time.Hour), Keep: 1,
	})
	f.mountsWithFile(taken.Snapshots[0].Name, "ro,nouuid", true)
}

func TestFailingHook(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	h.tool("sh", "-ec", `mkdir "$0"; printf '#!/bin/sh\necho "no $*"; exit 1\n' > "$0/db"; chmod +x "$0/db"`,
		filepath.Join(h.dir, "hooks"))
	q := snapshotOf("", "s", "v")
	refuses(h, "no freeze g/v", s.Create, q)
	q.NoFreeze = true
	do(h, s.Create, q)
	do(h, s.SetSchedule, &v1.SetScheduleRequest{
		Group: "g", Name: "hourly", Sources: q.Sources, Every: durationpb.New(time.Hour), Keep: 1,
	})
}

func TestFailingThawHook(t *testing.T) {
	h, s := newSnapshotHost(t, 1)
	script := `#!/bin/sh\n[ $1 = freeze ] || { echo still locked; exit 1; }\n`
	h.tool("sh", "-ec", `mkdir "$0"; printf "$1" > "$0/db"; chmod +x "$0/db"`, filepath.Join(h.dir, "hooks"), script)
	q := snapshotOf("", "s", "v")
	refuses(h, "still locked", s.Create, q)
	refuses(h, "still locked", s.Refresh, &v1.RefreshSnapshotsRequest{Group: "g", Snapshots: []string{"v.s"}})
	refuses(h, "still locked", s.SetSchedule, &v1.SetScheduleRequest{
		Group: "g", Name: "hourly", Sources: q.Sources, Every: durationpb.New(time.Hour), Keep: 1,
	})
}

func TestAttachTwice(t *testing.T) {
	h := newHost(t)
	h.largeVolume(16, false)
	do(h, withSnapshots(h).Create, readOnlySnapshot("s"))
	for _, name := range []string{"g/v.s", "g/v"} {
		do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: name})
		do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: name})
	}
	do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v.s", ReadOnly: true})
	refuses(h, "holdfast volume detach g/v", h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v", ReadOnly: true})
}

func TestAdviceForADiskWithData(t *testing.T) {
	h := newHost(t)
	path := filepath.Join(h.dir, "used")
	if err := os.WriteFile(path, bytes.Repeat(keptFile, 5), 0o600); err != nil {
		t.Fatal(err)
	}
	q := &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{path}, Init: true}
	refuses(h, "holdfast disk init "+path+" --force", h.groups.Create, q)
}
