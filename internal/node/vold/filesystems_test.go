//go:build linux

package vold

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
)

func (h *host) fileSystems() v1.FileSystemServiceClient {
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	return v1.NewFileSystemServiceClient(s.client, s.url)
}

func (h *host) tool(name string, args ...string) string {
	h.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(bytes.TrimSpace(out))
}

// formatted is a volume with a file system, and a file in that.
type formatted struct {
	*host
	device, dir string
}

var keptFile = bytes.Repeat([]byte("holdfast"), 1<<20)

func (h *host) largeVolume(mib int64, shared bool) {
	if os.Geteuid() != 0 {
		h.t.Skip("block devices need root")
	}
	disks := []string{filepath.Join(h.dir, "large")}
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: disks, CreateSize: 1 << 30})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: disks, Shared: shared})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: mib << 20})
}

func (h *host) format(kind string, here bool) formatted {
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v", Here: here}).Device
	f := formatted{h, device, filepath.Join(h.dir, "a mount")}
	h.tool("mkfs."+kind, "-q", device)
	f.mount()
	h.t.Cleanup(func() { _ = unix.Unmount(f.dir, 0) })
	if err := os.WriteFile(f.dir+"/file", keptFile, 0o600); err != nil {
		h.t.Fatal(err)
	}
	return f
}

func (f formatted) mount()   { f.tool("mount", "--mkdir", f.device, f.dir) }
func (f formatted) unmount() { f.tool("umount", f.dir) }

func (h *host) resizes(mib int64) *v1.FileSystemInfo {
	h.t.Helper()
	m := do(h, h.fileSystems().Resize, &v1.ResizeFileSystemRequest{Volume: "g/v", Size: mib << 20})
	if m.Volume.Size != mib<<20 || m.FileSystem.Size != mib<<20 {
		h.t.Fatalf("resized to %d MiB: %v", mib, m)
	}
	return m.FileSystem
}

func (h *host) keepsSize(mib int64, why string) {
	h.t.Helper()
	before := h.volume("g/v").Size
	refuses(h, why, h.fileSystems().Resize, &v1.ResizeFileSystemRequest{Volume: "g/v", Size: mib << 20})
	if after := h.volume("g/v").Size; after != before {
		h.t.Fatalf("a refusal has changed the size from %d to %d", before, after)
	}
}

// holds its file, and the kernel reports about so much space, after a fresh mount.
func (f formatted) holds(mib int64) {
	f.t.Helper()
	_ = unix.Unmount(f.dir, 0)
	f.mount()
	var s unix.Statfs_t
	err := unix.Statfs(f.dir, &s)
	if has := int64(s.Blocks) * s.Bsize >> 20; err != nil || has > mib || has < mib*3/4 {
		f.t.Fatalf("%d MiB, want about %d: %v", has, mib, err)
	}
	if got, err := os.ReadFile(f.dir + "/file"); !bytes.Equal(got, keptFile) {
		f.t.Fatalf("UNSAFE: the file has changed: %v", err)
	}
}

func TestResizeExt4(t *testing.T) {
	h := newHost(t)
	h.largeVolume(32, false)
	h.keepsSize(64, "has no block device")
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v"}).Device
	h.keepsSize(16, "has no file system")
	h.tool("mkswap", device)
	h.keepsSize(16, "it holds swap")
	f := h.format("ext4", false)
	h.keepsSize(24, "unmount "+f.dir)
	h.keepsSize(4096, "not enough space")
	if !filesystem.GrowsMountedExt() {
		h.keepsSize(64, "CAP_SYS_RESOURCE")
		f.unmount()
	}
	h.resizes(64)
	f.holds(64)
	f.unmount()
	h.keepsSize(4, "smaller than minimum")
	h.resizes(40)
	h.tool("e2fsck", "-fn", device)
	f.holds(40)
}

func TestResizeBtrfs(t *testing.T) {
	h := newHost(t)
	h.largeVolume(256, false)
	f := h.format("btrfs", false)
	// This is what a crash between the two steps leaves.
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 512 << 20})
	h.resizes(512)
	f.holds(512)
	h.keepsSize(100, "256 MiB")
	h.resizes(300)
	f.holds(300)
	f.unmount()
	h.keepsSize(400, "mount it")
	h.tool("btrfs", "check", f.device)
}

// TestResizeElsewhere: one node is asked, another is the master, and a third has the mount. XFS reads the new last
// block before it grows, so all layers must have the size by then: R 6.01.
func TestResizeElsewhere(t *testing.T) {
	_, all := nodes(t, "n1", "n2", "n3")
	all["n1"].largeVolume(300, true)
	f, asked := all["n2"].format("xfs", true), all["n3"]
	if fs := asked.resizes(600); fs.Node != "n2" || fs.MountPoint != f.dir || fs.Type != "xfs" {
		t.Errorf("resized %v", fs)
	}
	f.holds(600)
	asked.keepsSize(400, "XFS can't shrink")
	f.tool("mount", "-t", "tmpfs", "over", f.dir)
	asked.keepsSize(700, "mount it")
	f.unmount()
	f.tool("mount", "-o", "remount,ro", f.dir)
	asked.keepsSize(700, "read-only")
	refuses(f.host, "only a disk group's master", f.fileSystems().Fit, &v1.FitFileSystemRequest{Volume: "g/v", Size: 1})
}
