//go:build linux

package vold

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
)

func (h *host) paths() v1.PathServiceClient {
	s := localService(nil, filepath.Join(h.dir, "run", SocketName))
	return v1.NewPathServiceClient(s.client, s.url)
}

// sees these block devices from now on, and no others.
func (h *host) sees(devices ...string) {
	h.stopVold()
	text, err := json.Marshal(devices)
	if err = errors.Join(err, os.WriteFile(filepath.Join(h.dir, "state/volumes", filesName), text, 0o600)); err != nil {
		h.t.Fatal(err)
	}
	h.startVold()
}

func (h *host) path(device string) *v1.PathInfo {
	h.t.Helper()
	for _, d := range do(h, h.paths().List, &v1.ListPathsRequest{}).Disks {
		if i := slices.IndexFunc(d.Paths, func(p *v1.PathInfo) bool { return p.Device == device }); i >= 0 {
			return d.Paths[i]
		}
	}
	return nil
}

func (h *host) pathBecomes(device string, state multipath.State) {
	h.t.Helper()
	h.until(device+" is "+string(state), func() bool { return h.path(device).GetState() == string(state) })
}

// enables a path, which then is in this state whatever it has been through.
func (h *host) enables(device string, state multipath.State) {
	h.t.Helper()
	h.until(device+" is "+string(state), func() bool {
		do(h, h.paths().SetPath, &v1.SetPathRequest{Device: device})
		return h.path(device).GetState() == string(state)
	})
}

const lunSize = 32 << 20

// array makes a file with room for two disks, and two loop devices as paths to the first.
func (h *host) array() (image, a, b string) {
	if os.Geteuid() != 0 {
		h.t.Skip("block devices need root")
	}
	image = filepath.Join(h.dir, "array")
	h.tool("truncate", "--size=64M", image)
	port := func() string {
		device := h.tool("losetup", "--find", "--show", "--sizelimit=32M", image)
		h.t.Cleanup(func() { h.tool("losetup", "--detach", device) })
		return device
	}
	a, b = port(), port()
	return image, min(a, b), max(a, b)
}

// rewire a path to another part of its file. With a size of one sector all its requests fail.
func (h *host) rewire(device string, offset, size uint64) {
	h.t.Helper()
	f, err := os.Open(device)
	if err == nil {
		defer f.Close()
		err = unix.IoctlLoopSetStatus64(int(f.Fd()), &unix.LoopInfo64{Offset: offset, Sizelimit: size})
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

func TestPaths(t *testing.T) {
	h := newHost(t)
	image, a, b := h.array()
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{a}})
	h.sees(a)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{"lun=" + a}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 4 << 20})
	refuses(h, "no disk with several paths", h.paths().SetPath, &v1.SetPathRequest{Device: a, Disabled: true})

	h.sees(a, b) // the second path comes while the disk is in use
	h.pathBecomes(b, multipath.Active)
	if all := do(h, h.disks.List, &v1.ListDisksRequest{}).Disks; len(all) != 1 {
		t.Errorf("disks: %v", all)
	}
	refuses(h, "is in use", h.disks.Init, &v1.InitDiskRequest{Paths: []string{b}, Force: true})
	refuses(h, "not a policy", h.paths().SetPolicy, &v1.SetPathPolicyRequest{Disk: "lun", Policy: "fast"})
	do(h, h.paths().SetPolicy, &v1.SetPathPolicyRequest{Disk: "g/lun", Policy: "round-robin"})
	h.until("both paths have carried writes", func() bool {
		h.io("v", "write -P 1 0 2M", "write -P 1 2M 2M", "read -P 1 0 4k")
		return h.path(a).Writes > 0 && h.path(b).Writes > 0
	})

	// The path that names the disk fails, for data and for records.
	h.tool("dd", "if="+image, "of="+image, "bs=32M", "count=1", "seek=1", "conv=notrunc,sparse")
	h.enables(b, multipath.Active)
	h.rewire(a, 0, 512)
	h.io("v", "read -P 1 0 4M", "write -P 2 0 4M", "flush")
	do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "v", Size: 8 << 20})
	h.pathBecomes(a, multipath.Failed)
	refuses(h, "no other path", h.paths().SetPath, &v1.SetPathRequest{Device: b, Disabled: true})

	// It returns with the copy. Neither these daemons nor the next ones take that.
	h.rewire(a, lunSize, lunSize)
	h.enables(a, multipath.WrongDisk)
	h.restart(func() {})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.pathBecomes(a, multipath.WrongDisk)
	h.io("v", "read -P 2 0 2M", "read -P 2 2M 2M", "write 7M 1M")

	h.rewire(a, 0, lunSize)
	h.enables(a, multipath.Active)
	do(h, h.paths().SetPath, &v1.SetPathRequest{Device: filepath.Base(b), Disabled: true})
	h.sees(a, b)
	before := h.path(b).Reads
	h.io("v", "read -P 2 0 2M", "read -P 2 2M 2M")
	if p := h.path(b); p.Reads != before || p.State != "disabled" {
		t.Errorf("a disabled path: %v", p)
	}
	h.enables(b, multipath.Active)

	// All paths fail, and return.
	h.rewire(a, 0, 512)
	h.rewire(b, 0, 512)
	h.until("no path works", func() bool { return !multipath.State(h.path(b).GetState()).Works() })
	h.rewire(a, 0, lunSize)
	h.rewire(b, 0, lunSize)
	h.until("the volume is back", func() bool { return h.nbd("g/v", "read -P 2 0 4M") == nil })
	h.enables(b, multipath.Active)

	h.sees(b) // the first path leaves the machine
	h.io("v", "read -P 2 0 4M")
	if d := do(h, h.paths().List, &v1.ListPathsRequest{Disk: b}).Disks[0]; d.Device != a || d.Policy != "round-robin" {
		t.Errorf("the disk has lost its name or its policy: %v", d)
	}
	do(h, h.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})
	h.pathBecomes(b, multipath.Unused)
}

// TestSameWWID does not make one disk of two.
func TestSameWWID(t *testing.T) {
	h := newHost(t)
	_, a, b := h.array()
	h.rewire(b, lunSize, lunSize)
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{a, b}})
	h.sees(a, b)
	if all := do(h, h.disks.List, &v1.ListDisksRequest{}).Disks; len(all) != 2 || h.path(a) != nil {
		t.Errorf("disks: %v", all)
	}
}
