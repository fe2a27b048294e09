//go:build linux

package vold

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// TestServedMeansAttached: a service group mounts a volume as soon as vold reports it as served.
func TestServedMeansAttached(t *testing.T) {
	h := newHost(t)
	paths := h.files("a", "b", "c")
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 300 << 20})
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "web"}).Device
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	h.move(paths[0], paths[0]+".away")
	do(h, h.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	h.becomes("web", v1.VolumeState_VOLUME_STATE_FAILED)
	h.move(paths[0]+".away", paths[0])
	h.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if _, err := os.Stat(device); err != nil {
		t.Error(err)
	}
}

// TestDetachWaitsAlone: while one volume's master does not answer, the node attaches volumes of other groups.
func TestDetachWaitsAlone(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	for name, h := range all {
		disks := []string{filepath.Join(h.dir, "disk")}
		do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: name, Shared: true, Disks: disks})
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: name, Name: "v", Size: 4 << 20})
	}
	device := do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "n2/v", Here: true}).Device
	n2.stopVold()
	silent, err := net.Listen("tcp", addressOf("n2")+":7948")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ended := make(chan error, 1)
	go func() {
		_, err := n1.volumes.Detach(t.Context(),
			connect.NewRequest(&v1.DetachVolumeRequest{Volume: "n2/v", Here: true}))
		ended <- err
	}()
	gone := func() bool { _, err := os.Lstat(device); return err != nil }
	n1.until("the device has gone", gone)
	do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "n1/v", Here: true})
	if len(ended) > 0 || !gone() {
		t.Error("the other volume has waited for the detach, or has undone it")
	}
}

// TestDeviceIsTakenAway: after losetup -d the volume has no device, can be resized, and gets a new one.
func TestDeviceIsTakenAway(t *testing.T) {
	h := newHost(t)
	h.largeVolume(16, false)
	attach := func() string { return do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "g/v"}).Device }
	link := attach()
	device, err := os.Readlink(link)
	if err != nil {
		t.Fatal(err)
	}
	h.tool("losetup", "--detach", device)
	h.until("the link goes", func() bool {
		_, err := os.Lstat(link)
		return err != nil
	})
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "g/v", Size: 32 << 20})
	if size := h.tool("blockdev", "--getsize64", attach()); size != "33554432" {
		t.Errorf("the new device has %s bytes", size)
	}
}

// TestSecondSetOfDaemons gets neither the first one's identity nor its links.
func TestSecondSetOfDaemons(t *testing.T) {
	h, other := newHost(t), newHost(t)
	h.stopVold()
	err := Run(t.Context(), Options{StateDir: filepath.Join(h.dir, "state"), RunDir: t.TempDir(), OnlyFiles: true})
	if !errors.Is(err, supervise.ErrRunning) {
		t.Fatalf("UNSAFE: beside the first one's iod: %v", err)
	}
	h.startVold()

	attach := &v1.AttachVolumeRequest{Volume: "v"}
	for _, x := range []*host{h, other} {
		do(x, x.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: x.files("a")})
		do(x, x.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 4 << 20})
	}
	link := do(h, h.volumes.Attach, attach).Device
	if err := os.Symlink(filepath.Join(h.dir, "dev"), filepath.Join(other.dir, "dev")); err != nil {
		t.Fatal(err)
	}
	_, err = other.volumes.Attach(t.Context(), connect.NewRequest(attach))
	if err == nil || !strings.Contains(err.Error(), "detach that first") {
		t.Errorf("UNSAFE: the second one attaches: %v", err)
	}
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(do(h, h.volumes.Attach, attach).Device); err != nil {
		t.Error(err)
	}
}

// A device that can't be made at a start is not shown as healthy, and comes when the cause has gone.
func TestDeviceThatCanNotBeMade(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 4 << 20})
	links := filepath.Dir(do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "v"}).Device)
	h.restart(func() {
		if err := errors.Join(os.RemoveAll(links), os.WriteFile(links, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	})
	h.until("the volume says why it has no device", func() bool {
		v := h.volume("v")
		return v.GetState() == v1.VolumeState_VOLUME_STATE_FAILED &&
			strings.Contains(strings.Join(v.Conditions, ""), "block device can't be made")
	})
	if err := os.Remove(links); err != nil {
		t.Fatal(err)
	}
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
}
