package fscompare

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// onLocks never wait. The races have locks that do.
var onLocks = []operation{
	{"flock", 16, "fd LOCK_SH,LOCK_EX,LOCK_EX,LOCK_UN", func(p *program, a args) (any, error) {
		return nil, unix.Flock(p.fd(a[0]), a.int(1)|unix.LOCK_NB)
	}},
	{"setlk", 30, "fd F_SETLK,F_OFD_SETLK F_RDLCK,F_WRLCK,F_WRLCK,F_UNLCK whence lock-start 0,0,1,5,10,-3",
		func(p *program, a args) (any, error) {
			return nil, unix.FcntlFlock(uintptr(p.fd(a[0])), a.int(1), a.lock())
		}},
	{"getlk", 12, "fd F_GETLK,F_OFD_GETLK F_RDLCK,F_WRLCK whence lock-start 1,1,1,0,10", (*program).getLock},
	{"relock", 4, "fd flock,ofd,posix", (*program).relock},
}

func (a args) lock() *unix.Flock_t {
	return &unix.Flock_t{Type: int16(a.int(2)), Whence: int16(a.int(3)), Start: a.int64(4), Len: a.int64(5)}
}

// getLock tells details only if one lock alone can be the answer. Of several, any may be named.
func (p *program) getLock(a args) (any, error) {
	lock := a.lock()
	err := unix.FcntlFlock(uintptr(p.fd(a[0])), a.int(1), lock)
	switch {
	case lock.Type == unix.F_UNLCK:
		return "free", err
	case a.int(5) != 1:
		return "locked", err
	case lock.Type == unix.F_RDLCK:
		return "shared", err
	}
	return fmt.Sprintf("exclusive from %d for %d", lock.Start, lock.Len), err
}

// relock leaves no time between a close and the next lock.
func (p *program) relock(a args) (any, error) {
	for range 3 {
		fd, err := unix.Open(pathOf(p.fd(a[0])), unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		err = wholeLocks[a[1]].try(fd)
		if err := errors.Join(err, unix.Close(fd)); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// wholeLock is one kind of exclusive lock on a whole file.
type wholeLock struct{ try, await, release func(fd int) error }

var wholeLocks = map[string]wholeLock{
	"flock": {byFlock(unix.LOCK_EX | unix.LOCK_NB), byFlock(unix.LOCK_EX), byFlock(unix.LOCK_UN)},
	"ofd":   byFcntl(unix.F_OFD_SETLK, unix.F_OFD_SETLKW),
	"posix": byFcntl(unix.F_SETLK, unix.F_SETLKW),
}

func byFlock(how int) func(int) error {
	return func(fd int) error { return unix.Flock(fd, how) }
}

func byFcntl(try, await int) wholeLock {
	set := func(command int, kind int16) func(int) error {
		return func(fd int) error { return unix.FcntlFlock(uintptr(fd), command, &unix.Flock_t{Type: kind}) }
	}
	return wholeLock{set(try, unix.F_WRLCK), set(await, unix.F_WRLCK), set(try, unix.F_UNLCK)}
}
