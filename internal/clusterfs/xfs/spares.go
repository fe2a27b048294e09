//go:build linux

package xfs

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// spareName differs from linkName, so a spare that has got its name never looks like a spare again.
func spareName(h fs.Handle) string { return sparePrefix + linkName(h) }

const sparePrefix = "spare-"

// MakeSpares makes as many as space and quota allow.
func (d *Disk) MakeSpares(wanted *fspb.Spares) (made []fs.Handle, _ fs.Errno) {
	if d.readOnly || bequeaths(d.hiddenDir) {
		return nil, fs.OK
	}
	err := as(wanted.GetUid(), wanted.GetGid(), func() error {
		for range min(wanted.GetCount(), fs.MaxSpares) {
			h, err := d.makeHidden(d.hiddenDir, 0o600, spareName)
			if err != nil {
				return err
			}
			made = append(made, h)
		}
		return nil
	})
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = nil
	}
	if err == nil && len(made) > 0 {
		err = d.forceLog()
	}
	return made, errnoOf(err)
}

// MakeUnnamed makes a file for O_TMPFILE.
func (d *Disk) MakeUnnamed(dir fs.Handle, c *fspb.Create) (h fs.Handle, _ fs.Errno) {
	if d.readOnly {
		return 0, fs.Errno(unix.EPERM) // EROFS would mean that XFS has failed
	}
	err := d.use(dir, func(f *openFile) error {
		return as(c.GetUid(), c.GetGid(), func() (err error) {
			h, err = d.makeHidden(f.fd, modeIn(f, c)&^unix.S_IFMT, linkName)
			return err
		})
	})
	if err == nil {
		err = d.forceLog()
	}
	return h, errnoOf(err)
}

// makeHidden makes a file that inherits from a directory, and has only a hidden link.
func (d *Disk) makeHidden(dir int, mode uint32, nameOf func(fs.Handle) string) (fs.Handle, error) {
	fd, err := unix.Openat(dir, ".", unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, mode)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	h, err := handleAt(fd, "")
	if err != nil {
		return 0, err
	}
	if err := unix.Linkat(fd, "", d.hiddenDir, nameOf(h), unix.AT_EMPTY_PATH); err != nil {
		return 0, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hidden[h] = nameOf(h)
	return h, nil
}

// IsSpare says whether a spare still lacks its name.
func (d *Disk) IsSpare(h fs.Handle) bool { return d.hiddenName(h) == spareName(h) }

// nameSpare gives a spare its mode and times first, so that no crash shows it without them.
func (d *Disk) nameSpare(dir *openFile, c *fspb.Create) error {
	h := c.GetSpare()
	err := d.use(h, func(f *openFile) error {
		if err := unix.Fchmod(f.fd, c.GetMode()&^unix.S_IFMT&^(c.GetUmask()&0o777)); err != nil {
			return err
		}
		if err := f.setTimes(&[2]unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_NOW}}); err != nil {
			return err
		}
		return unix.Renameat2(d.hiddenDir, spareName(h), dir.fd, string(c.GetName()), unix.RENAME_NOREPLACE)
	})
	if err == nil {
		d.mu.Lock()
		delete(d.hidden, h)
		d.mu.Unlock()
	}
	return err
}

// bequeaths says whether a directory may give new files more than its group: an ACL, a project or a hint.
// An SELinux label does not count, since programs see that of their mount.
func bequeaths(dir int) bool { return !isPlain(dir) || hasDefaultACL(dir) }

// isPlain says whether a file has none of XFS's flags and hints.
func isPlain(fd int) bool {
	const preallocated, hasAttributes = 1 << 1, 1 << 31
	var a extended
	return ioctl(fd, getExtended, unsafe.Pointer(&a)) == nil && a.flags&^(preallocated|hasAttributes) == 0
}

func hasDefaultACL(dir int) bool {
	_, err := unix.Fgetxattr(dir, "system.posix_acl_default", nil)
	return err == nil
}
