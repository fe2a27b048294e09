package ring

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// discard a range of a device that can give space back, but promises no zeroes: a thin volume of device-mapper, most
// SATA SSDs. Older kernels offer that only as an ioctl, which needs a thread. One runs at a time.
func (t *transfer) discard() {
	d, fd, extent := t.disk, t.fd, [2]uint64{uint64(t.r.Offset), uint64(t.r.Length)}
	go func() {
		d.discarding.Lock()
		e := unix.EBADF
		allowed := false
		if d.loop.Call(func() { allowed = !d.revoked }) == nil && allowed {
			_, _, e = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKDISCARD, uintptr(unsafe.Pointer(&extent)))
		}
		d.discarding.Unlock()
		_ = d.loop.Do(func() {
			switch e {
			case 0:
				t.end(nil)
			case unix.EOPNOTSUPP, unix.ENOTTY:
				d.noDiscard = true
				t.end(block.ErrNotFast)
			default:
				t.end(&DiskError{d.path, block.Zero, t.r.Offset, t.r.Length, e})
			}
		})
	}()
}
