//go:build linux

package xfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

const (
	// exportName is the hidden file that has the record of an export. A release without exports would give the clients'
	// locks to others. It fails to read this name as a project's link, and so leaves the serving to another node.
	exportName = projectPrefix + "0"
	// exportAttribute of that file is the record. XFS replaces an attribute in one step.
	exportAttribute = "trusted.export"
)

// Export returns what SetExport has stored; nil: nothing.
func (d *Disk) Export() (*fspb.ExportRecord, error) {
	if d.readOnly {
		return nil, nil
	}
	record := &fspb.ExportRecord{}
	err := d.withExportFile(0, func(fd int) error {
		value := make([]byte, maxXattr)
		n, err := unix.Fgetxattr(fd, exportAttribute, value)
		if err != nil {
			return err
		}
		return proto.Unmarshal(value[:n], record)
	})
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENODATA):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the record of the NFS export in %s/%s: %w", fs.HiddenName, exportName, err)
	}
	return record, nil
}

// SetExport stores a record durably; nil removes it.
func (d *Disk) SetExport(record *fspb.ExportRecord) fs.Errno {
	if d.readOnly {
		return errnoOf(unix.EPERM)
	}
	if record == nil {
		return errnoOf(d.removeExport())
	}
	value, err := proto.Marshal(record)
	if err != nil {
		return fs.EINVAL
	}
	store := func(fd int) error {
		if err := unix.Fsetxattr(fd, exportAttribute, value, 0); err != nil {
			return err
		}
		return unix.Fsync(fd) // XFS's log has the file's name before that
	}
	return errnoOf(d.withReserve(func() error { return d.withExportFile(unix.O_CREAT, store) }))
}

func (d *Disk) removeExport() error {
	if err := unix.Unlinkat(d.hiddenDir, exportName, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return unix.Fsync(d.hiddenDir)
}

func (d *Disk) withExportFile(flags int, use func(fd int) error) error {
	fd, err := unix.Openat(d.hiddenDir, exportName, flags|unix.O_RDWR|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return use(fd)
}
