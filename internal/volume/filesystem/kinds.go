package filesystem

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

type ext struct{}

func (ext) measure(f *FileSystem) (int64, error) {
	n, err := f.numbers(`(?ms)^Block count: +(\d+)$.*^Block size: +(\d+)$`, "dumpe2fs", "-h", f.device)
	return n[0] * n[1], err
}

func (ext) check(f *FileSystem, size int64) error {
	switch {
	case f.MountPoint == "":
	case size < f.Size:
		return fmt.Errorf("%s shrinks only while it is not mounted: unmount %s first", f.Type, f.MountPoint)
	case !GrowsMountedExt():
		return fmt.Errorf("the kernel grows a mounted %s only with CAP_SYS_RESOURCE, which vold lacks: grant it, "+
			"or unmount %s first", f.Type, f.MountPoint)
	}
	return nil
}

// fsck an ext that is not mounted: resize2fs insists on a fresh check.
func (ext) fsck(f *FileSystem) error {
	const repaired = 1
	if _, err := f.run("e2fsck", "-f", "-p", f.device); status(err) != repaired {
		return err
	}
	return nil
}

// GrowsMountedExt reports whether the tools get the capability for that. Containers often withhold it.
func GrowsMountedExt() bool {
	has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0)
	return err != nil || has == 1
}

func (ext) resize(f *FileSystem, size int64) error {
	_, err := f.run("resize2fs", f.device, fmt.Sprintf("%dK", size>>10))
	return err
}

type xfs struct{}

// geometry is the size of a block, and their number.
func (xfs) geometry(f *FileSystem) ([2]int64, error) {
	if f.MountPoint == "" {
		return [2]int64{}, errors.New("XFS grows only while it is mounted, and never shrinks: mount it to grow it, " +
			"or run holdfast fs grow if it is a cluster file system")
	}
	return f.numbers(`(?m)^data += +bsize=(\d+) +blocks=(\d+)`, "xfs_growfs", "-n", f.MountPoint)
}

func (x xfs) measure(f *FileSystem) (int64, error) {
	n, err := x.geometry(f)
	return n[0] * n[1], err
}

func (xfs) check(f *FileSystem, size int64) error {
	if size < f.Size {
		return errors.New("XFS can't shrink: create a smaller volume and copy the files")
	}
	return nil
}

func (x xfs) resize(f *FileSystem, size int64) error {
	n, err := x.geometry(f)
	if err == nil {
		_, err = f.run("xfs_growfs", "-D", fmt.Sprint(size/n[0]), f.MountPoint)
	}
	return err
}

type btrfs struct{}

// member is the size and the number that the device has in the file system, which may have others.
func (btrfs) member(f *FileSystem) ([2]int64, error) {
	if f.MountPoint == "" {
		return [2]int64{}, errors.New("btrfs is resized only while it is mounted: mount it from this volume first")
	}
	if !f.readOnly { // the superblock has a new size only after a commit
		if _, err := f.run("btrfs", "filesystem", "sync", f.MountPoint); err != nil {
			return [2]int64{}, err
		}
	}
	return f.numbers(`(?ms)^dev_item\.total_bytes\s+(\d+)$.*^dev_item\.devid\s+(\d+)$`,
		"btrfs", "inspect-internal", "dump-super", f.device)
}

func (b btrfs) measure(f *FileSystem) (int64, error) {
	n, err := b.member(f)
	return n[0], err
}

func (btrfs) check(_ *FileSystem, size int64) error {
	if size < 256<<20 {
		return errors.New("the kernel resizes btrfs to no less than 256 MiB: choose a larger size")
	}
	return nil
}

func (b btrfs) resize(f *FileSystem, size int64) error {
	n, err := b.member(f)
	if err == nil {
		_, err = f.run("btrfs", "filesystem", "resize", fmt.Sprintf("%d:%d", n[1], size), f.MountPoint)
	}
	return err
}
