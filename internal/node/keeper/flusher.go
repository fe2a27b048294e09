//go:build linux

package keeper

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// BecomeFlusher executes the program anew, once, as one whose threads never wait
// for memory that only they can free: when memory is short the kernel writes out
// its cache, also to volumes, and whoever waits for that must not be needed for it. All
// processes that are started later inherit this. It needs CAP_SYS_RESOURCE.
//
// Call it on the first thread. While another one executes a program, /proc shows the process as a zombie, and whoever
// has just started it takes it for dead.
func BecomeFlusher() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if is, err := unix.PrctlRetInt(unix.PR_GET_IO_FLUSHER, 0, 0, 0, 0); err == nil && is == 1 {
		return nil
	}
	err := unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
	if err == nil {
		// A thread inherits it from the one that made it, and there are others already.
		err = unix.Exec("/proc/self/exe", os.Args, os.Environ())
	}
	return fmt.Errorf("this machine can hang when memory is short and a volume is mounted on it: PR_SET_IO_FLUSHER: %w", err)
}

// Protect this process, and those that it starts, from being killed when memory is short: that would free little, and end
// what the others wait for. It needs CAP_SYS_RESOURCE.
func Protect() error {
	if err := oomScore("-1000"); err != nil {
		return fmt.Errorf("when memory is short this process can be killed, and volumes then pause: %w (it needs CAP_SYS_RESOURCE)", err)
	}
	return nil
}

// Unprotect a process that was started by a protected one and does something else.
func Unprotect() error { return oomScore("0") }

func oomScore(score string) error { return os.WriteFile("/proc/self/oom_score_adj", []byte(score), 0) }
