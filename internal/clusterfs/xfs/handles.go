//go:build linux

package xfs

import (
	"container/list"
	"encoding/binary"
	"errors"
	"runtime"
	"strconv"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// maxOpen is how many descriptors are cached.
const maxOpen = 1024

// Types of the kernel's file handles.
const (
	handle32 = 1
	handle64 = 0x81
)

// openFile is a cached descriptor.
type openFile struct {
	fd   int
	kind uint32
	// users counts the calls that use it, and the cache.
	users int
	place *list.Element
	// listing guards a directory's offset.
	listing sync.Mutex
}

// special says whether the descriptor only names its file: it is neither regular nor a directory.
func (f *openFile) special() bool { return f.kind != unix.S_IFREG && f.kind != unix.S_IFDIR }

// path leads to the file itself, also to a symbolic link.
func (f *openFile) path() string { return "/proc/self/fd/" + strconv.Itoa(f.fd) }

func (f *openFile) chmod(mode uint32) error {
	if f.special() {
		return unix.Chmod(f.path(), mode)
	}
	return unix.Fchmod(f.fd, mode)
}

// setTimes sets those of the last access and modification.
func (f *openFile) setTimes(times *[2]unix.Timespec) error {
	if f.special() {
		return unix.UtimesNano(f.path(), times[:])
	}
	_, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(f.fd), 0, uintptr(unsafe.Pointer(times)), 0, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}

func makeHandle(inode uint64, generation uint32) (fs.Handle, error) {
	if inode>>fs.InodeBits != 0 {
		return 0, unix.EOVERFLOW
	}
	return uint64(generation)<<fs.InodeBits | inode, nil
}

// handleAt returns the handle of what a name points to.
func handleAt(dir int, name string) (fs.Handle, error) {
	h, _, err := unix.NameToHandleAt(dir, name, unix.AT_EMPTY_PATH)
	if err != nil {
		return 0, err
	}
	b, order := h.Bytes(), binary.NativeEndian
	if h.Type() == handle32 {
		return makeHandle(uint64(order.Uint32(b)), order.Uint32(b[4:]))
	}
	return makeHandle(order.Uint64(b), order.Uint32(b[8:]))
}

// identity is what XFS tells of a file that is not open.
type identity struct {
	// generation is the whole one, of which a handle has a part.
	generation, kind uint32
	named            bool
}

// identify finds the inode of a handle (XFS_IOC_FSBULKSTAT_SINGLE).
func (d *Disk) identify(h fs.Handle) (identity, error) {
	const request, size, modeAt, linksAt, generationAt = 0xC0205866, 136, 8, 10, 108
	inode := fs.Inode(h)
	stat := new([size]byte)
	ask := struct {
		inode *uint64
		count int32
		out   *[size]byte
		got   *int32
	}{&inode, 1, stat, nil}
	err := ioctl(d.root, request, unsafe.Pointer(&ask))
	runtime.KeepAlive(ask)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) {
		err = unix.ESTALE
	}
	order := binary.NativeEndian
	id := identity{
		generation: order.Uint32(stat[generationAt:]),
		kind:       uint32(order.Uint16(stat[modeAt:])) & unix.S_IFMT,
		named:      order.Uint16(stat[linksAt:]) > 0,
	}
	if now, _ := makeHandle(fs.Inode(h), id.generation); err == nil && now != h {
		err = unix.ESTALE
	}
	return id, err
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}

func (d *Disk) openHandle(h fs.Handle) (*openFile, error) {
	if h == fs.Root {
		fd, err := unix.Openat(d.root, ".", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return &openFile{fd: fd, kind: unix.S_IFDIR}, err
	}
	// Linux also says ESTALE if it can't read the directories on the way. The clients would take the file for deleted,
	// and drop its changes. A deletion or a move that races with one try does not explain the next.
	const tries = 3
	for range tries {
		id, err := d.identify(h)
		if err != nil {
			return nil, err
		}
		f, err := d.openInode(fs.Inode(h), id)
		if !errors.Is(err, unix.ESTALE) || !id.named {
			return f, err
		}
	}
	return nil, unix.EUCLEAN
}

func (d *Disk) openInode(inode uint64, id identity) (*openFile, error) {
	order := binary.NativeEndian
	handle := unix.NewFileHandle(handle64, order.AppendUint32(order.AppendUint64(nil, inode), id.generation))
	flags := map[uint32]int{unix.S_IFREG: unix.O_RDWR, unix.S_IFDIR: unix.O_RDONLY | unix.O_DIRECTORY}[id.kind]
	if flags == 0 {
		flags = unix.O_PATH
	}
	fd, err := unix.OpenByHandleAt(d.root, handle, flags|unix.O_CLOEXEC)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EROFS) { // it is immutable, or in a checkpoint
		fd, err = unix.OpenByHandleAt(d.root, handle, unix.O_RDONLY|unix.O_CLOEXEC)
	}
	return &openFile{fd: fd, kind: id.kind}, err
}

// use calls do with a file's descriptor.
func (d *Disk) use(h fs.Handle, do func(*openFile) error) error {
	f := d.cached(h, nil)
	if f == nil {
		opened, err := d.openHandle(h)
		if err != nil {
			return err
		}
		if f = d.cached(h, opened); f != opened {
			unix.Close(opened.fd)
		}
		d.trim()
	}
	defer d.release(f)
	return do(f)
}

// cached returns a file's descriptor for one more user. If there is none, fresh becomes it.
func (d *Disk) cached(h fs.Handle, fresh *openFile) *openFile {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.open[h]
	switch {
	case f != nil:
		d.recent.MoveToBack(f.place)
	case fresh == nil:
		return nil
	default:
		f, d.open[h] = fresh, fresh
		f.users, f.place = 1, d.recent.PushBack(h)
	}
	f.users++
	return f
}

func (d *Disk) release(f *openFile) {
	d.mu.Lock()
	f.users--
	last := f.users == 0
	d.mu.Unlock()
	if last {
		unix.Close(f.fd)
	}
}

// forget takes a descriptor out of the cache, where it would keep a deleted file alive.
func (d *Disk) forget(h fs.Handle) {
	d.mu.Lock()
	f := d.open[h]
	if f != nil {
		delete(d.open, h)
		d.recent.Remove(f.place)
	}
	d.mu.Unlock()
	if f != nil {
		d.release(f)
	}
}

func (d *Disk) trim() {
	var oldest fs.Handle
	d.mu.Lock()
	if len(d.open) > maxOpen {
		oldest = d.recent.Front().Value.(fs.Handle)
	}
	d.mu.Unlock()
	d.forget(oldest)
}
