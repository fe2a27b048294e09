package ring

import (
	"fmt"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Command is a call of a driver through io_uring. It belongs to whoever embeds it, and is used again.
type Command struct {
	// Ended is called within the loop, with 0 or more, or with the negative errno.
	Ended func(result int)
	op    op
}

// ended implements [ender].
func (c *Command) ended(_ *op, result int) { c.Ended(result) }

// HasCommands reports whether the loop has an io_uring. Any goroutine may ask.
func (l *Loop) HasCommands() bool {
	_, ok := l.machine.(*helped)
	return ok
}

// Command starts a command with 16 bytes of arguments.
func (l *Loop) Command(c *Command, fd int, code uint32, arguments [2]uint64) {
	c.op = op{owner: c, kind: opCommand, fd: fd, offset: int64(code), arguments: arguments}
	l.machine.start(&c.op)
}

// CallDriver makes one command with 32 bytes of arguments, and waits for its end. It needs no loop.
func CallDriver(fd int, code uint32, arguments [4]uint64) error {
	p := setupParams{flags: setupLongEntries}
	ring, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return fmt.Errorf("io_uring_setup: %w", e)
	}
	u := &uring{fd: int(ring)}
	defer u.unmap()
	if err := u.mapRings(&p); err != nil {
		return err
	}
	u.entries[0] = entry{code: codeCommand, fd: int32(fd), offset: uint64(code)}
	*(*[4]uint64)(unsafe.Pointer(&u.entries[0].arguments)) = arguments // a long entry has room for them
	atomic.StoreUint32(u.sqTail, 1)
	for atomic.LoadUint32(u.cqTail) == 0 {
		unsent := 1 - atomic.LoadUint32(u.sqHead)
		_, _, e := unix.Syscall6(unix.SYS_IO_URING_ENTER, ring, uintptr(unsent), 1, enterGetEvents, 0, 0)
		if e != 0 && e != unix.EINTR {
			return fmt.Errorf("io_uring_enter: %w", e)
		}
	}
	if result := u.cqes[0].res; result < 0 {
		return unix.Errno(-result)
	}
	return nil
}
