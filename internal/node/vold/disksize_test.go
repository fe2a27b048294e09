//go:build linux

package vold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// says waits until a condition of a volume has these words.
func (h *host) says(volume, words string) {
	h.t.Helper()
	h.until(volume+" says "+words, func() bool {
		return strings.Contains(strings.Join(h.volume(volume).Conditions, "; "), words)
	})
}

// thinStore is a file system in memory, in which sparse files are thin disks. Make it before the host that uses it.
func thinStore(t *testing.T, size int64) string {
	if os.Geteuid() != 0 {
		t.Skip("mounts need root")
	}
	dir := t.TempDir()
	if err := unix.Mount("none", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return dir
}

func TestFullDisk(t *testing.T) {
	thin := thinStore(t, 64<<20)
	h := newHost(t)
	s := withSnapshots(h)
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{filepath.Join(thin, "a")}, CreateSize: 256 << 20})
	disks := []string{"a=" + filepath.Join(thin, "a"), "b=" + h.files("b")[0]}
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "g", Disks: disks})
	for name, on := range map[string][]string{"plain": {"a"}, "source": {"a"}, "mirror": {"a", "b"}} {
		rules := &v1.VolumeRules{Disks: on, Mirrors: uint32(len(on))}
		do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "g", Name: name, Size: 8 << 20, Rules: rules})
		s.expect(name, "write -P 1 0 1M", "flush")
	}
	q := snapshotOf("", "", "source")
	q.Names = map[string]string{"source": "before"}
	do(h, s.Create, q)
	s.expect("source", "write -P 2 0 4k", "flush")
	ballast := filepath.Join(thin, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 64<<20), 0o600); err == nil {
		t.Fatal("the file system is not full")
	}

	for _, name := range []string{"plain", "source"} {
		if err := h.nbd("g/"+name, "write -P 3 4M 4M", "flush"); err == nil {
			t.Errorf("%s takes a write", name)
		}
		h.says(name, "disk a is full")
	}
	s.expect("mirror", "write -P 3 4M 4M", "flush")
	h.says("mirror", "is full")
	if d := h.disk("a"); !strings.Contains(d.Fault, "is full") {
		t.Errorf("the disk: %v", d)
	}

	h.restart(func() {
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
	})
	for _, name := range []string{"plain", "source", "mirror"} {
		h.becomes(name, v1.VolumeState_VOLUME_STATE_HEALTHY)
	}
	s.reaches("before", "ready")
	s.expect("plain", "read -P 1 0 1M", "write 4M 4M")
	s.expect("source", "read -P 2 0 4k", "read -P 1 4k 1020k", "write 4M 4M")
	s.expect("before", "read -P 1 0 1M", "read -P 0 1M 7M")
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "mirror", Plex: h.plexOn("mirror", "b")})
	s.expect("mirror", "read -P 1 0 1M", "read -P 3 4M 4M")
}

func (h *host) plexOn(volume, disk string) uint32 {
	for _, p := range h.volume(volume).Plexes {
		if p.Disks[0] == disk {
			return p.Number
		}
	}
	h.t.Fatalf("%s has no plex on %s", volume, disk)
	return 0
}

// The copy's map lies before the cut, and no checksum tells that its data is gone.
func TestShrunkDiskIsCopiedAgain(t *testing.T) {
	for _, when := range []string{"in use", "stopped"} {
		t.Run(when, func(t *testing.T) {
			h := newHost(t)
			h.groupOf("g", false, "a", "b")
			rules := &v1.VolumeRules{Mirrors: 2}
			do(h, h.volumes.Create,
				&v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 4 << 20, Rules: rules, NoChecksums: true})
			do(h, h.volumes.Resize, &v1.ResizeVolumeRequest{Volume: "v", Size: 32 << 20})
			h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
			h.io("v", "write -P 1 30M 1M", "flush")
			h.unused("v")
			do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"}) // so that no region stays dirty
			do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
			if when == "stopped" {
				h.restart(func() { h.truncate("a", 24<<20) })
				h.becomes("v", v1.VolumeState_VOLUME_STATE_DEGRADED)
			} else {
				h.truncate("a", 24<<20)
			}
			h.says("v", "is out of service: disk a has shrunk")
			if d := h.disk("a"); d.State != v1.DiskState_DISK_STATE_ERROR || !strings.Contains(d.Fault, "by 104 MiB") {
				t.Errorf("the disk: %v", d)
			}
			h.io("v", "read -P 1 30M 1M")

			h.truncate("a", 128<<20)
			h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
			do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: h.plexOn("v", "b")})
			h.io("v", "read -P 1 30M 1M")
		})
	}
}

func TestOnlyDiskHasShrunk(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a")
	h.filled("g", "v", "a")
	h.truncate("a", 64<<20)
	h.says("v", "disk a has shrunk")
	h.becomes("v", v1.VolumeState_VOLUME_STATE_FAILED)
	h.restart(func() {})
	refuses(h, "disk a of group g, is smaller", h.groups.Import, &v1.ImportDiskGroupRequest{Group: "g"})
	h.truncate("a", 128<<20)
	h.restart(func() {})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	h.intact("v")
}

// TestAllCopiesAreCut while iod lives. The disk that has lost its data returns first.
func TestAllCopiesAreCut(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "c")
	rules := &v1.VolumeRules{Mirrors: 2, Disks: []string{"a", "b"}}
	do(h, h.volumes.Create,
		&v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 8 << 20, Rules: rules, NoChecksums: true})
	h.io("v", "write -P 1 0 8M", "flush")
	h.unused("v")
	do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"}) // so that no map is due when the disks are cut
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	kept, err := os.ReadFile(filepath.Join(h.dir, "a"))
	if err != nil {
		t.Fatal(err)
	}
	const cut = 8 << 20
	h.truncate("a", cut)
	h.truncate("b", cut)
	h.says("v", "its disks have shrunk")

	h.truncate("b", int64(len(kept)))
	h.until("the group has enough disks to record the cut", func() bool {
		changes := do(h, h.groups.History, &v1.DiskGroupHistoryRequest{Name: "g"}).Changes
		return slices.ContainsFunc(changes, func(c *v1.DiskGroupChange) bool { return c.Action == "a disk has shrunk" })
	})
	f, err := os.OpenFile(filepath.Join(h.dir, "a"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(kept[cut:], cut)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	h.restart(func() {})
	h.says("v", "its disks have shrunk")
	refuses(h, "--force", h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v", Force: true})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: h.plexOn("v", "a")})
	h.io("v", "read -P 1 0 8M")
}

// TestCutThatTookTheMaps: the mirror does not pass for a new one, and the better copy survives.
func TestCutThatTookTheMaps(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b")
	h.filled("g", "v", "a", "b")
	worse := h.plexOn("v", "a")
	h.restart(func() {
		h.truncate("a", 5<<20)
		h.truncate("b", 12<<20) // just behind the data
		h.truncate("a", 128<<20)
		h.truncate("b", 128<<20)
	})
	h.says("v", "its maps are blank")
	h.becomes("v", v1.VolumeState_VOLUME_STATE_FAILED)
	do(h, h.volumes.Stop, &v1.StopVolumeRequest{Volume: "v"})
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: worse})
	do(h, h.volumes.Start, &v1.StartVolumeRequest{Volume: "v"})
	h.intact("v")
}
