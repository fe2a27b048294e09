// Package filesystem resizes ext2, ext3, ext4, XFS and btrfs with their own tools. It freezes them for
// snapshots, with the applications that have hooks, and keeps the kernel's view of a replica's devices right.
//
//	Z1  The caller never opens the device. vold could not be restarted while it waits for a volume that waits for vold.
//	Z2  A tool runs to its end, also if the caller dies: an interrupted resize2fs damages the file system.
//	Z3  One caller at a time works on a device. The tools inherit its lock.
//	Z4  Nothing stays frozen. A helper process thaws at its limit, or when its caller dies. It writes a journal first,
//	    from which [Host.Recover] thaws if the helper is killed.
package filesystem

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// ErrDeviceSmall reports that the kernel does not know the device's new size yet.
var ErrDeviceSmall = errors.New("the block device has not grown yet")

// A FileSystem is one that was found on a block device.
type FileSystem struct {
	// Type as blkid names it.
	Type string
	// Size is how many bytes of the device it covers.
	Size int64
	// MountPoint is empty if it is not mounted.
	MountPoint string

	device   string
	number   uint64
	readOnly bool
	lock     *os.File
	kind     kind
}

// A kind knows the tools of one type of file system.
type kind interface {
	measure(f *FileSystem) (int64, error)
	check(f *FileSystem, size int64) error
	resize(f *FileSystem, size int64) error
}

var kinds = map[string]kind{"ext2": ext{}, "ext3": ext{}, "ext4": ext{}, "xfs": xfs{}, "btrfs": btrfs{}}

// Open the file system on a device, whose path is absolute. Its lock is a file in lockDir.
func Open(device, lockDir string) (*FileSystem, error) {
	f := &FileSystem{device: device, number: blockdev.Number(device)}
	if f.number == 0 {
		return nil, fmt.Errorf("%s is not a block device", device)
	}
	var err error
	f.lock, err = os.OpenFile(fmt.Sprintf("%s/resize-%d.lock", lockDir, f.number), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.examine(); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f *FileSystem) examine() error {
	if unix.Flock(int(f.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return errors.New("an earlier resize is still running: repeat the command when it has ended")
	}
	const nothingFound = 2
	out, err := f.run("blkid", "-p", "-o", "value", "-s", "TYPE", f.device)
	if err != nil && status(err) != nothingFound {
		return err
	}
	if f.Type = strings.TrimSpace(out); f.Type == "" || err != nil {
		return errors.New("it has no file system: leave --fs out")
	}
	if f.kind = kinds[f.Type]; f.kind == nil {
		return fmt.Errorf("it holds %s, and --fs resizes only ext2, ext3, ext4, XFS and btrfs: leave --fs out, and "+
			"resize the content with its own tool", f.Type)
	}
	if f.MountPoint, f.readOnly, err = mountOf(f.number); err != nil {
		return err
	}
	f.Size, err = f.kind.measure(f)
	return err
}

// Close releases the lock.
func (f *FileSystem) Close() {
	_ = unix.Flock(int(f.lock.Fd()), unix.LOCK_UN) // a process that is being started may share the descriptor
	_ = f.lock.Close()
}

// Check reports why the file system can't get a size, even on a device that is large enough.
func (f *FileSystem) Check(size int64) error {
	if err := f.Judge(size); err != nil {
		return err
	}
	if x, ok := f.kind.(ext); ok && f.MountPoint == "" && size != f.Size {
		return x.fsck(f)
	}
	return nil
}

// Judge is the part of Check that writes nothing.
func (f *FileSystem) Judge(size int64) error {
	switch {
	case size == f.Size:
		return nil
	case f.readOnly:
		return fmt.Errorf("%s is mounted read-only: remount it for writing", f.MountPoint)
	}
	return f.kind.check(f, size)
}

// Resize the file system after Check. The new size is durable when it returns, and Size has it as the file system
// reports it: that may be a little less.
func (f *FileSystem) Resize(size int64) error {
	if size == f.Size {
		return nil
	}
	room, err := blockdev.Size(f.number)
	if err != nil {
		return err
	}
	if room < size {
		return ErrDeviceSmall
	}
	if err := f.kind.resize(f, size); err != nil {
		return err
	}
	f.Size, err = f.kind.measure(f)
	return err
}
