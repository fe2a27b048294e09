//go:build linux

package vold

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// reach has a host see the disks of another one, as on a shared cable.
func (h *host) reach(paths []string) {
	h.t.Helper()
	h.stopVold()
	var quoted []string
	for _, p := range paths {
		quoted = append(quoted, fmt.Sprintf("%q", p))
	}
	if err := os.WriteFile(filepath.Join(h.dir, "state/volumes/files.json"), []byte("["+strings.Join(quoted, ",")+"]"), 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.startVold()
}

// TestDeportDuringCopy is R 1.10 and R 1.13: another host of the same name does not get a group that is in use; once it is given back, that host
// goes on with the copy where it stands.
func TestDeportDuringCopy(t *testing.T) {
	const size = 64 << 20
	a, b := newHost(t), newHost(t)
	paths := a.files("a", "b")
	do(a, a.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: paths})
	do(a, a.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: size, Rules: &v1.VolumeRules{Mirrors: 2}})
	do(a, a.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1})
	a.io("v", "write -P 7 0 64M", "flush")
	b.reach(paths)
	refuses(b, "--clear-lock", b.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})

	rate := int64(8 << 20)
	do(a, a.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: &rate})
	do(a, a.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1, Online: true})
	missing := func(h *host) int64 { return h.volume("v").Plexes[1].Missing }
	a.until("a part is copied", func() bool { return missing(a) < size*3/4 })
	do(a, a.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	do(b, b.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	if left := missing(b); left == 0 || left > size*3/4 {
		t.Errorf("the copy goes on with %d of %d bytes to do", left, size)
	}
	rate = 0
	do(b, b.volumes.Set, &v1.SetVolumeRequest{Volume: "v", CopyRate: &rate})
	b.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	do(b, b.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 0})
	b.io("v", "read -P 7 0 64M")
}

// TestHostIdentity is R 1.10: it is made once, at random, and nothing else tells two hosts apart.
func TestHostIdentity(t *testing.T) {
	dir := t.TempDir()
	seen := map[ondisk.ID]bool{}
	for _, state := range []string{dir, dir, t.TempDir()} {
		h, err := hostIdentity(state)
		if err != nil {
			t.Fatal(err)
		}
		seen[h.ID] = true
	}
	if len(seen) != 2 {
		t.Errorf("two hosts have %d identities", len(seen))
	}
}

// TestPlexHistory is R 3.15: each change of a plex is a transaction with cause, actor and time, whoever has made it.
func TestPlexHistory(t *testing.T) {
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a", "b")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 8 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1})
	h.io("v", "write -P 1 0 8M")
	do(h, h.volumes.SetPlex, &v1.SetPlexRequest{Volume: "v", Plex: 1, Online: true})
	h.becomes("v", v1.VolumeState_VOLUME_STATE_HEALTHY)
	var got []string
	last := uint64(0)
	for _, c := range do(h, h.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes {
		if c.Time == nil || c.Generation <= last {
			t.Errorf("a change without time or order: %v", c)
		}
		last = c.Generation
		got = append(got, c.Actor+": "+c.Action)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{me.Username + ": volume set plex v", me.Username + ": volume set plex v", "iod: plex 1 of data/v is complete"}
	if n := len(got); n < 3 || !slices.Equal(got[n-3:], want) {
		t.Errorf("the history says %q, and should end with %q", got, want)
	}
}

// TestChangingMemory is R 3.13: who writes changes the memory meanwhile, as databases and swapping do, and all copies get the same nevertheless.
func TestChangingMemory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	h := newHost(t)
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Disks: h.files("a", "b")})
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 32 << 20, NoChecksums: true, Rules: &v1.VolumeRules{Mirrors: 2}})
	device := do(h, h.volumes.Attach, &v1.AttachVolumeRequest{Volume: "v"}).Device
	fd, err := unix.Open(device, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	memory, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	var enough atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		words := unsafe.Slice((*uint64)(unsafe.Pointer(&memory[0])), len(memory)/8)
		for n := uint64(1); !enough.Load(); n++ {
			for i := 0; i < len(words); i += 64 {
				atomic.StoreUint64(&words[i], n)
			}
		}
	}()
	for i := range 320 {
		if _, err := unix.Pwrite(fd, memory, int64(i%32)<<20); err != nil {
			t.Error(err)
		}
	}
	enough.Store(true)
	<-ended
	_ = unix.Munmap(memory)
	do(h, h.volumes.Scrub, &v1.ScrubVolumeRequest{Volume: "v"})
	h.until("the copies are compared", func() bool {
		all := do(h, h.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes
		text, done := strings.CutPrefix(all[len(all)-1].Action, "scrub of v has ended: ")
		if done && text != "0 blocks were wrong" {
			t.Error(text)
		}
		return done
	})
}
