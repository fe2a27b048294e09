package vold

import (
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The records of a destroyed group still name a disk that another group has taken.
func TestReusedDiskStaysOutOfItsFormerGroup(t *testing.T) {
	for _, freedAgain := range []bool{false, true} {
		h := newHost(t)
		h.groupOf("gone", false, "a", "b", "c")
		h.groupOf("other", false, "d")
		h.filled("gone", "v", "a", "b")
		id := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "gone"}).Group.Id
		do(h, h.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "gone", Force: true})
		do(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "other", Disks: []string{"y=" + filepath.Join(h.dir, "b")}})
		if freedAgain {
			do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "other", Disk: "y"})
		} else {
			h.filled("other", "w", "y")
		}

		do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: id})
		h.intact("gone/v")
		shown := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "gone"})
		if freedAgain && !strings.Contains(shown.String(), "has been in another group since") {
			t.Errorf("the disk is used: %v", shown)
		}
		if state := h.volume("gone/v").State; state != v1.VolumeState_VOLUME_STATE_DEGRADED {
			t.Errorf("freed again: %v; the mirror without its disk is %v", freedAgain, state)
		}
		for _, d := range do(h, h.disks.List, &v1.ListDisksRequest{}).Disks {
			if !freedAgain && d.Group == "gone" && d.Name == "b" && d.State != v1.DiskState_DISK_STATE_MISSING {
				t.Errorf("the list shows the other group's disk: %v", d)
			}
		}
		do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "gone"})
		if !freedAgain {
			h.intact("other/w")
		}
	}
}

// The records of a mirror name a removed disk until another one takes its place.
func TestDiskRemovedWithItsNameJoinsAnotherGroup(t *testing.T) {
	h := newHost(t)
	h.groupOf("old", false, "a", "b", "c")
	h.groupOf("other", false, "d")
	h.filled("old", "v", "a", "b")
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "old", Disk: "b", KeepName: true})
	do(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "other", Disks: []string{"y=" + filepath.Join(h.dir, "b")}})
	h.filled("other", "w", "y")
	h.intact("old/v")
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "old", Disk: "c"})
	do(h, h.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "old", Disk: "b", Path: filepath.Join(h.dir, "c")})
	h.until("the mirror is whole", func() bool {
		return h.volume("old/v").State == v1.VolumeState_VOLUME_STATE_HEALTHY
	})
	h.intact("old/v")
	h.intact("other/w")
}

// A disk that has moved to another group and back looks as if it had never left.
func TestRestoreRefusesDiskThatWasAway(t *testing.T) {
	h := newHost(t)
	h.groupOf("data", false, "a", "b")
	h.groupOf("other", false, "c")
	h.filled("data", "v", "b")
	before := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "data"}).Group.Generation
	do(h, h.moves.Transfer, moveTo("data", "other", "v"))
	do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "other/v", Purge: true})
	do(h, h.moves.Transfer, moveTo("other", "data", "b"))
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	restore := &v1.ImportDiskGroupRequest{Group: "data", Restore: before}
	_, err := h.groups.Import(t.Context(), connect.NewRequest(restore))
	if err == nil || !strings.Contains(err.Error(), "has left the group and joined it again") {
		t.Errorf("the restore: %v", err)
	}
}

// The servers of free disks remember the epochs of their former groups.
func TestFreedSharedDisksJoinOtherGroups(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	n1.groupOf("old", true, "a", "b", "c")
	n1.groupOf("third", true, "e")
	for _, node := range []string{"n2", "n1", "n2"} {
		do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "old", Node: node})
	}
	for _, disk := range []string{"b", "c"} {
		do(n2, n2.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "old", Disk: disk})
	}
	path := func(disk string) []string { return []string{disk + "=" + filepath.Join(n1.dir, disk)} }
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "new", Shared: true, Disks: path("b")})
	n1.filled("new", "v", "b")
	do(n1, n1.groups.AddDisk, &v1.AddDiskRequest{Group: "third", Disks: path("c")})
	n1.filled("third", "w", "c")
	do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "third", Node: "n2"})
	n2.restsOn("third/w", "c")
}

// A block device of such a volume would never answer.
func TestUnservedSharedVolumeGetsNoUser(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	n1.groupOf("gone", true, "a", "b", "c")
	n1.groupOf("other", true, "d")
	n1.filled("gone", "v", "b")
	id := do(n1, n1.groups.Show, &v1.ShowDiskGroupRequest{Name: "gone"}).Group.Id
	do(n1, n1.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "gone", Force: true})
	do(n1, n1.groups.AddDisk, &v1.AddDiskRequest{Group: "other", Disks: []string{"y=" + filepath.Join(n1.dir, "b")}})
	do(n1, n1.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "other", Disk: "y"})
	do(n1, n1.groups.Import, &v1.ImportDiskGroupRequest{Group: id})
	refuses(n2, "can't be served", n2.volumes.Attach, &v1.AttachVolumeRequest{Volume: "gone/v", Here: true})
}
