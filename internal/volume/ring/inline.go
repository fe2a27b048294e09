package ring

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// io_uring hands every request for a file in memory to another thread. Waking that thread takes several times as long
// as a short copy, so the loop makes such calls itself.

// longestInline bounds how long one such call holds up the loop: about 20 µs.
const longestInline = 128 << 10

// isInMemory reports whether a descriptor is that of a file on a tmpfs.
func isInMemory(fd int) bool {
	var file unix.Stat_t
	var system unix.Statfs_t
	if unix.Fstat(fd, &file) != nil || unix.Fstatfs(fd, &system) != nil {
		return false
	}
	return file.Mode&unix.S_IFMT == unix.S_IFREG && system.Type == unix.TMPFS_MAGIC // devices lie on a tmpfs, too
}

// route decides who makes the call of a transfer.
func (t *transfer) route() {
	d := t.disk
	isShort := t.kind == opSync || (t.kind == opRead || t.kind == opWrite) && len(t.data) <= longestInline
	// Another thread's call may hold the file's lock for long.
	t.inline = d.inMemory && isShort && d.handedOver == 0
	if !t.inline {
		d.handedOver++
	}
}

// callInline makes the calls that have been started so far. It reports whether there were any.
func (u *uring) callInline() bool {
	calls := u.inline
	u.inline = u.spareInline[:0]
	for _, o := range calls {
		o.owner.ended(o, callRaw(o))
	}
	u.spareInline = calls
	return len(calls) > 0
}

// callRaw makes a call that does not wait, so Go need not know of it.
func callRaw(o *op) int {
	trap := uintptr(unix.SYS_FDATASYNC)
	switch o.kind {
	case opRead:
		trap = unix.SYS_PREAD64
	case opWrite:
		trap = unix.SYS_PWRITE64 // memory has nothing to make durable
	}
	data := unsafe.SliceData(o.data)
	n, _, e := unix.RawSyscall6(trap, uintptr(o.fd), uintptr(unsafe.Pointer(data)), uintptr(len(o.data)),
		uintptr(o.offset), 0, 0)
	if e != 0 {
		return -int(e)
	}
	return int(n)
}
