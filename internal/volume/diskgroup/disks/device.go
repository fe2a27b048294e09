package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// device is an open disk: a block device or a regular file, past the page cache (O_DIRECT) and
// durable when a write returns (O_DSYNC).
type device struct {
	path string
	fd   int
	size int64
	// block is the size of a sector in bytes.
	block int
	id    node
	// other: it is a disk of an NBD server, and all of the above is of no use.
	other session.Medium
}

// node tells whether two paths lead to the same thing.
type node struct{ dev, ino, rdev uint64 }

func nodeOf(st *unix.Stat_t) node {
	if st.Mode&unix.S_IFMT == unix.S_IFBLK {
		return node{rdev: uint64(st.Rdev)}
	}
	return node{dev: uint64(st.Dev), ino: st.Ino}
}

const (
	forReading = unix.O_RDONLY
	forWriting = unix.O_RDWR | unix.O_DSYNC
	// toInit keeps out whoever has mounted a block device, or made it part of something.
	toInit = forWriting | unix.O_EXCL
)

// netPatience with an NBD server.
const netPatience = 5 * time.Second

func open(path string, flags int) (*device, error) {
	if remote.IsURI(path) {
		c, err := remote.DialURI(context.Background(), path, netPatience)
		if err != nil {
			return nil, err
		}
		return &device{path: path, size: c.Size(), block: c.BlockSize(), other: c}, nil
	}
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	kind := st.Mode & unix.S_IFMT
	if kind != unix.S_IFBLK && kind != unix.S_IFREG {
		return nil, fmt.Errorf("%s %w", path, session.ErrNoDevice)
	}
	if kind == unix.S_IFREG {
		flags &^= unix.O_EXCL
	}
	fd, err := unix.Open(path, flags|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.EINVAL) && kind == unix.S_IFREG {
		fd, err = unix.Open(path, flags|unix.O_CLOEXEC, 0) // a file system without direct I/O; nobody else writes there
	}
	if errors.Is(err, unix.EBUSY) {
		return nil, fmt.Errorf("%s is in use: it is mounted, or part of a RAID, a volume group or a multipath device (lsblk shows by what)", path)
	}
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	d := &device{path: path, fd: fd, block: 512}
	err = unix.Fstat(fd, &st)
	d.id = nodeOf(&st)
	if err == nil {
		d.size, err = unix.Seek(fd, 0, unix.SEEK_END)
	}
	if err == nil && kind == unix.S_IFBLK {
		d.block, err = unix.IoctlGetInt(fd, unix.BLKSSZGET)
	}
	if err == nil && d.block != 512 && d.block != ondisk.PageSize {
		err = fmt.Errorf("sectors of %d bytes; 512 and 4096 can be used", d.block)
	}
	if err != nil {
		d.Close()
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return d, nil
}

// Size that it has now: the look at its header each second must notice that it has shrunk.
func (d *device) Size() int64 {
	if d.other != nil {
		return d.size
	}
	size, err := unix.Seek(d.fd, 0, unix.SEEK_END)
	if err != nil {
		return d.size
	}
	return size
}

func (d *device) BlockSize() int { return d.block }

func (d *device) Close() {
	if d.other != nil {
		d.other.Close()
		return
	}
	_ = unix.Close(d.fd)
}

// ReadAt fills b, which is aligned memory.
func (d *device) ReadAt(b []byte, at int64) (done int, err error) {
	if d.other != nil {
		return d.other.ReadAt(b, at)
	}
	for done < len(b) {
		n, err := unix.Pread(d.fd, b[done:], at+int64(done))
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return done, &os.PathError{Op: "read", Path: d.path, Err: err}
		case n == 0:
			return done, fmt.Errorf("%s ends at %d bytes", d.path, d.size)
		default:
			done += n
		}
	}
	return done, nil
}

// WriteAt returns when b, which is aligned memory, is durable.
func (d *device) WriteAt(b []byte, at int64) (done int, err error) {
	if d.other != nil {
		return d.other.WriteAt(b, at)
	}
	for done < len(b) {
		n, err := unix.Pwrite(d.fd, b[done:], at+int64(done))
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return done, &os.PathError{Op: "write", Path: d.path, Err: err}
		case n == 0 || n%d.block != 0:
			return done, &os.PathError{Op: "write", Path: d.path, Err: unix.EIO}
		default:
			done += n
		}
	}
	return done, nil
}

// A daemon that was killed a moment ago may still have requests at its disks; it has the lock until they return.
const (
	lockTries = 100
	lockPause = 10 * time.Millisecond
)

// lock the records of the disk for this process: two daemons of one machine never write to one
// group, and the requests of one that was killed have returned before the next one gets the lock. iod's lock
// on the volumes' part of the disk is another one.
func (d *device) lock() error {
	if d.other != nil {
		return nil // it is this machine's by agreement only
	}
	l := unix.Flock_t{Type: unix.F_WRLCK, Start: 0, Len: ondisk.ObjectAlign}
	err := unix.FcntlFlock(uintptr(d.fd), unix.F_OFD_SETLK, &l)
	for range lockTries {
		if !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EACCES) {
			break
		}
		time.Sleep(lockPause)
		err = unix.FcntlFlock(uintptr(d.fd), unix.F_OFD_SETLK, &l)
	}
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return ErrLocked
	}
	if err != nil {
		return &os.PathError{Op: "lock", Path: d.path, Err: err}
	}
	return nil
}

// ErrLocked: another process of this machine writes the disk's records, or has not returned from doing so.
var ErrLocked = errors.New("another process of this machine has the disk open for changes")
