package disks

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// InitOptions say how a device becomes a disk.
type InitOptions struct {
	// Private region in bytes; 0: by the size of the device.
	Private int64
	// Force: whatever is on it goes.
	Force bool
	// DryRun only checks, and returns the disk that would be made.
	DryRun bool
	Time   *timestamppb.Timestamp
	// Notes of the writes to an NBD server.
	Notes *remote.Notes
}

// ErrHasData: there is something on the device. InitOptions.Force overwrites it.
var ErrHasData = errors.New("there is something on it already")

// Init makes a disk of a device or file. Its content is lost.
func Init(path string, o InitOptions) (*session.Device, error) {
	d, err := openNoted(path, toInit, o.Notes)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if err := d.lock(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := free(d, o.Force); err != nil {
		return nil, err
	}
	l, err := ondisk.Plan(d.size, o.Private)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	h := &ondisk.Header{Disk: NewID(), Layout: l, DiskHeader: &recordpb.DiskHeader{
		Sequence: 1, Made: o.Time, Size: d.size, BlockSize: uint32(d.block), Regions: l.Regions(), Fingerprint: fingerprint(path),
		InitialTier: deviceTier(path),
	}}
	if o.DryRun {
		found := diskgroup.Found{Path: path, View: &ondisk.View{Header: h}}
		return &session.Device{Found: found, Size: d.size, BlockSize: d.block}, nil
	}
	if err := format(d, h); err != nil {
		return nil, err
	}
	r := lookAt(path)
	return r, r.Err
}

// free says whether the device may be overwritten.
func free(d *device, force bool) error {
	h, err := ondisk.ReadIdentity(d, d.size)
	if err == nil && member(h) {
		return fmt.Errorf("%s: %w, %s, as disk %s: take it out of that (holdfast dg remove-disk %s %s), "+
			"or destroy the group", d.path, session.ErrMember, h.GetGroupName(), h.GetDiskName(), h.GetGroupName(),
			h.GetDiskName())
	}
	if err == nil && h.GroupID().IsZero() || force {
		return nil
	}
	head := ondisk.Aligned(int(min(d.size, disksig.HeadBytes)) &^ (ondisk.PageSize - 1))
	if _, err := d.ReadAt(head, 0); err != nil {
		return err
	}
	tail := ondisk.Aligned(int(d.tail().Length))
	if _, err := d.ReadAt(tail, d.tail().Offset); err != nil {
		return err
	}
	what := cmp.Or(disksig.Find(head), disksig.FindEnd(tail, d.end()))
	for i := range head {
		if what == "" && head[i] != 0 {
			what = fmt.Sprintf("data of an unknown kind, at byte %d", i)
		}
	}
	if what != "" {
		return fmt.Errorf("%s: %w: %s (holdfast disk init %[1]s --force overwrites it)", d.path, ErrHasData, what)
	}
	return nil
}

// format writes zeros over everything that is read later, by this program or by others, and then the header: a disk
// whose making was interrupted is none. A host's own record is a new file, and has none of that.
func format(d *device, h *ondisk.Header) error {
	if h.Layout.Public.Length > 0 {
		if err := d.zero(ondisk.Span{Length: h.Layout.Public.Offset}, d.tail()); err != nil {
			return err
		}
	}
	writes, err := h.Writes()
	if err != nil {
		return err
	}
	for _, w := range writes {
		if _, err := d.WriteAt(w.Data, w.Address); err != nil {
			return err
		}
	}
	return nil
}

// wipe headers and marks, and what volumes have left at the end: what remains is nothing of ours, and may be prepared
// again.
func wipe(d *device, l ondisk.Layout) error {
	return d.zero(ondisk.Span{Length: l.Slots[0].Offset}, d.tail())
}

// end of the device's whole blocks.
func (d *device) end() int64 { return d.size - d.size%int64(d.block) }

// tail is the part in which others keep what they know a disk by, as they do at its beginning.
func (d *device) tail() ondisk.Span {
	at := max(d.end()-disksig.TailBytes, 0) &^ (ondisk.PageSize - 1)
	return ondisk.Span{Offset: at, Length: d.end() - at}
}

func (d *device) zero(spans ...ondisk.Span) error {
	zeros := ondisk.Aligned(ondisk.ObjectAlign)
	for _, s := range spans {
		for at := s.Offset; at < s.End(); at += int64(len(zeros)) {
			if _, err := d.WriteAt(zeros[:min(int64(len(zeros)), s.End()-at)], at); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *Options) records() string { return filepath.Join(o.Directory, "records") }
func (o *Options) saved() string   { return filepath.Join(o.Directory, "saved") }

// recordSlot is the room for a configuration in a host's own record. Files there are sparse.
const recordSlot = 8 << 20

// record makes this host's own record of a group, if there is none.
func (s *Devices) record(group ondisk.ID) (*session.Device, error) {
	path := filepath.Join(s.records(), group.String())
	if _, err := os.Stat(path); err != nil {
		l, size := ondisk.PlanRecord(recordSlot)
		temporary := path + ".new"
		f, err := os.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return nil, err
		}
		err = errors.Join(f.Truncate(size), f.Close())
		if err != nil {
			return nil, err
		}
		d, err := open(temporary, forWriting)
		if err != nil {
			return nil, err
		}
		err = format(d, &ondisk.Header{Disk: NewID(), Layout: l, DiskHeader: &recordpb.DiskHeader{
			Sequence: 1, Size: size, BlockSize: 512, Regions: l.Regions(), Group: group[:], HostRecord: s.HostName,
		}})
		d.Close()
		if err == nil {
			err = atomicfile.Rename(temporary, path)
		}
		if err != nil {
			return nil, err
		}
	}
	r := lookAt(path)
	r.Own = true
	return r, r.Err
}

// Record implements [session.Devices].
func (s *Devices) Record(group ondisk.ID) (d *session.Device, err error) {
	s.loop.Outside(func() { d, err = s.record(group) })
	return d, err
}

// DropRecord implements [session.Devices]. If it fails no harm is done: nobody looks at a record of no group.
func (s *Devices) DropRecord(group ondisk.ID) {
	s.loop.Outside(func() { _ = os.Remove(filepath.Join(s.records(), group.String())) })
}
