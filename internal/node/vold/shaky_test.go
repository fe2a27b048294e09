//go:build linux

package vold

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// shaky is a disk that can be away while it is used, as one whose cable is pulled: what was not flushed is lost. It is a file on a file system of
// its own.
type shaky struct {
	h     *host
	mount string
	times int
}

func newShaky(h *host) *shaky {
	h.t.Helper()
	if os.Geteuid() != 0 {
		h.t.Skip("file systems need root")
	}
	s := &shaky{h: h, mount: filepath.Join(h.dir, "shaky")}
	f, err := os.Create(s.image())
	if err := errors.Join(err, f.Truncate(160<<20), f.Close(), os.Mkdir(s.mount, 0o700)); err != nil {
		h.t.Fatal(err)
	}
	s.run("mkfs.ext4", "-q", "-O", "^has_journal", "-E", "lazy_itable_init=0", s.image())
	s.run("mount", "-o", "loop", s.image(), s.mount)
	h.t.Cleanup(func() { _ = unix.Unmount(s.mount, unix.MNT_DETACH) })
	return s
}

func (s *shaky) image() string { return fmt.Sprint(s.mount, ".", s.times) }

func (s *shaky) run(name string, args ...string) {
	s.h.t.Helper()
	if out, err := exec.CommandContext(s.h.t.Context(), name, args...).CombinedOutput(); err != nil {
		s.h.t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// leave: every request fails from now on.
func (s *shaky) leave() {
	s.h.t.Helper()
	const shutdown = 0x8004587d // EXT4_IOC_SHUTDOWN
	f, err := os.Open(s.mount)
	if err != nil {
		s.h.t.Fatal(err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, 2); err != nil { // without flushing
		s.h.t.Fatal(err)
	}
}

// back as another device of the same name.
func (s *shaky) back() {
	s.h.t.Helper()
	old := s.image()
	s.times++
	s.run("cp", "--sparse=always", old, s.image())
	// Which blocks of the file system are free was not flushed either: some of the disk's would be given away a second
	// time.
	s.run("sh", "-c", `e2fsck -fy "$0" || [ $? -eq 1 ]`, s.image())
	if err := unix.Unmount(s.mount, unix.MNT_DETACH); err != nil {
		s.h.t.Fatal(err)
	}
	s.run("mount", "-o", "loop", s.image(), s.mount)
}

// TestDiskReturns that was away while its volume was in use: the volume goes on by itself, with what was flushed. What has no other copy fails
// meanwhile, and says why.
func TestDiskReturns(t *testing.T) {
	const failed, degraded, healthy = v1.VolumeState_VOLUME_STATE_FAILED, v1.VolumeState_VOLUME_STATE_DEGRADED, v1.VolumeState_VOLUME_STATE_HEALTHY
	for name, c := range map[string]struct {
		copies          uint32
		noChecksums     bool
		alone           bool // the other copy is out of service
		away, afterward v1.VolumeState
	}{
		"plain":        {copies: 1, away: failed, afterward: healthy},
		"no checksums": {copies: 1, noChecksums: true, away: failed, afterward: healthy},
		"last copy":    {copies: 2, alone: true, away: failed, afterward: degraded},
		"mirror":       {copies: 2, away: degraded, afterward: healthy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t)
			s := newShaky(h)
			path := filepath.Join(s.mount, "disk")
			do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 128 << 20})
			do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"shaky=" + path, "sound=" + h.files("a")[0]}})
			rules := &v1.VolumeRules{Mirrors: c.copies}
			if c.copies == 1 {
				rules.Disks = []string{"shaky"}
			}
			do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, NoChecksums: c.noChecksums, Rules: rules})
			h.io("v", "write -P 1 0 8M", "flush")
			for _, p := range h.volume("v").Plexes {
				if c.alone && p.Disks[0] == "sound" {
					do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: p.Number})
				}
			}
			s.leave()
			if c.away == degraded {
				h.io("v", "write -P 2 0 1M", "flush")
			} else if out, err := exec.CommandContext(t.Context(), "qemu-io", "-f", "raw", "nbd+unix:///?socket="+h.socket("data/v"), "-c", "read 0 4096").CombinedOutput(); err == nil && !strings.Contains(string(out), "failed") {
				t.Fatalf("a disk that is away can be read: %s", out)
			}
			h.becomes("v", c.away)
			h.until("the disk is reported missing", func() bool { // the copy is taken out first, and the scan follows
				return strings.Contains(strings.Join(h.volume("v").Conditions, "\n"), "disk shaky is missing")
			})
			s.back()
			h.becomes("v", c.afterward)
			h.io("v", "read -P 1 1M 7M", "write -P 3 0 1M", "flush", "read -P 3 0 1M")
		})
	}
}

// TestDeleteAfterFailure: a volume whose last writes have nowhere to go can be deleted all the same.
func TestDeleteAfterFailure(t *testing.T) {
	h := newHost(t)
	s := newShaky(h)
	path := filepath.Join(s.mount, "disk")
	do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{path}, CreateSize: 128 << 20})
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"shaky=" + path, "sound=" + h.files("a")[0]}})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Disks: []string{"shaky"}}})
	h.io("v", "write -P 1 0 8M")
	h.unused("v")
	s.leave()
	do(h, h.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "v"})
	if n := len(do(h, h.volumes.List, &v1.ListVolumesRequest{}).Volumes); n != 0 {
		t.Errorf("%d volumes are left", n)
	}
}
