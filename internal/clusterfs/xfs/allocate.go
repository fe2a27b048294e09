//go:build linux

package xfs

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func (f *openFile) allocate(a *fspb.Allocate, repeated bool) error {
	// Other modes move data, and could not be repeated.
	const modes = unix.FALLOC_FL_KEEP_SIZE | unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE
	if a.GetMode()&^modes != 0 {
		return unix.EOPNOTSUPP
	}
	offset, length := int64(a.GetOffset()), int64(a.GetLength())
	var st unix.Stat_t
	if repeated && unix.Fstat(f.fd, &st) == nil && st.Blocks*512 >= length {
		return f.allocateAgain(a.GetMode(), offset, length)
	}
	return unix.Fallocate(f.fd, a.GetMode(), offset, length)
}

// allocateAgain goes in pieces if it must. XFS wants free space for a whole range, even if the file has its blocks.
func (f *openFile) allocateAgain(mode uint32, offset, length int64) error {
	err := unix.Fallocate(f.fd, mode, offset, length)
	if !errors.Is(err, unix.ENOSPC) && !errors.Is(err, unix.EDQUOT) || length <= reserveSize/4 {
		return err
	}
	half := length / 2
	if err := f.allocateAgain(mode|unix.FALLOC_FL_KEEP_SIZE, offset, half); err != nil {
		return err
	}
	return f.allocateAgain(mode, offset+half, length-half)
}
