//go:build linux

package fuse

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Abort the connection of a file system, which is given by the device number of its
// files: all requests fail, whoever has the descriptors, and can't be killed.
// It is no error if there is none.
func Abort(device uint64) error {
	fs, err := unix.Fsopen("fusectl", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fmt.Errorf("fuse: abort: %w", err)
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return fmt.Errorf("fuse: abort: %w", err)
	}
	root, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("fuse: abort: %w", err)
	}
	defer unix.Close(root)
	// The kernel names a connection by its own form of the number, which stat's differs from as soon as the minor
	// number needs more than eight bits.
	connection := unix.Major(device)<<20 | unix.Minor(device)
	fd, err := unix.Openat(root, fmt.Sprintf("%d/abort", connection), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err == nil {
		_, err = unix.Write(fd, []byte("1"))
		unix.Close(fd)
	}
	if err != nil {
		return fmt.Errorf("fuse: abort connection %d: %w", connection, err)
	}
	return nil
}

// DeviceOf a descriptor's file, which is not asked for anything.
func DeviceOf(fd int) (uint64, error) {
	var s unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &s); err != nil {
		return 0, err
	}
	return unix.Mkdev(s.Dev_major, s.Dev_minor), nil
}
