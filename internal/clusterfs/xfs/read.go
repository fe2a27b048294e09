//go:build linux

package xfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// longRead is the least that a client's read-ahead asks for once a program reads a file in order.
const longRead = 512 << 10

// read stops early only at the end of the file. A client takes a short read for that.
func (f *openFile) read(b []byte, offset int64) (done int, err error) {
	if len(b) >= longRead {
		if done, err = f.readDirectly(b, offset); err != nil {
			return 0, err
		}
	}
	for done < len(b) {
		n, err := unix.Pread(f.fd, b[done:], offset+int64(done))
		if err != nil || n == 0 {
			return done, err
		}
		done += n
	}
	return done, nil
}

// readDirectly bypasses this node's cache: the client keeps the data anyway, and a second copy costs time and memory.
// XFS first writes out what is newer in the cache. It reads nothing if the kernel needs another alignment.
func (f *openFile) readDirectly(b []byte, offset int64) (int, error) {
	fd, err := unix.Open(f.path(), unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, nil // the ordinary read works, or says why not
	}
	defer unix.Close(fd)
	n, err := unix.Pread(fd, b, offset)
	if errors.Is(err, unix.EINVAL) {
		return 0, nil
	}
	return n, err
}
