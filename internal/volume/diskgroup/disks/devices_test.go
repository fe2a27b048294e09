package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("loop devices and mounts need root")
	}
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func loop(t *testing.T, path string, sector int) string {
	t.Helper()
	dev := command(t, "losetup", "--find", "--show", "--sector-size", fmt.Sprint(sector), path)
	t.Cleanup(func() { command(t, "losetup", "--detach", dev) })
	return dev
}

// TestBlockDevices is R 9.06's commit on real block devices with sectors of 512 and 4096 bytes.
func TestBlockDevices(t *testing.T) {
	needRoot(t)
	for _, sector := range []int{512, 4096} {
		t.Run(fmt.Sprint(sector), func(t *testing.T) {
			var paths []string
			for _, file := range files(t, 3) {
				paths = append(paths, loop(t, file, sector))
			}
			g := create(t, host(t, 'a', paths...), paths...)
			if err := g.Commit(t.Context(), comment(g, "x"), cause("change")); err != nil {
				t.Fatal(err)
			}
			if n := g.Config().GetDisks()[0].GetBlockSize(); int(n) != sector {
				t.Error(n)
			}
			if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause("deport")}); err != nil {
				t.Fatal(err)
			}
			b := host(t, 'b', paths[2], paths[0])
			g, err := importing(t, b, "data", diskgroup.ImportOptions{})
			if err != nil || g.Config().GetVolumes()[0].GetComment() != "x" {
				t.Fatal(err)
			}
			g.Close()
		})
	}
}

// TestHangingDisk: a disk whose writes hang stops neither changes nor looking at the others, and is brought up to date afterwards.
func TestHangingDisk(t *testing.T) {
	needRoot(t)
	image := files(t, 1)[0]
	command(t, "mkfs.ext4", "-q", image)
	dir := t.TempDir()
	command(t, "mount", "-o", "loop", image, dir)
	t.Cleanup(func() { command(t, "umount", dir) })
	paths := append(files(t, 2), filepath.Join(dir, "disk"))
	if err := errors.Join(os.WriteFile(paths[2], nil, 0o600), os.Truncate(paths[2], 8<<20)); err != nil {
		t.Fatal(err)
	}
	s := host(t, 'a', paths...)
	g := create(t, s, paths...)
	g.Quiet(t.Context()) // a majority was enough until now
	mount, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer mount.Close()
	const freeze, thaw = 0xC0045877, 0xC0045878 // FIFREEZE, FITHAW
	if err := unix.IoctlSetInt(int(mount.Fd()), freeze, 0); err != nil {
		t.Fatal(err)
	}
	thawed := false
	melt := func() {
		if !thawed {
			thawed = true
			if err := unix.IoctlSetInt(int(mount.Fd()), thaw, 0); err != nil {
				t.Error(err)
			}
		}
	}
	defer melt()
	began := time.Now()
	for i := range 3 {
		if err := g.Commit(t.Context(), comment(g, fmt.Sprint(i)), cause("change")); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(began); took > timeout/2 {
		t.Errorf("three changes took %v", took)
	}
	if d := lookAt(paths[2]); d.Err != nil || d.Configs[d.Slot()].GetVolumes() != nil {
		t.Error(d.Err, "it did not hang")
	}
	melt()
	g.Quiet(t.Context())
	d := lookAt(paths[2])
	if d.Err != nil || d.Configs[d.Slot()].GetVolumes()[0].GetComment() != "2" {
		t.Error(d.Err, "it was left behind")
	}
}

// TestCopiedFile: a copy of a disk is found out beside its original and without it, and has two ways out.
func TestCopiedFile(t *testing.T) {
	paths := files(t, 1)
	g := create(t, host(t, 'a', paths...), paths...)
	if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause("deport")}); err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "copy")
	raw, err := os.ReadFile(paths[0])
	if err == nil {
		err = os.WriteFile(copied, raw, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, err = importing(t, host(t, 'b', paths[0], copied), "data", diskgroup.ImportOptions{Force: true, Clear: true})
	if !errors.Is(err, diskgroup.ErrDouble) || !strings.Contains(err.Error(), copied) {
		t.Error(err)
	}
	if err := host(t, 'b', paths[0], copied).Scan(t.Context()).Copied(paths[0]); !errors.Is(err, session.ErrNoCopy) {
		t.Error("the original is given up:", err)
	}
	dir := t.TempDir()
	s := hostIn(t, dir, 'b', copied)
	if _, err = importing(t, s, "data", diskgroup.ImportOptions{Force: true, Clear: true}); !errors.Is(err, diskgroup.ErrClone) {
		t.Error(err)
	}
	g, err = importing(t, s, "data", diskgroup.ImportOptions{Adopt: true})
	if err != nil {
		t.Fatal(err)
	}
	g.Close()
	g, err = importing(t, s, "data", diskgroup.ImportOptions{})
	if err != nil {
		t.Fatal("adopted for one import only:", err)
	}
	g.Close()
	both := host(t, 'c', paths[0], copied)
	if err := both.Scan(t.Context()).Copied(copied); err != nil {
		t.Error(err)
	}
	d, err := Identify(copied, both.Survey(true), nil)
	if err != nil || !d.GroupID().IsZero() || both.Scan(t.Context()).Disk(d.Disk) == nil {
		t.Error("it has no identity of its own:", err)
	}
}

// TestOneDaemon: two processes of one host do not both write a group.
func TestOneDaemon(t *testing.T) {
	paths := files(t, 3)
	dir := t.TempDir()
	s := hostIn(t, dir, 'a', paths...)
	g := create(t, s, paths...)
	if _, err := importing(t, hostIn(t, dir, 'a', paths...), "data", diskgroup.ImportOptions{}); !errors.Is(err, diskgroup.ErrUndecided) || !strings.Contains(err.Error(), ErrLocked.Error()) {
		t.Error(err)
	}
	if _, err := importing(t, s, "data", diskgroup.ImportOptions{}); err == nil ||
		!strings.Contains(err.Error(), "imported here already") {
		t.Error(err)
	}
	if err := g.Commit(t.Context(), comment(g, "x"), cause("change")); err != nil {
		t.Error(err)
	}
}

// TestCloseAfterCancel: a daemon that stops in the middle of a change leaves no disk locked.
func TestCloseAfterCancel(t *testing.T) {
	paths := files(t, 5)
	s := host(t, 'a', paths...)
	create(t, s, paths...).Close()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for range 30 { // a disk must be slower than the majority
		g, err := importing(t, s, "data", diskgroup.ImportOptions{})
		if err != nil {
			t.Fatal(err)
		}
		_ = g.Commit(cancelled, comment(g, "x"), cause("change")) // it may stand or not
		g.Close()
		for _, path := range paths {
			if locked(t, path) {
				t.Fatalf("%s is still locked", path)
			}
		}
	}
}

func locked(t *testing.T, path string) bool {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		t.Fatal(err)
	}
	return lock.Type != unix.F_UNLCK
}

// TestSaved configurations of a host bring a group back.
func TestSaved(t *testing.T) {
	paths := files(t, 1)
	s := host(t, 'a', paths...)
	g := create(t, s, paths...)
	for i := range keepSaved + 2 {
		if err := g.Commit(t.Context(), comment(g, fmt.Sprint(i)), cause("change")); err != nil {
			t.Fatal(err)
		}
	}
	g.Close()
	list := s.Saved(g.ID())
	if len(list) != keepSaved {
		t.Fatal(list)
	}
	saved, err := Load(list[len(list)-2])
	if err != nil {
		t.Fatal(err)
	}
	want := saved.GetVolumes()[0].GetComment()
	if d := diskgroup.Diff(g.Config(), saved); len(d) != 1 || !strings.Contains(d[0], "volume v: comment 21, then "+want) {
		t.Error(d)
	}
	g, err = importing(t, s, "data", diskgroup.ImportOptions{Restore: saved})
	if err != nil || g.Config().GetVolumes()[0].GetComment() != want {
		t.Fatal(err)
	}
	g.Close()
	if _, err := Load(paths[0]); err == nil || !strings.Contains(err.Error(), "not a saved configuration") {
		t.Error(err)
	}
}

// TestRoomIsWatched is R 1.04: people are told before the configuration has no room, and when a disk leaves less.
func TestRoomIsWatched(t *testing.T) {
	paths := files(t, 3)
	s := host(t, 'a', paths...)
	log := &s.log
	g := &recordpb.Group{Name: "data"}
	var small *recordpb.Disk
	for i, path := range paths {
		private := int64(8 << 20)
		if i == 2 {
			private = 4 << 20
		}
		d, err := Init(path, InitOptions{Private: private})
		if err != nil {
			t.Fatal(err)
		}
		if small = d.Record(fmt.Sprint("disk", i), s.host); i < 2 {
			g.Disks = append(g.Disks, small)
		}
	}
	group, err := s.Create(t.Context(), g, false, cause("create"))
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	says := func(want string) {
		t.Helper()
		if !strings.Contains(log.String(), want) {
			t.Errorf("nobody is told that %q:\n%s", want, log.String())
		}
		log.Reset()
	}
	next := proto.CloneOf(group.Config())
	next.Disks = append(next.Disks, small)
	if err := group.Commit(t.Context(), next, cause("add")); err != nil {
		t.Fatal(err)
	}
	says("a disk with a smaller private region has a copy")
	for n := 0; ; n += 500 {
		next := proto.CloneOf(group.Config())
		for i := range 500 {
			id := NewID()
			next.Volumes = append(next.Volumes, &recordpb.Volume{Name: fmt.Sprint("v", n+i), Id: id[:]})
		}
		if err := group.Commit(t.Context(), next, cause("create")); err != nil {
			t.Fatal(err)
		}
		if used, room := group.Room(); used > room*8/10 {
			says("more than 80 % of its room")
			return
		}
		if log.Len() > 0 {
			t.Fatalf("told too early: %s", log.String())
		}
	}
}

// TestDisksComeAndGo is R 1.18: a disk that leaves is free, one that comes is found, one that belongs to a group is nobody else's.
func TestDisksComeAndGo(t *testing.T) {
	paths := files(t, 3)
	s := host(t, 'a', paths...)
	g := create(t, s, paths[:2]...)
	if _, err := Init(paths[0], InitOptions{Force: true}); !errors.Is(err, ErrLocked) &&
		!errors.Is(err, session.ErrMember) {
		t.Error(err)
	}
	d, err := Init(paths[2], InitOptions{})
	if err != nil {
		t.Fatal(err)
	}
	next := proto.CloneOf(g.Config())
	next.Disks = append(next.Disks[1:], d.Record("disk03", s.host))
	if err := g.Commit(t.Context(), next, cause("replace")); err != nil {
		t.Fatal(err)
	}
	if old := lookAt(paths[0]); old.Err != nil || !old.GroupID().IsZero() {
		t.Error("it is not free", old.Err)
	}
	if err := Clear(paths[0], false, nil); err != nil {
		t.Error("it can't be used otherwise:", err)
	}
	if _, err := Init(paths[0], InitOptions{}); err != nil {
		t.Error("something is left of it:", err)
	}
	if err := g.Deport(t.Context(), session.DeportOptions{Cause: cause("destroy"), Destroy: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := importing(t, s, "data", diskgroup.ImportOptions{Force: true}); !errors.Is(err, diskgroup.ErrDestroyed) {
		t.Error(err)
	}
	// Its disks are free for another group, as they are or made anew.
	again := s.Scan(t.Context()).Disk(ondisk.IDOf(next.Disks[0].Id))
	other, err := s.Create(t.Context(),
		&recordpb.Group{Name: "other", Disks: []*recordpb.Disk{again.Record("disk01", s.host)}}, false, cause("create"))
	if err != nil {
		t.Fatal(err)
	}
	other.Close()
	if _, err := Init(paths[2], InitOptions{Force: true}); err != nil {
		t.Error(err)
	}
	if _, err := importing(t, s, "none", diskgroup.ImportOptions{}); !errors.Is(err, session.ErrNoGroup) {
		t.Error(err)
	}
}

// TestBadDisks of all kinds are refused, each with its reason, and stay as they are.
func TestBadDisks(t *testing.T) {
	path := files(t, 1)[0]
	s := host(t, 'a', path)
	write := func(text string, at int64) {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte(text), at)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write("XFSB", 0)
	if _, err := Init(path, InitOptions{}); !errors.Is(err, ErrHasData) ||
		!strings.Contains(err.Error(), "an XFS file system") {
		t.Error(err)
	}
	if _, err := Init(path, InitOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	write("XFSB", 0)
	scan := s.Scan(t.Context())
	if len(scan.Devices) != 1 || !errors.Is(scan.Devices[0].Err, ondisk.ErrOverwritten) {
		t.Error(scan.Devices)
	}
	if _, err := s.Create(t.Context(), &recordpb.Group{Name: "data", Disks: []*recordpb.Disk{{Name: "x", Id: make([]byte, 16)}}}, false, cause("create")); err == nil {
		t.Error("created of nothing")
	}
	if err := os.Truncate(path, 1<<20); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(path, InitOptions{Force: true}); !errors.Is(err, ondisk.ErrSize) {
		t.Error(err)
	}
	if _, err := Init(filepath.Dir(path), InitOptions{}); err == nil {
		t.Error("a directory")
	}
}
