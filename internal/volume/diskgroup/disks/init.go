package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/signature"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// InitOptions say how a device becomes a disk.
type InitOptions struct {
	// Private region in bytes; 0: by the size of the device.
	Private int64
	// Force: whatever is on it goes.
	Force bool
	Time  *timestamppb.Timestamp
}

// Refusals of Init.
var (
	// ErrHasData: there is something on the device. InitOptions.Force overwrites it.
	ErrHasData = errors.New("there is something on it already")
	// ErrMember: the device is a disk of a group that was not destroyed. Nothing overrides this.
	ErrMember = errors.New("it belongs to a disk group")
)

// Init makes a disk of a device or file. Its content is lost.
func (s *Set) Init(ctx context.Context, path string, o InitOptions) (*Device, error) {
	var r *Device
	err := s.limited(ctx, path, func() (err error) {
		r, err = initDisk(path, o)
		return err
	})
	return r, err
}

// limited work on one device: a hanging one is left to itself.
func (s *Set) limited(ctx context.Context, path string, work func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 4*s.o.Timeout)
	defer cancel()
	if !s.begin(ctx, path) {
		return fmt.Errorf("%s %w", path, ErrHangs)
	}
	done := make(chan error, 1)
	go func() {
		err := work()
		s.finish(path)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s %w", path, ErrHangs)
	}
}

func initDisk(path string, o InitOptions) (*Device, error) {
	d, err := open(path, toInit)
	if err != nil {
		return nil, err
	}
	defer d.close()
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
	h := &ondisk.Header{Disk: newID(), Layout: l, DiskHeader: &recordpb.DiskHeader{
		Sequence: 1, Made: o.Time, Size: d.size, BlockSize: uint32(d.block), Regions: l.Regions(), Fingerprint: fingerprint(path),
	}}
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
		return fmt.Errorf("%s: %w, %s, as disk %s: take it out of that (holdfast dg remove-disk %s %s), or destroy the group", d.path, ErrMember, h.GetGroupName(), h.GetDiskName(), h.GetGroupName(), h.GetDiskName())
	}
	if err == nil && h.GroupID().IsZero() || force {
		return nil
	}
	head := ondisk.Aligned(int(min(d.size, signature.HeadBytes)) &^ (ondisk.PageSize - 1))
	if _, err := d.ReadAt(head, 0); err != nil {
		return err
	}
	tail := ondisk.Aligned(int(d.tail().Length))
	if _, err := d.ReadAt(tail, d.tail().Offset); err != nil {
		return err
	}
	what := cmp.Or(signature.Find(head), signature.FindEnd(tail, d.end()))
	for i := range head {
		if what == "" && head[i] != 0 {
			what = fmt.Sprintf("data of an unknown kind, at byte %d", i)
		}
	}
	if what != "" {
		return fmt.Errorf("%s: %w: %s (--force overwrites it)", d.path, ErrHasData, what)
	}
	return nil
}

// format writes zeros over everything that is read later, by this program or by others, and then the header: a disk whose making was
// interrupted is none. A host's own record is a new file, and has none of that.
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

// wipe headers and marks, and what volumes have left at the end: what remains is nothing of ours, and may be prepared again.
func wipe(d *device, l ondisk.Layout) error {
	return d.zero(ondisk.Span{Length: l.Slots[0].Offset}, d.tail())
}

// end of the device's whole blocks.
func (d *device) end() int64 { return d.size - d.size%int64(d.block) }

// tail is the part in which others keep what they know a disk by, as they do at its beginning.
func (d *device) tail() ondisk.Span {
	at := max(d.end()-signature.TailBytes, 0) &^ (ondisk.PageSize - 1)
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

// Record of the disk for a group, which calls it name.
func (d *Device) Record(name string, h diskgroup.Host) *recordpb.Disk {
	return &recordpb.Disk{
		Name: name, Id: d.Disk[:], Size: d.GetSize(), BlockSize: d.GetBlockSize(), PublicOffset: d.Layout.Public.Offset, PublicLength: d.Layout.Public.Length,
		Serial: d.GetFingerprint(), LastPath: d.Path, LastHost: h.Name,
	}
}

func (o *Options) records() string { return filepath.Join(o.Directory, "records") }
func (o *Options) saved() string   { return filepath.Join(o.Directory, "saved") }

// recordSlot is the room for a configuration in a host's own record. Files there are sparse.
const recordSlot = 8 << 20

// ownRecord of a group: the host's, or its cluster's.
func (s *Set) ownRecord(ctx context.Context, group ondisk.ID, shared bool) (*Device, error) {
	if shared {
		return s.clusterRecord(ctx, group)
	}
	return s.record(group)
}

// record makes this host's own record of a group, if there is none.
func (s *Set) record(group ondisk.ID) (*Device, error) {
	path := filepath.Join(s.o.records(), group.String())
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
		err = format(d, &ondisk.Header{Disk: newID(), Layout: l, DiskHeader: &recordpb.DiskHeader{
			Sequence: 1, Size: size, BlockSize: 512, Regions: l.Regions(), Group: group[:], HostRecord: s.o.Host.Name,
		}})
		d.close()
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
