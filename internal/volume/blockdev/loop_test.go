//go:build linux

package blockdev

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func root(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
}

// loopOn a new file of so many bytes.
func loopOn(t *testing.T, size int64, o LoopOptions) Loop {
	t.Helper()
	root(t)
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	device, err := AddLoop(f, o)
	if err != nil {
		t.Fatal(err)
	}
	l := Loop{Device: device, Backing: f.Name()}
	t.Cleanup(func() { _ = l.Remove(true) })
	return l
}

func size(t *testing.T, device string) int64 {
	t.Helper()
	f, err := os.Open(device)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	n, err := f.Seek(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestLoop(t *testing.T) {
	l := loopOn(t, 1<<20, LoopOptions{BlockSize: 4096})
	if !l.Exists() {
		t.Errorf("%v is not found", l)
	}
	block, err := os.ReadFile("/sys/block/" + filepath.Base(l.Device) + "/queue/logical_block_size")
	if err != nil || strings.TrimSpace(string(block)) != "4096" {
		t.Errorf("blocks of %s, %v", block, err)
	}
	if err := os.Truncate(l.Backing, 2<<20); err != nil {
		t.Fatal(err)
	}
	if err := l.Resize(); err != nil {
		t.Fatal(err)
	}
	if n := size(t, l.Device); n != 2<<20 {
		t.Errorf("%d bytes after it has grown", n)
	}
	if err := l.Remove(false); err != nil {
		t.Fatal(err)
	}
	if l.Exists() {
		t.Errorf("%v is left", l)
	}
	if err := l.Remove(false); err != nil {
		t.Errorf("removed again: %v", err)
	}
}

// TestFlushesArePassed is R 14.14: they are, although the machine believes that the device has no cache.
func TestFlushesArePassed(t *testing.T) {
	l := loopOn(t, 1<<20, LoopOptions{BlockSize: 512})
	cache := "/sys/block/" + filepath.Base(l.Device) + "/queue/write_cache"
	if err := os.WriteFile(cache, []byte("write through"), 0); err != nil {
		t.Fatal(err)
	}
	if err := l.Remove(false); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(l.Backing, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if l.Device, err = AddLoop(f, LoopOptions{BlockSize: 512}); err != nil { // the lowest free number: the same one, unless others are busy here
		t.Fatal(err)
	}
	if now, err := os.ReadFile("/sys/block/" + filepath.Base(l.Device) + "/queue/write_cache"); err != nil || strings.TrimSpace(string(now)) != "write back" {
		t.Errorf("the device has the cache mode %q: %v", now, err)
	}
}

// TestLoopGlance: whoever looks at a device for a moment does not keep it from going.
func TestLoopGlance(t *testing.T) {
	l := loopOn(t, 8<<20, LoopOptions{BlockSize: 512})
	f, err := os.Open(l.Device)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { f.Close() })
	if err := l.Remove(false); err != nil {
		t.Error(err)
	}
}

// TestLoopInUse: neither a mounted device nor one that is merely open is taken away, and both stay usable.
func TestLoopInUse(t *testing.T) {
	l := loopOn(t, 8<<20, LoopOptions{BlockSize: 512})
	f, err := os.Open(l.Device)
	if err != nil {
		t.Fatal(err)
	}
	refused := func(says string) {
		t.Helper()
		err := l.Remove(false)
		var use *UseError
		if !errors.As(err, &use) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, where %q is expected", err, says)
		}
	}
	sleeper := exec.Command("sleep", "100")
	sleeper.Stdin = f
	if err := sleeper.Start(); err != nil {
		t.Fatal(err)
	}
	f.Close()
	refused("(sleep)")
	_ = sleeper.Process.Kill()
	_ = sleeper.Wait()
	if !l.Exists() {
		t.Fatal("it went with its last user although it was not removed")
	}

	if out, err := exec.Command("mkfs.ext4", "-q", l.Device).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	dir := filepath.Join(t.TempDir(), "a directory")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(l.Device, dir, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
	refused("mounted on " + dir)
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte("still there"), 0o600); err != nil {
		t.Error(err)
	}
	if err := l.Remove(true); err != nil {
		t.Errorf("forced: %v", err)
	}
	if err := unix.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	if l.Exists() {
		t.Errorf("%v is left after its last user", l)
	}
}

func TestLinks(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "data", "vol")
	for _, device := range []string{"/dev/loop1", "/dev/loop2"} {
		if err := Link(path, device); err != nil {
			t.Fatal(err)
		}
		if to, err := os.Readlink(path); to != device {
			t.Errorf("leads to %q, %v", to, err)
		}
	}
	if err := Unlink(path, "/dev/loop1"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(path); err != nil {
		t.Error("the link of another device was removed")
	}
	if err := Unlink(path, "/dev/loop2"); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 0 {
		t.Errorf("%v is left", left)
	}
	if err := os.WriteFile(filepath.Join(dir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Link(filepath.Join(dir, "file"), "/dev/loop1"); err == nil {
		t.Error("a file was replaced by a link")
	}
}

func TestMountsThatTheTableLacks(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		l := loopOn(t, 320<<20, LoopOptions{BlockSize: 512})
		if out, err := exec.Command("mkfs."+kind, "-q", l.Device).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if IsMounted(l.Device) {
			t.Errorf("%s counts as mounted before it is", kind)
		}
		dir := t.TempDir()
		if err := unix.Mount(l.Device, dir, kind, 0, ""); err != nil {
			t.Fatal(err)
		}
		open, err := os.Open(dir)
		if err := errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
			t.Fatal(err)
		}
		if !IsMounted(l.Device) {
			t.Errorf("UNSAFE: %s lives on, and does not count as mounted", kind)
		}
		open.Close()
	}
}
