//go:build linux

package vold

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// frees at least so many MiB of the files below some disks.
func (h *host) frees(mib int64, files []string, work func()) {
	h.t.Helper()
	used := func() (sum int64) {
		for _, path := range files {
			var st unix.Stat_t
			if err := unix.Stat(path, &st); err != nil {
				h.t.Fatal(err)
			}
			sum += st.Blocks * 512
		}
		return sum
	}
	before := used()
	work()
	h.until(fmt.Sprintf("%d MiB are freed", mib), func() bool { return used() <= before-mib<<20 })
}

// TestSpaceGoesBack in all layouts, and every copy reads the same afterwards: R 7.06.
func TestSpaceGoesBack(t *testing.T) {
	h := newHost(t)
	files := h.files("a", "b", "c", "d")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: files})
	wide := &v1.VolumeRules{Columns: 4}
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "kept", Size: 16 << 20, Rules: wide})
	h.io("kept", "write -P 7 0 16M")
	for _, rules := range []*v1.VolumeRules{
		{Mirrors: 1}, {Mirrors: 1, Columns: 2}, {Mirrors: 2, Columns: 2},
		{Mirrors: 2, Columns: 2, Layout: "mirror-stripe"},
	} {
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{
			Group: "g", Name: "v", Size: 8 << 20, Rules: rules, NoChecksums: rules.Mirrors == 1,
		})
		h.io("v", "write -P 1 0 8M", "flush")
		half := 4*int64(rules.Mirrors) - 1
		h.frees(half, files, func() { h.io("v", "discard 64k 4M", "flush") })
		for plex := range rules.Mirrors {
			do(h, h.volumes.Set, &v1.SetVolumeRequest{Volume: "v", ReadPolicy: new(fmt.Sprint("prefer:", plex))})
			h.io("v", "read -P 1 0 64k", "read -P 0 64k 4M", "read -P 1 4160k 4032k")
		}
		h.unused("v")
		h.frees(half, files, func() { do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v", Purge: true}) })
	}
	h.io("kept", "read -P 7 0 16M")
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "kept", Size: 8 << 20, Force: true})
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	space := v1.NewSpaceServiceClient(s.client, s.url)
	h.frees(7, files, func() { do(h, space.Reclaim, &v1.ReclaimSpaceRequest{Group: "g"}) })
	h.restart(func() {})
	h.becomes("kept", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("kept", "read -P 7 0 8M")
}

// TestSnapshotsGiveSpaceBack: those with disks of their own, a cache that goes, and one that stays.
func TestSnapshotsGiveSpaceBack(t *testing.T) {
	h := newHost(t)
	files := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: files})
	s := withSnapshots(h)
	s.source("v", 3)
	cycle := func(kind string, mib int64) {
		do(h, s.Create, snapshotOf(kind, "a", "v"))
		s.reaches("v.a", "ready")
		s.expect("v", "write -P 2 0 8M")
		h.until("the blocks are saved", func() bool { return s.all().Snapshots[0].Used >= 8<<20 })
		h.frees(mib, files, func() { do(h, s.Delete, deletion("v.a")) })
	}
	cycle("", 3*8+3*3) // three copies of the blocks, and of most of the log
	cycle("full", 3*8)
	cycle("mirror", 7)
	do(h, s.CreateCache, &v1.CreateCacheRequest{Group: "g", Name: "cache", Size: 32 << 20})
	cycle("", 8+2*3)
	s.expect("v", "read -P 2 0 8M")
}

// TestTrimAcrossNodes: from a file system on one node, through the master, to the disks of both.
func TestTrimAcrossNodes(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	files := []string{filepath.Join(n1.dir, "disk"), filepath.Join(n2.dir, "disk")}
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: files[1:]})
	disks, mirror := []string{files[0], "n2:" + files[1]}, &v1.VolumeRules{Mirrors: 2}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: disks})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 32 << 20, Rules: mirror})
	f := n2.format("ext4", true)
	f.tool("cp", f.dir+"/file", f.dir+"/second")
	f.tool("sync", "-f", f.dir)
	f.frees(12, files, func() {
		f.tool("rm", f.dir+"/second")
		f.holds(32)
		f.tool("fstrim", f.dir)
	})
	f.holds(32)
	f.unmount()
	do(n2, n2.volumes.Detach, &v1.DetachVolumeRequest{Volume: "g/v", Here: true})
	f.frees(15, files, func() { do(n2, n2.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "g/v", Purge: true}) })
}
