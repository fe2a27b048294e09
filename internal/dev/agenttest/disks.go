package agenttest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// WithMounts runs the calling test with mounts of its own, which nobody else sees.
func WithMounts(t *testing.T) bool {
	t.Helper()
	if !InNamespaces(t, syscall.CLONE_NEWNS) {
		return false
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	return true
}

// Disk returns a block device with an empty ext4. The kernel takes it away when nothing uses it any more.
func Disk(t *testing.T) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, 32<<20); err != nil {
		t.Fatal(err)
	}
	Runs(t, "/sbin/mkfs.ext4", "-q", "-F", "-b", "1024", image)
	dev := Runs(t, "/sbin/losetup", "--find", "--show", image)
	open, err := os.Open(dev)
	Runs(t, "/sbin/losetup", "--detach", dev) // once nobody has it open any more, this process included
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = open.Close() })
	return dev
}
