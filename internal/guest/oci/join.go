package oci

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/linux/thread"
)

// An Entrance leads into a running container. A program that enters this way is a child of this process, in a control
// group of the caller's choice. The runtimes' exec offers neither, and costs several processes for each health check.
type Entrance struct {
	// Pidfd of the container's first process.
	Pidfd        int
	Capabilities []string
	// Dir is the working directory, in the container.
	Dir string
	// Cgroup of the container, to join where limits are kept by control groups of version 1. Empty: stay outside.
	Cgroup string
}

// Do calls start on a thread whose children are born in the container.
func (e Entrance) Do(start func() error) error {
	return thread.Run(func() error {
		if err := e.enter(); err != nil {
			return err
		}
		return start()
	})
}

func (e Entrance) enter() error {
	if err := e.joinLegacyCgroups(); err != nil {
		return err
	}
	const all = unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	if err := unix.Setns(e.Pidfd, all); err != nil {
		return fmt.Errorf("join the namespaces of the container: %w", err)
	}
	// The child must not look the directory up itself: /proc/self/fd leads to this process's files until exec (O1).
	dir, err := locate("/", e.Dir)
	if err != nil {
		return fmt.Errorf("working directory: %w", err)
	}
	defer unix.Close(dir)
	if err := unix.Fchdir(dir); err != nil {
		return fmt.Errorf("working directory %s: %w", e.Dir, err)
	}
	return e.dropCapabilities()
}

func (e Entrance) joinLegacyCgroups() error {
	if e.Cgroup == "" {
		return nil
	}
	for _, controller := range []string{"memory", "cpu", "pids", "devices"} {
		err := os.WriteFile(filepath.Join("/sys/fs/cgroup", controller, e.Cgroup, "tasks"), []byte("0"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// dropCapabilities is O2: after exec, root has the bounding and the inheritable set.
func (e Entrance) dropCapabilities() error {
	var keep uint64
	for _, name := range e.Capabilities {
		if n := slices.Index(capabilityNames, strings.TrimPrefix(name, "CAP_")); n >= 0 {
			keep |= 1 << n
		}
	}
	for n := range uintptr(64) {
		if keep&(1<<n) != 0 {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, n, 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) {
			return fmt.Errorf("drop capability %d: %w", n, err)
		}
	}
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Inheritable, sets[1].Inheritable = 0, 0
	return errors.Join(unix.Capset(&header, &sets[0]), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}

// FindRuntime returns the first runtime that this machine has.
func FindRuntime() (string, error) {
	for _, name := range []string{"runc", "crun"} {
		for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"} {
			if path := filepath.Join(dir, name); unix.Access(path, unix.X_OK) == nil {
				return path, nil
			}
		}
	}
	return "", errors.New("this node has neither runc nor crun; install one of them")
}
