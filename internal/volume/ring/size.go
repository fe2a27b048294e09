package ring

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func deviceSize(fd int) (size int64, _ error) {
	_, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKGETSIZE64, uintptr(unsafe.Pointer(&size)))
	if e != 0 {
		return 0, e
	}
	return size, nil
}

// typeAndSize of an open file. unix.Statx would allocate a copy of the empty path: R5.
func typeAndSize(fd int) (stat unix.Statx_t, _ error) {
	const flags, fields = unix.AT_EMPTY_PATH | unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE | unix.STATX_SIZE
	var emptyPath byte
	_, _, e := unix.Syscall6(unix.SYS_STATX, uintptr(fd), uintptr(unsafe.Pointer(&emptyPath)), flags, fields,
		uintptr(unsafe.Pointer(&stat)), 0)
	if e != 0 {
		return stat, e
	}
	return stat, nil
}

// PresentSize is what the kernel knows now, or that of Info if it does not tell. It asks no disk, so the loop may call
// it.
func (d *Disk) PresentSize() int64 {
	stat, err := typeAndSize(d.fd)
	size := int64(stat.Size)
	if err == nil && stat.Mode&unix.S_IFMT == unix.S_IFBLK {
		size, err = deviceSize(d.fd)
	}
	if err != nil {
		return d.info.Size
	}
	return size - size%int64(d.info.BlockSize)
}

// Measure the disk again: Info has the new size if it has grown.
func (d *Disk) Measure() { d.info.Size = max(d.info.Size, d.PresentSize()) }

// fileEndLasts is how long the end of a file is believed.
const fileEndLasts = 10 * time.Millisecond

// fileEnd is where a file ended, and when that was seen.
type fileEnd struct {
	offset int64
	seen   time.Duration
}

// checkEnd refuses a request beyond the end of a file that has shrunk. A write would extend the file again, and what
// was cut off would then read as zeroes. A block device refuses by itself.
func (d *Disk) checkEnd(r *block.Request) error {
	if d.end == nil {
		return nil
	}
	if now := d.loop.Now(); r.End() > d.end.offset || now-d.end.seen > fileEndLasts {
		*d.end = fileEnd{d.PresentSize(), now}
	}
	if r.End() > d.end.offset && d.end.offset < d.info.Size {
		return d.errShrunk(d.end.offset)
	}
	return nil
}

func (d *Disk) errShrunk(size int64) error {
	return fmt.Errorf("%w: %s has shrunk to %d bytes", block.ErrGone, d.path, size)
}
