package vold

import (
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A disk keeps its identity. One that another group has used does not have the destroyed group's data any more.
func TestReusedDiskStaysOutOfItsFormerGroup(t *testing.T) {
	h := newHost(t)
	h.groupOf("gone", false, "a", "b", "c")
	h.groupOf("other", false, "d")
	h.filled("gone", "v", "a", "b")
	id := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "gone"}).Group.Id
	do(h, h.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "gone", Force: true})
	do(h, h.groups.AddDisk, &v1.AddDiskRequest{Group: "other", Disks: []string{"b=" + filepath.Join(h.dir, "b")}})
	do(h, h.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "other", Disk: "b"})

	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: id})
	shown := do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "gone"})
	if !strings.Contains(shown.String(), "has been in another group since") {
		t.Errorf("the disk is used: %v", shown)
	}
	h.intact("gone/v")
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
