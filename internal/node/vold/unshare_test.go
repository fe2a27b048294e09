//go:build linux

package vold

import (
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestSharedDeviceIsFreed: iod holds a shared block device exclusively, which files do not show.
func TestSharedDeviceIsFreed(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	disk := n2.tool("losetup", "--find", "--show", n2.files("image")[0])
	t.Cleanup(func() { n2.tool("losetup", "--detach", disk) })
	n2.sees(disk)
	share := &v1.ShareDisksRequest{Paths: []string{disk}}
	initDisk := &v1.InitDiskRequest{Paths: []string{disk}, Force: true}
	create := &v1.CreateDiskGroupRequest{Name: "data", Shared: true,
		Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + disk}}
	mustBeFree := func() {
		t.Helper()
		f, err := os.OpenFile(disk, os.O_RDWR|os.O_EXCL, 0)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	do(n2, n2.disks.Init, initDisk)
	do(n2, n2.disks.Share, share)
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}, Stop: true})
	mustBeFree()

	t.Log("it is prepared anew while it is shared, and a refused change leaves it shared")
	do(n2, n2.disks.Share, share)
	do(n2, n2.disks.Init, initDisk)
	do(n1, n1.groups.Create, create)
	refuses(n2, "", n2.disks.Init, initDisk)
	do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	refuses(n2, "--force", n2.disks.Clear, &v1.ClearDiskRequest{Path: disk})
	if g := do(n1, n1.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"}).GetGroup(); g.GetDisksMissing() > 0 {
		t.Errorf("a disk is missing: %v", g)
	}

	do(n1, n1.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "data02"})
	do(n2, n2.disks.Clear, &v1.ClearDiskRequest{Path: disk})
	mustBeFree()

	t.Log("its header is overwritten while it is shared")
	n2.sees(disk)
	for _, stop := range []bool{true, false} {
		do(n2, n2.disks.Init, initDisk)
		do(n2, n2.disks.Share, share)
		n2.tool("blkdiscard", "--force", disk)
		if stop {
			do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}, Stop: true})
			mustBeFree()
		}
	}
	do(n2, n2.disks.Init, initDisk)

	t.Log("that happens under a volume on its master: a refusal changes nothing, and names the way")
	do(n1, n1.groups.AddDisk, &v1.AddDiskRequest{Group: "data", Disks: []string{"n2:" + disk}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 4 << 20,
		Rules: &v1.VolumeRules{Mirrors: 2}})
	do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n2"})
	n2.tool("dd", "if=/dev/zero", "of="+disk, "bs=1M", "count=4", "oflag=direct")
	refuses(n2, "dg master", n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}, Stop: true})
	do(n2, n2.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n1"})
	do(n1, n1.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "data02",
		Path: "n2:" + do(n2, n2.disks.Init, initDisk).GetDisks()[0].GetPath()})
}

// TestSharedGroupWithoutDisks keeps its name until somebody gives it up.
func TestSharedGroupWithoutDisks(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1 := all["n1"]
	disk, other := filepath.Join(n1.dir, "disk"), n1.files("other")
	again := &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: other}
	destroy := &v1.DestroyDiskGroupRequest{Name: "data", Force: true}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{"n1:" + disk}})
	do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	refuses(n1, "not imported", n1.groups.Destroy, destroy)
	do(n1, n1.disks.Clear, &v1.ClearDiskRequest{Path: disk, Force: true})
	refuses(n1, "dg destroy data --force", n1.groups.Create, again)
	refuses(n1, "not imported", n1.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "data"})
	do(n1, n1.groups.Destroy, destroy)
	do(n1, n1.groups.Create, again)
}
