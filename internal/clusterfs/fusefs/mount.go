//go:build linux

// Package fusefs connects a cluster file system's client to the kernel. It has go-fuse's structures, but reads the
// device itself, into memory that outlives the process. So a successor answers what its predecessor had read, on any
// kernel.
package fusefs

import (
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/linux/selinux"
)

// Mount makes a file system that no directory shows yet. It returns the kernel's device and the mount. flags are
// those of mount(2). label is the SELinux context of all its files, or empty.
func Mount(source string, flags uintptr, label string) (device, mount int, err error) {
	device, err = unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, -1, fmt.Errorf("this node has no FUSE (%w): load the module fuse", err)
	}
	if !selinux.Enabled() {
		label = "" // as in mount(8)
	}
	if mount, err = mountOn(device, source, flags, label); err != nil {
		unix.Close(device)
		return -1, -1, fmt.Errorf("mount FUSE: %w", err)
	}
	return device, mount, nil
}

func mountOn(device int, source string, flags uintptr, label string) (int, error) {
	if !passesSync() {
		return mountAs("fuse", device, source, flags, label)
	}
	mount := -1
	err := withBlockDevice(source, func() (err error) {
		mount, err = mountAs("fuseblk", device, source, flags, label)
		return err
	})
	return mount, err
}

func mountAs(kind string, device int, source string, flags uintptr, label string) (int, error) {
	config, err := unix.Fsopen(kind, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(config)
	errs := []error{unix.FsconfigSetFlag(config, "default_permissions"), unix.FsconfigSetFlag(config, "allow_other")}
	for _, option := range [][2]string{
		{"source", source}, {"subtype", fs.Subtype}, {"fd", strconv.Itoa(device)}, {"rootmode", "40000"},
		{"user_id", "0"}, {"group_id", "0"},
	} {
		errs = append(errs, unix.FsconfigSetString(config, option[0], option[1]))
	}
	if kind == "fuseblk" {
		errs = append(errs, unix.FsconfigSetString(config, "blksize", strconv.Itoa(unix.Getpagesize())))
	}
	if flags&unix.MS_SYNCHRONOUS != 0 {
		errs = append(errs, unix.FsconfigSetFlag(config, "sync"))
	}
	if label != "" {
		if err := unix.FsconfigSetString(config, "context", label); err != nil {
			return -1, fmt.Errorf("SELinux does not take the context %q (%w): write one that its policy has", label, err)
		}
	}
	if err := errors.Join(append(errs, unix.FsconfigCreate(config))...); err != nil {
		return -1, err
	}
	attributes := unix.MOUNT_ATTR_NOATIME
	for flag, attribute := range map[uintptr]int{
		unix.MS_RDONLY: unix.MOUNT_ATTR_RDONLY, unix.MS_NOSUID: unix.MOUNT_ATTR_NOSUID,
		unix.MS_NODEV: unix.MOUNT_ATTR_NODEV, unix.MS_NOEXEC: unix.MOUNT_ATTR_NOEXEC,
		unix.MS_NOSYMFOLLOW: unix.MOUNT_ATTR_NOSYMFOLLOW,
	} {
		if flags&flag != 0 {
			attributes |= attribute
		}
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, attributes)
}
