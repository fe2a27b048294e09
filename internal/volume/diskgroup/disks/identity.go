package disks

import (
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// Clear makes a disk a device that is nothing of ours. One that belongs to a group needs force; one whose
// group is imported here is refused always.
func Clear(path string, force bool, notes *remote.Notes) error {
	d, h, err := openDisk(path, notes, func(h *ondisk.Header) error {
		if member(h) && !force {
			return fmt.Errorf("%w, %s, as disk %s (--force takes it away from that)",
				session.ErrMember, h.GetGroupName(), h.GetDiskName())
		}
		return nil
	})
	if err != nil {
		return err
	}
	defer d.Close()
	return wipe(d, h.Layout)
}

// Identify gives a copy of a disk an identity of its own: it becomes a disk without a group. It refuses unless the disk
// is also on another of the candidates. The caller has checked that this one is not the original.
func Identify(path string, candidates []string, notes *remote.Notes) (*session.Device, error) {
	d, h, err := openDisk(path, notes, func(*ondisk.Header) error { return nil })
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if err := proveCopy(d, h.Disk, candidates); err != nil {
		return nil, err
	}
	err = format(d, &ondisk.Header{Disk: NewID(), Layout: h.Layout, DiskHeader: &recordpb.DiskHeader{
		Sequence: 1, Made: timestamppb.Now(), Size: d.size, BlockSize: uint32(d.block), Regions: h.Layout.Regions(),
		Fingerprint: fingerprint(path), InitialTier: deviceTier(path),
	}})
	if err != nil {
		return nil, err
	}
	r := lookAt(path)
	return r, r.Err
}

// openDisk for changes of its header, if check allows it: nobody else may have it.
func openDisk(path string, notes *remote.Notes, check func(*ondisk.Header) error) (*device, *ondisk.Header, error) {
	d, err := openNoted(path, toInit, notes)
	if err != nil {
		return nil, nil, err
	}
	h, err := ondisk.ReadIdentity(d, d.size)
	if err == nil {
		err = check(h)
	}
	if err == nil {
		err = d.lock()
	}
	if err != nil {
		d.Close()
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, h, nil
}

func member(h *ondisk.Header) bool {
	return !h.GroupID().IsZero() && h.GetLock().GetState() != recordpb.LockState_LOCK_STATE_DESTROYED
}
