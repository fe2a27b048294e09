package ring

import (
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

// helperSlots returns nil unless goroutines make the calls for an open file. It may wait for the file system.
func helperSlots(fd int) chan struct{} {
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) != nil || fs.Type != unix.FUSE_SUPER_MAGIC {
		return nil
	}
	return make(chan struct{}, helpersPerDisk)
}

// helped is a [machine] of an io_uring, which leaves the calls that have slots to goroutines.
type helped struct {
	*uring
	helpers *plain
}

func newHelped(u *uring) *helped {
	helpers := newPlain(u.memory)
	helpers.wakeLoop = u.wake
	return &helped{uring: u, helpers: helpers}
}

func (h *helped) start(o *op) {
	if o.slots != nil {
		h.helpers.start(o)
		return
	}
	h.uring.start(o)
}

func (h *helped) wait(limit time.Duration) {
	h.uring.wait(limit)
	if len(h.helpers.ops) > 0 {
		h.helpers.reap()
	}
}

func (h *helped) appendPending(to []*op) []*op {
	return h.helpers.appendPending(h.uring.appendPending(to))
}

func (h *helped) giveUp(o *op) bool {
	if o.slots != nil {
		return h.helpers.giveUp(o)
	}
	return h.uring.giveUp(o)
}
