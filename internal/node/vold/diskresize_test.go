//go:build linux

package vold

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func (h *host) truncate(file string, size int64) {
	h.t.Helper()
	if err := os.Truncate(filepath.Join(h.dir, file), size); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) disk(name string) *v1.DiskInfo {
	h.t.Helper()
	for _, d := range do(h, h.disks.List, &v1.ListDisksRequest{}).Disks {
		if d.Name == name {
			return d
		}
	}
	return nil
}

// keepWriting to a volume over one connection. No request may fail until stop is called.
func (h *host) keepWriting(volume string) (stop func()) {
	c, err := remote.DialURI(h.t.Context(), "nbd+unix:///?socket="+h.socket(volume), time.Minute)
	if err != nil {
		h.t.Fatal(err)
	}
	stopped, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer c.Close()
		for n, got := byte(0), make([]byte, 4096); ; n++ {
			want := bytes.Repeat([]byte{n}, len(got))
			_, err := c.WriteAt(want, 0)
			if err == nil {
				_, err = c.ReadAt(got, 0)
			}
			if err != nil || !bytes.Equal(got, want) {
				h.t.Errorf("%s: wrote %d, read %d: %v", volume, n, got[0], err)
				return
			}
			select {
			case <-stopped:
				return
			default:
			}
		}
	}()
	return func() { close(stopped); <-ended }
}

// resizesDisk a disk of group g while its volume v is in use, and creates a volume that needs the new space.
func (h *host) resizesDisk(disk string, by, fits int64) {
	h.t.Helper()
	defer h.keepWriting("g/v")()
	q := &v1.ResizeDiskRequest{Group: "g", Disk: disk}
	if m := do(h, h.disks.Resize, q); m.Added != by || m.Disk.GetGrown() != 0 {
		h.t.Errorf("the first time: %v", m)
	}
	if m := do(h, h.disks.Resize, q); m.Added != 0 {
		h.t.Errorf("the second time: %v", m)
	}
	rules := &v1.VolumeRules{Disks: []string{disk}}
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "new", Size: fits, Rules: rules})
	h.io("new", "write -P 7 0 4k", "write -P 7 "+lastBlock(fits), "read -P 7 "+lastBlock(fits))
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
}

func TestDiskResize(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a")
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 20})
	refuses(h, "no disk b", h.disks.Resize, &v1.ResizeDiskRequest{Group: "g", Disk: "b"})
	h.truncate("a", 256<<20+1000)
	if d := h.disk("a"); d.Grown != 128<<20 {
		t.Errorf("no hint: %v", d)
	}
	h.resizesDisk("a", 128<<20, 200<<20)
	h.restart(func() {})
	h.becomes("new", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.io("new", "read -P 7 "+lastBlock(200<<20))
}

func TestDiskResizeOverSeveralPaths(t *testing.T) {
	h := newHost(t)
	_, a, b := h.array()
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{a}})
	h.sees(a, b)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: []string{"lun=" + a}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 20})
	h.pathBecomes(a, multipath.Active)
	h.pathBecomes(b, multipath.Active)
	h.rewire(a, 0, 2*lunSize)
	refuses(h, a+" has 64 MiB, "+b+" has 32 MiB", h.disks.Resize, &v1.ResizeDiskRequest{Group: "g", Disk: "lun"})
	h.rewire(b, 0, 2*lunSize)
	h.resizesDisk("lun", lunSize, 48<<20)
	if failures := h.path(a).Failures + h.path(b).Failures; failures > 0 {
		t.Errorf("paths have failed %d times", failures)
	}
}

func TestDiskResizeOnAnotherNode(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	far := filepath.Join(n2.dir, "disk")
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{far}})
	disks := []string{"near=" + filepath.Join(n1.dir, "disk"), "far=n2:" + far}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Shared: true, Disks: disks})
	rules := &v1.VolumeRules{Disks: []string{"far"}}
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 20, Rules: rules})
	n2.truncate("disk", 256<<20)
	for node, h := range all {
		if d := h.disk("far"); d.Grown != 128<<20 {
			t.Errorf("no hint on %s: %v", node, d)
		}
	}
	n1.resizesDisk("far", 128<<20, 200<<20)

	// The master's own disk, at the command of the other node, which then takes the group.
	n1.truncate("disk", 256<<20)
	do(n2, n2.disks.Resize, &v1.ResizeDiskRequest{Group: "g", Disk: "near"})
	do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g", Force: true})
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	rules = &v1.VolumeRules{Disks: []string{"near"}}
	do(n2, n2.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "w", Size: 200 << 20, Rules: rules})
	n2.io("w", "write "+lastBlock(200<<20))
	n2.io("new", "read -P 7 "+lastBlock(200<<20))
}

func TestDiskResizeOnAnNBDServer(t *testing.T) {
	s := &nbdServer{}
	t.Cleanup(s.kill) // after the host
	h := newHost(t)
	file := filepath.Join(h.dir, "served")
	h.tool("truncate", "--size=32M", file)
	s.h, s.socket = h, filepath.Join(h.dir, "server")
	s.args = []string{"--persistent", "--shared=0", "--format=raw", "--socket=" + s.socket, file}
	s.start()
	uri := "nbd+unix:///?socket=" + s.socket
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Init: true, Disks: []string{"net=" + uri}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 20})
	stop := h.keepWriting("g/v")
	do(h, h.disks.Resize, &v1.ResizeDiskRequest{Group: "g", Disk: "net"}) // it connects again
	stop()
}

// lastBlock of a volume, as a range for qemu-io.
func lastBlock(size int64) string { return fmt.Sprint(size-4096, " 4k") }
