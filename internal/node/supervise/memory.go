//go:build linux

package supervise

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// LockMemory locks this process's pages as it touches them. Go reserves much more than it uses, so locking everything
// would cost hundreds of MiB. Under a limit on locked memory, a later reservation would fail and end the process.
func LockMemory() error {
	limit := unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}
	if unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) != nil {
		if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
			return err
		}
		if !mayLock(int(limit.Cur) + unix.Getpagesize()) {
			return fmt.Errorf("locked memory is limited to %d KiB", limit.Cur>>10)
		}
	}
	return unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
}

// mayLock tries to lock so many bytes, without using any. CAP_IPC_LOCK lifts the limit, but not in a user namespace.
func mayLock(bytes int) bool {
	trial, err := unix.Mmap(-1, 0, bytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_LOCKED)
	return err == nil && unix.Munmap(trial) == nil
}
