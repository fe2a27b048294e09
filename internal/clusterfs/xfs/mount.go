//go:build linux

// Package xfs is the disk of a cluster file system's server: an XFS that only this process can reach. It has no place
// in any directory, so it is unmounted when the process closes it or dies.
package xfs

import (
	"container/list"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// LogOptions are for mkfs.xfs. A replay takes time for each record of the log, and these leave room for 4,096.
const LogOptions = "size=64m,su=16k"

// ErrUnusable wraps the errors after which no other node could mount the file system either.
var ErrUnusable = errors.New("XFS refuses the volume")

// ErrUnreplayed is for a snapshot that has become read-only too early.
var ErrUnreplayed = errors.New("the volume is read-only, and XFS's log has not been replayed")

// Disk is a mounted XFS, and a server.Disk.
type Disk struct {
	// device is a link to node.
	device, node string
	// root and hiddenDir are open directories.
	root, hiddenDir int
	rootInode       uint64
	// readOnly: it is a checkpoint. It has no hidden directory, and nothing to flush.
	readOnly bool

	mu sync.Mutex
	// open are the cached descriptors, and recent orders them, the longest unused first.
	open   map[fs.Handle]*openFile
	recent list.List
	// hidden has the names of the hidden links.
	hidden map[fs.Handle]string
	// written counts the changes of each file whose data are not known to be durable.
	written map[fs.Handle]uint64
	changes uint64
	// reserveSpent: the reserve has to be filled again.
	reserveSpent bool

	projects projects
	limits   limits
}

// Mount the XFS on a block device. The process's umask must be 0.
func Mount(device string) (*Disk, error) {
	readOnly := IsReadOnly(device)
	var top int
	var err error
	if readOnly {
		top, err = mount(device, "nouuid", "ro")
	} else {
		top, err = mountWithQuotas(device)
	}
	switch {
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EPERM) && readOnly:
		return nil, ErrUnreplayed
	case errors.Is(err, unix.ENODEV):
		return nil, errors.New("this node's kernel has no XFS: load the module xfs")
	case errors.Is(err, unix.EINVAL):
		return nil, fmt.Errorf("%w: it holds no XFS, or one that is too new for this kernel", ErrUnusable)
	case errors.Is(err, unix.EUCLEAN), errors.Is(err, unix.EBADMSG):
		return nil, fmt.Errorf("%w: it is damaged", ErrUnusable)
	case err != nil:
		return nil, fmt.Errorf("mount %s: %w", device, err)
	}
	defer unix.Close(top)
	d := &Disk{
		device: device, hiddenDir: -1, readOnly: readOnly,
		open: map[fs.Handle]*openFile{}, hidden: map[fs.Handle]string{}, written: map[fs.Handle]uint64{},
	}
	d.node, _ = filepath.EvalSymlinks(device) // the mount has just followed it
	if d.root, err = unix.Openat(top, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return nil, fmt.Errorf("open the top directory of %s: %w", device, err)
	}
	var st unix.Stat_t
	if err = unix.Fstat(d.root, &st); err == nil {
		d.rootInode = st.Ino
	}
	if err == nil && !readOnly {
		err = d.openHidden()
	}
	if err != nil {
		d.Close()
		return nil, fmt.Errorf("prepare %s on %s: %w", fs.HiddenName, device, err)
	}
	return d, nil
}

// IsReadOnly says whether a block device refuses writes.
func IsReadOnly(device string) bool {
	fd, err := unix.Open(device, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // the mount says what is wrong
	}
	defer unix.Close(fd)
	flag, _ := unix.IoctlGetInt(fd, unix.BLKROGET)
	return flag != 0
}

// ReplayLog mounts and unmounts a device, as xfs_repair needs after a crash.
func ReplayLog(device string) error {
	top, err := mountWithQuotas(device)
	if err != nil {
		return err
	}
	return unix.Close(top)
}

// mountWithQuotas keeps them counting: after a mount without them, the next one would count all files again.
func mountWithQuotas(device string) (int, error) {
	top, err := mount(device, "nouuid", "uquota", "gquota", "pquota")
	if errors.Is(err, unix.EINVAL) { // XFS's old format counts either groups or projects
		top, err = mount(device, "nouuid", "uquota", "gquota")
	}
	if errors.Is(err, unix.EINVAL) { // a kernel without quotas
		return mount(device, "nouuid")
	}
	return top, err
}

func mount(device string, flags ...string) (int, error) {
	config, err := unix.Fsopen("xfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(config)
	if err := unix.FsconfigSetString(config, "source", device); err != nil {
		return -1, err
	}
	// By default XFS allocates up to gigabytes ahead, and would take the room that credits have promised. It gives
	// a fixed size to the smallest file too, so this is the least that it takes.
	if err := unix.FsconfigSetString(config, "allocsize", strconv.Itoa(unix.Getpagesize())); err != nil {
		return -1, err
	}
	for _, flag := range flags {
		if err := unix.FsconfigSetFlag(config, flag); err != nil {
			return -1, err
		}
	}
	if err := unix.FsconfigCreate(config); err != nil {
		return -1, err
	}
	// A read must change nothing that a client caches, and no file here may act on this node.
	const attributes = unix.MOUNT_ATTR_NOATIME | unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NOEXEC
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, attributes)
}

// Close unmounts the file system. No call may be under way.
func (d *Disk) Close() {
	for _, f := range d.open {
		unix.Close(f.fd)
	}
	clear(d.open)
	unix.Close(d.hiddenDir)
	unix.Close(d.root)
}

// Probe reads the device past all caches. It does not use the link, which goes with the volume.
func (d *Disk) Probe() error {
	fd, err := unix.Open(d.node, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	block, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned
	if err != nil {
		return nil // that says nothing of the device
	}
	defer unix.Munmap(block)
	_, err = unix.Pread(fd, block, 0)
	return err
}

// errnoOf an error of a system call.
func errnoOf(err error) fs.Errno {
	var errno unix.Errno
	switch {
	case err == nil:
		return fs.OK
	case errors.As(err, &errno):
		return fs.Errno(errno)
	}
	return fs.EIO
}
