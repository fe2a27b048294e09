package ring

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// io_uring begins a read or write of a FUSE file in the thread that submits it, and FUSE may first ask its server for
// the file's size. A server that hangs would stop the loop. So goroutines make all calls for such a disk: R7.
//
// IOSQE_ASYNC would not do. Newer kernels then look up the memory only when a worker begins the call. By that time the
// request may have been given back, and the memory may be somebody else's: R1.

// helpersPerDisk bounds the threads that one disk keeps while it hangs.
const helpersPerDisk = 32

// helpers are the goroutines that make the calls of one disk.
type helpers struct {
	slots chan struct{}
	// revoked: calls that wait for a slot must not reach the disk any more.
	revoked atomic.Bool
}

// helpersFor an open file are nil if it needs none. It may wait for the file system.
func helpersFor(fd int) *helpers {
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) != nil || fs.Type != unix.FUSE_SUPER_MAGIC {
		return nil
	}
	return &helpers{slots: make(chan struct{}, helpersPerDisk)}
}

// call waits for a slot, and makes the call.
func (h *helpers) call(o *op) int {
	h.slots <- struct{}{}
	defer func() { <-h.slots }()
	if h.revoked.Load() {
		return -int(unix.EBADF)
	}
	return call(o)
}

// helped is a [machine] of an io_uring, which leaves the calls that have helpers to goroutines.
type helped struct {
	*uring
	plain *plain
}

func newHelped(u *uring) *helped {
	p := newPlain(u.memory)
	p.wakeLoop = u.wake
	return &helped{uring: u, plain: p}
}

func (h *helped) start(o *op) {
	if o.helpers != nil {
		h.plain.start(o)
		return
	}
	h.uring.start(o)
}

func (h *helped) wait(limit time.Duration) {
	h.uring.wait(limit)
	if len(h.plain.ops) > 0 {
		h.plain.reap()
	}
}

func (h *helped) appendPending(to []*op) []*op {
	return h.plain.appendPending(h.uring.appendPending(to))
}

func (h *helped) giveUp(o *op) bool {
	if o.helpers != nil {
		return h.plain.giveUp(o)
	}
	return h.uring.giveUp(o)
}
