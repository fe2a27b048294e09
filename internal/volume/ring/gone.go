package ring

import (
	"errors"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// resolveCached makes openat2 fail with EAGAIN where it would have to ask a file system.
const resolveCached = 0x20

// Gone says whether the device or file has left for good: if its disk is back, it is another device, even by the same
// name, and has to be opened anew. It waits for no disk or file system, and any goroutine may call it while the disk is
// open.
func (d *Disk) Gone() bool {
	stat, err := cachedStat(d.fd)
	if err != nil {
		return true
	}
	if !isBlockDevice(&stat) {
		return stat.Nlink == 0 || d.lookup.findsAnother(d.path, &stat)
	}
	_, err = os.Stat(sysfsDir(&stat))
	return err != nil || property(&stat, "diskseq") != d.sequence
}

// cachedStat returns what the kernel remembers of an open file.
func cachedStat(fd int) (stat unix.Statx_t, err error) {
	err = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, &stat)
	return stat, err
}

func isBlockDevice(stat *unix.Statx_t) bool { return stat.Mode&unix.S_IFMT == unix.S_IFBLK }

// A lookup finds out whether the path of an open file leads to another file now, as it does after its file system was
// mounted anew.
type lookup struct {
	// busy: a goroutine waits for the file system.
	busy atomic.Bool
	// another is what the last such goroutine has found.
	another atomic.Bool
}

// findsAnother answers from the kernel's cache of names. FUSE and NFS would ask their server, which may hang. So a
// goroutine asks them, and a later call has the answer.
func (l *lookup) findsAnother(path string, open *unix.Statx_t) bool {
	isAnother := func(found *unix.Statx_t) bool {
		return found.Ino != open.Ino || found.Dev_major != open.Dev_major || found.Dev_minor != open.Dev_minor
	}
	found, err := statCachedPath(path)
	if err == nil || errors.Is(err, unix.ENOENT) {
		return err == nil && isAnother(&found)
	}
	if l.busy.CompareAndSwap(false, true) {
		go func() {
			var found unix.Statx_t
			err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO, &found)
			l.another.Store(err == nil && isAnother(&found))
			l.busy.Store(false)
		}()
	}
	return l.another.Load()
}

func statCachedPath(path string) (unix.Statx_t, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: resolveCached}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &how)
	if err != nil {
		return unix.Statx_t{}, err
	}
	defer unix.Close(fd)
	return cachedStat(fd)
}
