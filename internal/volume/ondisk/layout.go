package ondisk

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// PageSize of all records here, and their alignment, whatever the size of the disk's blocks.
	PageSize = 4096
	// ObjectAlign is what volumes' parts are aligned to, and the regions of a disk.
	ObjectAlign = 1 << 20

	// DefaultPrivate is the length of the private region of disks that are large enough.
	DefaultPrivate = 64 << 20
	// MinPrivate is the least length of a private region.
	MinPrivate = 4 << 20
	// MinSize of a disk.
	MinSize = MinPrivate + ObjectAlign

	// Copies of the header.
	Copies = 2

	marksOffset = 256 << 10
	marksStep   = 512 << 10
	slotsOffset = ObjectAlign
)

// HeaderAddress is where a copy of the header is, in bytes from the beginning of the device.
func HeaderAddress(copy int) int64 { return int64(copy) * (512 << 10) }

// MarkAddress is where one of the two marks is.
func MarkAddress(i int) int64 { return marksOffset + int64(i)*marksStep }

// An ID is 16 random bytes: of a disk, a group, a host.
type ID [16]byte

// ParseID reads 32 hexadecimal digits; dashes between them are left out.
func ParseID(s string) (ID, error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	if err != nil || len(raw) != len(ID{}) || ID(raw) == (ID{}) {
		return ID{}, fmt.Errorf("%q is not an identity: 32 hexadecimal digits, not all of them zero", s)
	}
	return ID(raw), nil
}

// IDOf the bytes in a record; the zero ID if these are none.
func IDOf(b []byte) ID {
	if len(b) != len(ID{}) {
		return ID{}
	}
	return ID(b)
}

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// IsZero: it is no identity.
func (id ID) IsZero() bool { return id == ID{} }

// A Span is a run of bytes on a disk.
type Span struct{ Offset, Length int64 }

// End of the span.
func (s Span) End() int64 { return s.Offset + s.Length }

// A Layout says where things are on a disk: its table of contents.
type Layout struct {
	// Slots for the configuration, of equal length.
	Slots [2]Span
	// Maps of mirrors; what is in it is laid out by whoever makes volumes.
	Maps Span
	// Public region: the data of volumes.
	Public Span
}

// PrivateSize is the length of the private region, from the beginning of the device on, that a
// device of so many bytes gets unless somebody says otherwise: 1/64, between MinPrivate and DefaultPrivate.
func PrivateSize(size int64) int64 {
	return min(max(size/64/ObjectAlign*ObjectAlign, MinPrivate), DefaultPrivate)
}

// ErrSize: a device can't be made a disk because of its size.
var ErrSize = errors.New("has a size that can't be used")

// Plan the layout of a device of so many bytes. private is the length of the
// private region; 0: PrivateSize.
func Plan(size, private int64) (Layout, error) {
	if private == 0 {
		private = PrivateSize(size)
	}
	switch {
	case size < MinSize:
		return Layout{}, fmt.Errorf("%w: %d bytes; a disk has %d at least", ErrSize, size, int64(MinSize))
	case private < MinPrivate || private%ObjectAlign != 0 || private > size-ObjectAlign:
		return Layout{}, fmt.Errorf("%w: a private region of %d bytes does not fit %d: it must be a multiple of 1 "+
			"MiB, have at least 4 MiB, and leave 1 MiB", ErrSize, private, size)
	}
	slot := private / 8 &^ (PageSize - 1)
	l := Layout{Slots: slotsOf(slot)}
	l.Maps = Span{l.Slots[1].End(), private - l.Slots[1].End()}
	l.Public = PublicRegion(private, size)
	return l, nil
}

// PublicRegion of a device of so many bytes: all that follows its private region.
func PublicRegion(private, size int64) Span {
	return Span{private, (size - private) &^ (ObjectAlign - 1)}
}

func slotsOf(length int64) [2]Span {
	return [2]Span{{slotsOffset, length}, {slotsOffset + length, length}}
}

// PlanRecord is the layout of a file that is a host's own record of a group: it has
// slots and nothing else. size is what the file takes.
func PlanRecord(slot int64) (l Layout, size int64) {
	l.Slots = slotsOf(slot)
	return l, l.Slots[1].End()
}

// Capacity of a slot: bytes that an encoded configuration may take there.
func (l Layout) Capacity() int64 { return l.Slots[0].Length - PageSize }

// Regions is the layout as it stands in a header.
func (l Layout) Regions() []*recordpb.Region {
	list := []*recordpb.Region{
		{Kind: recordpb.RegionKind_REGION_KIND_SLOT, Offset: l.Slots[0].Offset, Length: l.Slots[0].Length},
		{Kind: recordpb.RegionKind_REGION_KIND_SLOT, Offset: l.Slots[1].Offset, Length: l.Slots[1].Length},
	}
	if l.Maps.Length > 0 {
		list = append(list, &recordpb.Region{Kind: recordpb.RegionKind_REGION_KIND_MAPS, Offset: l.Maps.Offset, Length: l.Maps.Length})
	}
	if l.Public.Length > 0 {
		list = append(list, &recordpb.Region{Kind: recordpb.RegionKind_REGION_KIND_PUBLIC, Offset: l.Public.Offset, Length: l.Public.Length})
	}
	return list
}

// layoutOf a header's table of contents, on a device that had size bytes.
func layoutOf(regions []*recordpb.Region, size int64) (l Layout, err error) {
	slots, last := 0, int64(slotsOffset)
	for _, r := range regions {
		s := Span{r.GetOffset(), r.GetLength()}
		if s.Offset < last || s.Length <= 0 || s.Offset%PageSize != 0 || s.Length%PageSize != 0 || s.Length > size-s.Offset {
			return Layout{}, fmt.Errorf("%w: its table of contents has %d bytes at %d", ErrContents, s.Length, s.Offset)
		}
		last = s.End()
		switch r.GetKind() {
		case recordpb.RegionKind_REGION_KIND_SLOT:
			if slots == len(l.Slots) {
				return Layout{}, fmt.Errorf("%w: its table of contents has more than two slots", ErrContents)
			}
			l.Slots[slots] = s
			slots++
		case recordpb.RegionKind_REGION_KIND_MAPS:
			l.Maps = s
		case recordpb.RegionKind_REGION_KIND_PUBLIC:
			l.Public = s
		}
	}
	if slots != len(l.Slots) || l.Slots[0].Length != l.Slots[1].Length || l.Slots[0].Length < 2*PageSize {
		return Layout{}, fmt.Errorf("%w: its table of contents has no two equal slots", ErrContents)
	}
	return l, nil
}
