package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Scan is what was found.
type Scan struct {
	// Devices that are disks of Holdfast, or were, sorted by path.
	Devices []*Device
	// Groups that they tell of.
	Groups []*diskgroup.Finding

	// When it began, and how much work on disks had ended by then.
	began time.Duration
	works uint64
}

// A Device is one that was looked at.
type Device struct {
	diskgroup.Found
	Size      int64
	BlockSize int
	// Sizes that the paths report, by device, if the disk has several.
	Sizes map[string]int64
	// Also is how another node that reaches the disk by cables of its own calls it; empty: none shares it.
	Also string
	// Tier is what this machine's kernel says of it; empty: nothing.
	Tier string
	// Err says why it is no usable disk: one of the errors of package ondisk, of the system, or ErrHangs. Found.View is
	// nil then.
	Err error

	version uint64 // of a cluster's record
}

// Shrunk is the header of a device that is smaller than that says, and else nil.
func (d *Device) Shrunk() *ondisk.Header {
	if e, ok := errors.AsType[*ondisk.TruncatedError](d.Err); ok {
		return e.Header
	}
	return nil
}

// A WithheldError says why a device that is here must not be used yet. That passes by itself.
type WithheldError struct {
	// Header says whose disk it is, for messages only. It is nil if that is not known.
	Header *ondisk.Header
	Cause  error
}

func (e *WithheldError) Error() string { return e.Cause.Error() }

// Withheld returns the device's error if it is such a one, and else nil.
func (d *Device) Withheld() *WithheldError {
	e, _ := errors.AsType[*WithheldError](d.Err)
	return e
}

// ErrHangs: a device has not answered in time. It is looked at again when it has.
var ErrHangs = errors.New("does not answer")

// ErrNoDevice: a path leads to something that can't be a disk.
var ErrNoDevice = errors.New("is neither a block device nor a regular file")

// Scan looks at all devices at once.
func (s *Set) Scan(ctx context.Context) *Scan {
	r := &Scan{began: s.o.Now(), works: s.works}
	paths := s.o.Devices.Paths()
	if s.o.Cluster != nil {
		paths = append(paths, s.o.Cluster.Disks(ctx)...)
	}
	all := append(s.LookAt(ctx, paths), s.clusterRecords(ctx)...)
	seen := map[string]*Device{}
	for _, d := range all {
		if d.Err != nil {
			r.Devices = append(r.Devices, d)
			continue
		}
		// The same device by two paths is one disk; two devices with one identity are not.
		if d.Fingerprint != "" {
			key := d.Disk.String() + d.Fingerprint
			if seen[key] != nil {
				continue
			}
			seen[key] = d
		}
		r.Devices = append(r.Devices, d)
	}
	r.Devices = ownWay(r.Devices)
	var found []*diskgroup.Found
	for _, d := range r.Devices {
		if d.Err == nil {
			found = append(found, &d.Found)
		}
	}
	r.Groups = slices.DeleteFunc(diskgroup.Judge(found), func(f *diskgroup.Finding) bool {
		// Of some groups that this host has had nothing is left but its record.
		return !slices.ContainsFunc(f.Disks, func(d *diskgroup.Found) bool { return !d.Own && !d.Cluster })
	})
	return r
}

const (
	// slowFailure is how long a look must have taken to count as one that ran into somebody's time limit.
	slowFailure = time.Second
	// silentPatience with a device that did not answer last time. Its answer still counts for the next look.
	silentPatience = 100 * time.Millisecond
)

// LookAt devices, all at once: S1. What is nothing of ours is left out.
func (s *Set) LookAt(ctx context.Context, paths []string) (list []*Device) {
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	fiber.Each(s.o.Scheduler, paths, len(paths), func(path string) {
		limit := s.o.Timeout
		if s.silent[path] {
			limit = silentPatience
		}
		d, ok := s.ask(ctx, path, limit, func() *Device { return s.look(path) })
		if !ok {
			d = &Device{Found: diskgroup.Found{Path: path}, Err: ErrHangs}
		}
		if !errors.Is(d.Err, ondisk.ErrEmpty) && !errors.Is(d.Err, ondisk.ErrMagic) {
			list = append(list, d)
		}
	})
	slices.SortFunc(list, func(a, b *Device) int { return cmp.Compare(a.Path, b.Path) })
	return list
}

func (s *Set) look(path string) (d *Device) {
	began := s.o.Now()
	if Remote(path) {
		d = s.lookRemote(path)
	} else {
		d = s.o.Devices.Look(path)
	}
	if delete(s.silent, path); d.Err != nil && s.o.Now()-began >= slowFailure {
		s.silent[path] = true
	}
	return d
}

// ask a device when nobody else does; false: it has not answered within the limit, and is left to itself.
func (s *Set) ask(ctx context.Context, path string, limit time.Duration, question func() *Device) (*Device, bool) {
	free := func() bool { _, busy := s.asked[path]; return !busy }
	if !free() && !s.o.Within(ctx, s.asked[path]+limit-s.o.Now(), free) {
		return nil, false
	}
	s.asked[path] = s.o.Now()
	var answer *Device
	answered := false
	s.o.Go(func() {
		answer, answered = question(), true
		delete(s.asked, path)
	})
	s.o.Within(ctx, limit, func() bool { return answered })
	return answer, answered
}

// Alter a device that is in no imported group. No scan reads it meanwhile.
func (s *Set) Alter(ctx context.Context, path string, work func() (*Device, error)) (*Device, error) {
	var err error
	d, ok := s.ask(ctx, path, 4*s.o.Timeout, func() (d *Device) {
		d, err = work()
		return d
	})
	if !ok {
		return nil, fmt.Errorf("%s %w", path, ErrHangs)
	}
	return d, err
}

// Read the records on an open disk. A page that is being written at this moment has a wrong checksum: it is read again.
func Read(path string, m Medium) *Device {
	d := &Device{Found: diskgroup.Found{Path: path}, Size: m.Size(), BlockSize: m.BlockSize()}
	for range 3 {
		if d.View, d.Err = ondisk.Read(m, d.Size); !errors.Is(d.Err, ondisk.ErrSum) {
			break
		}
	}
	if d.Err != nil {
		d.View = nil
	}
	return d
}

// Find a group by name or identity.
func (r *Scan) Find(name string) (*diskgroup.Finding, error) {
	var found []*diskgroup.Finding
	for _, f := range r.Groups {
		if f.Name == name || f.Group.String() == name {
			found = append(found, f)
		}
	}
	switch len(found) {
	case 0:
		for _, d := range r.Devices {
			if h := d.Shrunk(); h != nil && (h.GetGroupName() == name || h.GroupID().String() == name) {
				text := fmt.Sprintf("%s, disk %s of group %s, %v", d.Path, h.GetDiskName(), name, d.Err)
				return nil, &diskgroup.RefusedError{Class: diskgroup.ErrMissing, Text: text}
			}
		}
		return nil, fmt.Errorf("%w: %s", ErrNoGroup, name)
	case 1:
		return found[0], nil
	}
	var ids []string
	for _, f := range found {
		ids = append(ids, f.Group.String())
	}
	return nil, fmt.Errorf("%d groups are called %s: name one by its identity: %s",
		len(found), name, strings.Join(ids, ", "))
}

// ErrNoGroup: no disk that is here names the group.
var ErrNoGroup = errors.New("no disk that is here belongs to a group of that name")

// Disk by identity; nil if none or several devices have it.
func (r *Scan) Disk(id ondisk.ID) (found *Device) {
	for _, d := range r.Devices {
		if d.Err == nil && d.Disk == id {
			if found != nil {
				return nil
			}
			found = d
		}
	}
	return found
}

// Record of the disk for a group, which calls it name.
func (d *Device) Record(name string, h diskgroup.Host) *recordpb.Disk {
	return &recordpb.Disk{
		Name: name, Id: d.Disk[:], Size: d.GetSize(), BlockSize: d.GetBlockSize(), PublicOffset: d.Layout.Public.Offset,
		PublicLength: d.Layout.Public.Length,
		Serial:       d.GetFingerprint(), LastPath: d.Path, LastHost: h.Name, DeviceTier: d.DeviceTier(),
	}
}

// DeviceTier is what the device says now. Of another node's, it is what it said when it was made a disk.
func (d *Device) DeviceTier() string { return cmp.Or(d.Tier, d.GetInitialTier()) }

// ErrNoCopy: the device is the only one here with its identity. It may be all that is left of a disk.
var ErrNoCopy = errors.New("it is not a copy of another disk that is here")

// Copied says why a device must keep its identity; nil: it is the copy of another one that is here.
func (r *Scan) Copied(path string) error {
	i := slices.IndexFunc(r.Devices, func(d *Device) bool { return d.Err == nil && d.Path == path })
	other := slices.IndexFunc(r.Devices, func(d *Device) bool {
		return i >= 0 && d.Err == nil && d.Path != path && d.Disk == r.Devices[i].Disk
	})
	if other < 0 {
		return fmt.Errorf("%s: %w", path, ErrNoCopy)
	}
	if copied := r.Devices[other]; copied.Clone() && !r.Devices[i].Clone() {
		return fmt.Errorf("%s: %w: it is the disk itself, and %s is the copy", path, ErrNoCopy, copied.Path)
	}
	return nil
}
