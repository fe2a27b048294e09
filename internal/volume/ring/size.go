package ring

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func deviceSize(fd int) (size int64, _ error) {
	_, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKGETSIZE64, uintptr(unsafe.Pointer(&size)))
	if e != 0 {
		return 0, e
	}
	return size, nil
}

// PresentSize is what the kernel knows now, or that of Info if it does not tell. It asks no disk, so the loop may call
// it.
func (d *Disk) PresentSize() int64 {
	var stat unix.Statx_t
	err := unix.Statx(d.fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_SIZE, &stat)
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
