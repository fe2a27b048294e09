//go:build linux

package supervise

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// ErrRunning: another process holds the lock.
var ErrRunning = errors.New("another one runs already")

// Lock makes this process the only one of its kind as long as the file is open.
// A predecessor that is just ending is waited for.
func Lock(path string) (*os.File, error) {
	const patience = 2 * time.Second
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end) {
			f.Close()
			return nil, fmt.Errorf("%w: process %s uses %s; stop it first, or give this one another --run-dir and "+
				"another --state-dir", ErrRunning, holder(path), filepath.Dir(path))
		}
	}
	if err := Inherit(f); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Inherit a lock from a process that has handed over its descriptor: from now on it is this one's.
func Inherit(f *os.File) error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	return err
}

// Holder returns the number of the process that holds a lock; 0: there is none, or it is just beginning.
func Holder(path string) int {
	pidfd, _ := Running(path)
	if pidfd < 0 {
		return 0
	}
	unix.Close(pidfd)
	pid, _ := strconv.Atoi(holder(path))
	return pid
}

func holder(path string) string {
	pid, _ := os.ReadFile(path)
	return strings.TrimSpace(string(pid))
}

// Running says whether a process holds a lock, and returns its pidfd, or -1 if it is not known.
func Running(path string) (pidfd int, runs bool) {
	f, err := os.Open(path)
	if err != nil {
		return -1, false
	}
	defer f.Close() // this unlocks it
	locked := func() bool { return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil }
	if !locked() {
		return -1, false
	}
	pid, err := strconv.Atoi(holder(path))
	if err != nil {
		return -1, true
	}
	pidfd, err = unix.PidfdOpen(pid, 0)
	if err != nil {
		return -1, locked()
	}
	// The number is that process's as long as the lock is held.
	if !locked() {
		unix.Close(pidfd)
		return -1, false
	}
	return pidfd, true
}
