package ring

import (
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A backing is the file behind a loop device. The device can't tell its holes, but the file can.
type backing struct {
	// fd is only for seeking: all data goes through the device.
	fd int
	// offset in the file where the device begins.
	offset int64
}

// sysfsSector is the unit of a partition's start, whatever the device's sectors are.
const sysfsSector = 512

// openBacking returns nil unless an open device is a loop device, or a partition of one, whose file tells holes.
func openBacking(fd int) *backing {
	var device unix.Statx_t
	if unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_TYPE, &device) != nil {
		return nil
	}
	path := property(&device, "loop/backing_file")
	if path == "" {
		return nil
	}
	loop, err := unix.IoctlLoopGetStatus64(fd)
	if err != nil || loop.Flags&unix.LO_FLAGS_READ_ONLY != 0 { // a read-only one can get another file
		return nil
	}
	// In another mount namespace, the path may name anything.
	isIt := func(s *unix.Stat_t) bool {
		return s.Mode&unix.S_IFMT == unix.S_IFREG && s.Dev == loop.Device && s.Ino == loop.Inode
	}
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil || !isIt(&stat) {
		return nil
	}
	file, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	if unix.Fstat(file, &stat) != nil || !isIt(&stat) || !knowsHoles(file) {
		_ = unix.Close(file)
		return nil
	}
	start, _ := strconv.ParseInt(property(&device, "start"), 10, 64) // only a partition has one
	return &backing{fd: file, offset: int64(loop.Offset) + start*sysfsSector}
}

// seekHoles is that of a file, with the device's offsets.
func (b *backing) seekHoles(from, to int64) (holes block.Spans, end int64) {
	holes, end = seekHoles(b.fd, b.offset+from, b.offset+to)
	for i := range holes {
		holes[i].From -= b.offset
		holes[i].To -= b.offset
	}
	return holes, end - b.offset
}
