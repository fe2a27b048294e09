package ring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// DiskOptions say how a disk is opened. The zero value is good.
type DiskOptions struct {
	ReadOnly bool
	// BlockSize to use at least. 0: what the disk has.
	BlockSize int
}

// ErrInUse: somebody else holds the disk.
var ErrInUse = errors.New("in use by another process")

// Open a disk and lock it. Another process that has it — our predecessor, whose
// last writes are still on their way — is waited for until ctx ends. It is called
// by any goroutine, not within the loop.
func (l *Loop) Open(ctx context.Context, path string, options DiskOptions) (*Disk, error) {
	fd, err := openLocked(ctx, path, options.ReadOnly)
	if err != nil {
		return nil, err
	}
	d := &Disk{loop: l, path: path, fd: fd, inMemory: isInMemory(fd)}
	if d.info, err = inspect(fd, options); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if stat, err := cachedStat(fd); err == nil && isBlockDevice(&stat) {
		d.sequence = property(&stat, "diskseq")
	}
	if d.backing = openBacking(fd); d.backing != nil {
		d.info.Sparse = true
		d.noZeroRange = isInMemory(d.backing.fd) // tmpfs would refuse, and the device would then lose its discards, too
	}
	if stat := new(unix.Stat_t); unix.Fstat(fd, stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFREG {
		d.end = &fileEnd{}
		d.helpers = helpersFor(fd)
	}
	return d, nil
}

// openLocked locks a file with flock, and a block device by opening it exclusively. Both last as long as the open file
// description: R2. A block device gets no flock, since udev would put off its events until that ends.
func openLocked(ctx context.Context, path string, readOnly bool) (int, error) {
	flags, lock := unix.O_RDWR, unix.LOCK_EX
	if readOnly {
		flags, lock = unix.O_RDONLY, unix.LOCK_SH
	}
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return -1, fmt.Errorf("%s: %w", path, err)
	}
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFBLK:
		// Refused while another iod, a file system or another subsystem has the device, by whatever name.
		flags |= unix.O_EXCL
	case unix.S_IFREG:
	default:
		return -1, fmt.Errorf("%s is neither a block device nor a file", path)
	}
	pauses := backoff.Doubling(time.Millisecond, 20*time.Millisecond)
	for {
		fd, err := unix.Open(path, flags|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		if err == nil && flags&unix.O_EXCL != 0 {
			return fd, nil
		}
		if err == nil {
			if err = unix.Flock(fd, lock|unix.LOCK_NB); err == nil {
				return fd, nil
			}
			_ = unix.Close(fd)
		}
		switch err {
		case unix.EWOULDBLOCK, unix.EBUSY, unix.EINTR: // asking again is all that can be done with a bound
		case unix.EINVAL:
			return -1, fmt.Errorf("%s can't be read and written past the cache (O_DIRECT): use a block device, or a file on ext4 or XFS", path)
		default:
			return -1, fmt.Errorf("%s: %w", path, err)
		}
		select {
		case <-ctx.Done():
			return -1, fmt.Errorf("%s: %w", path, ErrInUse)
		case <-time.After(pauses.Next()):
		}
	}
}

// inspect an open disk.
func inspect(fd int, options DiskOptions) (block.Info, error) {
	info := block.Info{ReadOnly: options.ReadOnly}
	var stat unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_DIOALIGN, &stat); err != nil {
		return info, err
	}
	if stat.Mode&unix.S_IFMT == unix.S_IFBLK {
		size, err := deviceSize(fd)
		if err != nil {
			return info, err
		}
		sector, err := unix.IoctlGetInt(fd, unix.BLKSSZGET)
		if err != nil {
			return info, err
		}
		if ro, err := unix.IoctlGetInt(fd, unix.BLKROGET); err == nil && ro != 0 {
			info.ReadOnly = true
		}
		info.Size, info.BlockSize = size, sector
		info.Rotating = property(&stat, "queue/rotational") == "1"
		info.FastZero = zeroesFast(sysfsDir(&stat))
	} else {
		info.Size, info.BlockSize = int64(stat.Size), max(512, int(stat.Dio_offset_align))
		info.Sparse = knowsHoles(fd)
		// Beyond the end there is nothing to lose: only whether the file system can do it is seen.
		info.FastZero = !info.ReadOnly && unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, info.Size+1<<20, 4096) == nil
	}
	info.BlockSize = max(info.BlockSize, options.BlockSize)
	if info.BlockSize != 512 && info.BlockSize != 4096 {
		return info, fmt.Errorf("its blocks have %d bytes: 512 and 4096 are known", info.BlockSize)
	}
	if info.Size -= info.Size % int64(info.BlockSize); info.Size == 0 {
		return info, errors.New("it is empty")
	}
	return info, nil
}

// property of a block device, or of the disk that a partition is on.
func property(stat *unix.Statx_t, name string) string {
	dir := sysfsDir(stat) + "/"
	for _, path := range []string{dir + name, dir + "../" + name} {
		if b, err := os.ReadFile(path); err == nil {
			return strings.TrimSpace(string(b))
		}
	}
	return ""
}

func sysfsDir(stat *unix.Statx_t) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d", stat.Rdev_major, stat.Rdev_minor)
}
