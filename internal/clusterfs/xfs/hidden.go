//go:build linux

package xfs

import (
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

const (
	// The reserve is a hidden file. A full file system gives its space to hidden links and repeated changes.
	reserveName = "reserve"
	reserveSize = 4 << 20
)

func linkName(h fs.Handle) string { return strconv.FormatUint(h, 16) }

func (d *Disk) openHidden() (err error) {
	if err := unix.Mkdirat(d.root, fs.HiddenName, 0o700); err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	if d.hiddenDir, err = unix.Openat(d.root, fs.HiddenName, flags, 0); err != nil {
		return err
	}
	if err := unix.Fchmod(d.hiddenDir, 0o700); err != nil { // spares must not inherit the top directory's group
		return err
	}
	entries, err := os.ReadDir("/proc/self/fd/" + strconv.Itoa(d.hiddenDir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == reserveName {
			continue
		}
		// A copy of the tree, such as xfsrestore makes, has other handles.
		number := strings.TrimPrefix(e.Name(), sparePrefix)
		if h, err := handleAt(d.hiddenDir, e.Name()); err == nil && linkName(h) == number {
			d.hidden[h] = e.Name()
		} else if _, err := strconv.ParseUint(number, 16, 64); err == nil {
			_ = unix.Unlinkat(d.hiddenDir, e.Name(), 0)
		}
	}
	d.reserveSpent = true
	d.fillReserve()
	return d.readProjects(entries)
}

// Hidden returns the files that have a hidden link.
func (d *Disk) Hidden() []fs.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.hidden))
}

// ageName is the hidden directory's attribute that has the age. It fits into the inode, so it needs no free space.
const ageName = "trusted.age"

// Age returns what SetAge has stored; 0: nothing.
func (d *Disk) Age() uint64 {
	age := make([]byte, 8)
	_, _ = unix.Fgetxattr(d.hiddenDir, ageName, age) // a new file system has none
	return binary.LittleEndian.Uint64(age)
}

// SetAge stores a number durably.
func (d *Disk) SetAge(age uint64) fs.Errno {
	if err := unix.Fsetxattr(d.hiddenDir, ageName, binary.LittleEndian.AppendUint64(nil, age), 0); err != nil {
		return errnoOf(err)
	}
	return errnoOf(unix.Fsync(d.hiddenDir))
}

// RemoveHidden leaves a plain XFS. No other call may follow but Close.
func (d *Disk) RemoveHidden() error {
	if d.readOnly {
		return nil
	}
	return os.RemoveAll("/proc/self/fd/" + strconv.Itoa(d.root) + "/" + fs.HiddenName)
}

// Hide gives a file a hidden link.
func (d *Disk) Hide(h fs.Handle) fs.Errno {
	err := d.use(h, func(f *openFile) error {
		return d.withReserve(func() error {
			return unix.Linkat(f.fd, "", d.hiddenDir, linkName(h), unix.AT_EMPTY_PATH)
		})
	})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return errnoOf(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hidden[h] = linkName(h)
	return fs.OK
}

// hiddenName returns the name of a file's hidden link; empty: it has none.
func (d *Disk) hiddenName(h fs.Handle) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hidden[h]
}

// Unhide removes a hidden link.
func (d *Disk) Unhide(h fs.Handle) fs.Errno {
	if err := unix.Unlinkat(d.hiddenDir, d.hiddenName(h), 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return errnoOf(err)
	}
	d.mu.Lock()
	delete(d.hidden, h)
	d.mu.Unlock()
	d.unlinked(h)
	return fs.OK
}

// unlinked lets a file go that may have lost its last link.
func (d *Disk) unlinked(h fs.Handle) {
	d.forget(h)
	d.fillReserve()
}

// withReserve tries again with the reserve's space, if there is no other.
func (d *Disk) withReserve(try func() error) error {
	if err := try(); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	d.mu.Lock()
	d.reserveSpent = true
	d.mu.Unlock()
	_ = d.sizeReserve(func(fd int) error { return unix.Ftruncate(fd, 0) })
	_ = unix.Syncfs(d.root) // XFS hands out freed blocks only once that is in its log
	return try()
}

// fillReserve takes the reserve's space again. It tries at each deletion until it has it.
func (d *Disk) fillReserve() {
	d.mu.Lock()
	spent := d.reserveSpent
	d.mu.Unlock()
	if spent && d.sizeReserve(func(fd int) error { return unix.Fallocate(fd, 0, 0, reserveSize) }) == nil {
		d.mu.Lock()
		d.reserveSpent = false
		d.mu.Unlock()
	}
}

func (d *Disk) sizeReserve(change func(fd int) error) error {
	fd, err := unix.Openat(d.hiddenDir, reserveName, unix.O_WRONLY|unix.O_CREAT|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return change(fd)
}
