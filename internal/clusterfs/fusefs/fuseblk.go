//go:build linux

package fusefs

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/kernel"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// passesSync says whether the kernel passes sync and syncfs on. It does so only for the type fuseblk.
func passesSync() bool { return !kernel.IsBefore(6, 18) }

// withBlockDevice calls mount where a path names an empty block device. A fuseblk needs one as its source, and tables
// of mounts should show the volume's name.
func withBlockDevice(path string, mount func() error) error {
	device, err := blockdev.Empty()
	if err != nil {
		return err
	}
	defer device.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(device.Fd()), &st); err != nil {
		return err
	}
	return thread.Run(func() error {
		if err := enterEmptyRoot(); err != nil {
			return fmt.Errorf("make a private directory: %w", err)
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := unix.Mknod(path, unix.S_IFBLK|0o600, int(st.Rdev)); err != nil {
			return fmt.Errorf("name the device %s: %w", device.Name(), err)
		}
		return mount()
	})
}

// enterEmptyRoot gives the calling thread a root directory of its own.
func enterEmptyRoot() error {
	config, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(config)
	if err := cmp.Or(unix.FsconfigCreate(config), unix.Unshare(unix.CLONE_FS)); err != nil {
		return err
	}
	root, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	if err := unix.Fchdir(root); err != nil {
		return err
	}
	return unix.Chroot(".")
}

// HoldMounts is for each process that has the kernel's device. The last unmount of a fuseblk waits for an answer, or
// for the device's last close. The last process of a mount namespace would make that unmount before its closes, and so
// wait for ever. A descriptor of the namespace puts the unmount after them.
func HoldMounts() error {
	if _, err := unix.Open("/proc/self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		return fmt.Errorf("open the mount namespace: %w", err)
	}
	return nil
}
