package testkit

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE, FITHAW

// Freezable mounts a new file system of a size such as "32M". While hang(true) is in force, all writes to its files
// wait, as on a disk that hangs. It skips the test without root.
func Freezable(t *testing.T, size string) (dir string, hang func(bool)) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a file system is frozen by root only")
	}
	run := func(args ...string) {
		t.Helper()
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	dir = t.TempDir()
	image := filepath.Join(t.TempDir(), "image")
	run("truncate", "-s", size, image)
	run("mkfs.ext4", "-q", "-O", "^has_journal", "-E", "lazy_itable_init=0", image)
	run("mount", "-o", "loop", image, dir)
	t.Cleanup(func() { run("umount", "--lazy", dir) }) // a daemon within the test may keep its files

	top, err := unix.Open(dir, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	hangs := false
	hang = func(now bool) {
		t.Helper()
		if hangs == now {
			return
		}
		code := uint(thaw)
		if now {
			code = freeze
		}
		if err := unix.IoctlSetInt(top, code, 0); err != nil {
			t.Fatal(err)
		}
		hangs = now
	}
	t.Cleanup(func() {
		hang(false)
		_ = unix.Close(top)
	})
	return dir, hang
}
