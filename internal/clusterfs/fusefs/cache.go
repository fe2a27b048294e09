//go:build linux

package fusefs

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// invalidate makes the kernel forget a file's attributes, and its pages from an offset on, unless that is negative.
func invalidate(device int, h fs.Handle, offset int64) (known bool) {
	notice := fuse.NotifyInvalInodeOut{Ino: h, Off: offset}
	return !errors.Is(send(device, 0, -fuse.NOTIFY_INVAL_INODE, bytesOf(&notice), nil), unix.ENOENT)
}

// ForgetAttr makes the kernel ask for a file's attributes again. It does not block.
func ForgetAttr(device int, h fs.Handle) (known bool) { return invalidate(device, h, -1) }

// DropPages writes a file's changed pages back, and drops all. It waits for the client's answers and can't be killed
// meanwhile, so another process than the client must call it.
func DropPages(device int, h fs.Handle) { invalidate(device, h, 0) }

// Summary is what the kernel itself acts on of a file's attributes.
type Summary struct {
	Size           uint64
	Mode, UID, GID uint32
}

// Summarize attributes.
func Summarize(a *fspb.Attr) Summary {
	return Summary{a.GetSize(), a.GetMode(), a.GetUid(), a.GetGid()}
}

func openByHandle(root int, h fs.Handle) (int, error) {
	const handleType = 0x81
	order := binary.NativeEndian
	name := order.AppendUint32(order.AppendUint32(order.AppendUint32(nil, uint32(h>>32)), uint32(h)), 0)
	return unix.OpenByHandleAt(root, unix.NewFileHandle(handleType, name), unix.O_PATH|unix.O_CLOEXEC)
}

// CacheName looks a name up, so that the kernel keeps the answer. Like DropPages, it is not for the client's process.
func CacheName(root int, dir fs.Handle, name string) {
	fd, err := openByHandle(root, dir)
	if err != nil {
		return // the kernel has forgotten the directory
	}
	defer unix.Close(fd)
	var st unix.Statx_t
	// To move a directory, Linux only tries its locks, and else says ESTALE.
	for pause := time.Millisecond; pause < time.Second; pause *= 2 {
		err := unix.Statx(fd, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &st) // the name may be gone
		if !errors.Is(err, unix.ESTALE) {
			return
		}
		time.Sleep(pause)
	}
}

func pathOf(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// DropNames looks up each name that the kernel has for a deleted file, so that it finds them gone. root is in a mount
// that no directory shows. Like DropPages, it is not for the client's process.
func DropNames(root, device int, h, dir fs.Handle) {
	const maxNames = 1000
	how := &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS,
	}
	last := ""
	for i := 0; i < maxNames && ForgetAttr(device, h); i++ {
		path := cachedPath(root, h)
		if path == last { // somebody holds it, or its directory is deleted too, so that no path leads there
			invalidateName(device, dir, filepath.Base(path))
			return
		}
		last = path
		if fd, err := unix.Openat2(root, path, how); err == nil {
			unix.Close(fd)
		}
	}
}

func invalidateName(device int, dir fs.Handle, name string) {
	notice := fuse.NotifyInvalEntryOut{Parent: dir, NameLen: uint32(len(name))}
	_ = send(device, 0, -fuse.NOTIFY_INVAL_ENTRY, bytesOf(&notice), []byte(name+"\x00")) // it may have no such name
}

// cachedPath returns one of the kernel's paths of a file; empty: it has none.
func cachedPath(root int, h fs.Handle) string {
	fd, err := openByHandle(root, h)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	// inotify lets a file go only if the kernel knows that it has no link.
	var st unix.Statx_t
	_ = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_NLINK, &st)
	path, _ := os.Readlink(pathOf(fd))
	return path
}

// Renew returns when the kernel has a file's attributes as they are wanted, or newer ones. root is an open directory of
// the mount. Like DropPages, it is not for the client's process.
func Renew(root int, h fs.Handle, wanted Summary) {
	const tries = 1000
	fd, err := openByHandle(root, h)
	if err != nil {
		return // the kernel has forgotten the file
	}
	defer unix.Close(fd)
	stat := func(how int) (Summary, error) {
		var st unix.Statx_t
		err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|how, unix.STATX_BASIC_STATS, &st)
		return Summary{st.Size, uint32(st.Mode), st.Uid, st.Gid}, err
	}
	for range tries {
		if cached, err := stat(unix.AT_STATX_DONT_SYNC); err != nil || cached == wanted {
			return
		}
		if wanted, err = stat(unix.AT_STATX_FORCE_SYNC); err != nil {
			return
		}
	}
}
