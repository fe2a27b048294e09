package ondisk

import (
	"errors"
	"fmt"
	"io"

	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// What a disk can be other than good, beside what its pages can be.
var (
	// ErrOverwritten: it was a disk of Holdfast, and something else was written over its beginning.
	ErrOverwritten = errors.New("was a disk of Holdfast, and its beginning was overwritten")
	// ErrTruncated: the device is smaller than the disk that its header describes.
	ErrTruncated = errors.New("is smaller than its header says")
)

// A Header says what a disk is, where things are on it, and who has its group.
type Header struct {
	Disk ID
	*recordpb.DiskHeader
	Layout Layout
	// Damaged says what is wrong with one copy of the header while the other serves; nil: nothing.
	Damaged error
}

// GroupID of the group that the disk belongs to; zero: none.
func (h *Header) GroupID() ID { return IDOf(h.GetGroup()) }

// Grow a header to describe a larger device. Its public region gets the new space, unless another region follows it.
func Grow(h *recordpb.DiskHeader, size int64) {
	if size <= h.GetSize() || len(h.GetRegions()) == 0 {
		return
	}
	if last := h.Regions[len(h.Regions)-1]; last.GetKind() == recordpb.RegionKind_REGION_KIND_PUBLIC {
		h.Size = size
		last.Length = PublicRegion(last.GetOffset(), size).Length
	}
}

// A Write is bytes for a place on a disk. They begin at an aligned address in memory.
type Write struct {
	Address int64
	Data    []byte
}

// Writes of both copies: the first must be durable before the second begins (O2).
func (h *Header) Writes() ([]Write, error) {
	var list []Write
	for c := range Copies {
		b, err := place{headerMagic, c, h.Disk, HeaderAddress(c)}.seal(h.DiskHeader)
		if err != nil {
			return nil, err
		}
		list = append(list, Write{HeaderAddress(c), b})
	}
	return list, nil
}

// DecodeHeader reads one copy.
func DecodeHeader(b []byte, copy int) (*Header, error) {
	h := &Header{DiskHeader: &recordpb.DiskHeader{}}
	var err error
	if h.Disk, err = (place{magic: headerMagic, twin: copy, address: HeaderAddress(copy)}).unseal(b, h.DiskHeader); err != nil {
		return nil, err
	}
	id := func(b []byte) bool { return len(b) == 0 || !IDOf(b).IsZero() }
	l := h.GetLock()
	switch {
	case h.GetSequence() == 0 || h.GetSize() <= 0 || h.GetBlockSize() != 512 && h.GetBlockSize() != 4096:
		return nil, fmt.Errorf("%w: sequence %d, %d bytes in blocks of %d", ErrContents, h.GetSequence(), h.GetSize(), h.GetBlockSize())
	case max(h.GetSequence(), l.GetEpoch()) > maxCount:
		return nil, fmt.Errorf("%w: sequence %d, epoch %d", ErrContents, h.GetSequence(), l.GetEpoch())
	case !id(h.GetGroup()) || !id(l.GetHost()) || !id(l.GetCluster()) || !id(l.GetImport()):
		return nil, fmt.Errorf("%w: an identity must have 16 bytes", ErrContents)
	}
	if h.Layout, err = layoutOf(h.GetRegions(), h.GetSize()); err != nil {
		return nil, err
	}
	return h, nil
}

// JoinHeaders makes one of the two copies as they were read. A damaged copy is made up for by
// its twin. But a beginning that is something else, or zeros, says that somebody has put the disk to another use.
func JoinHeaders(a *Header, errA error, b *Header, errB error) (*Header, error) {
	switch {
	case errA == nil && errB == nil && a.Disk != b.Disk:
		return nil, fmt.Errorf("%w: its copies name disk %v and disk %v", ErrContents, a.Disk, b.Disk)
	case errA == nil && errB == nil && a.GetSequence() < b.GetSequence():
		return b, nil
	case errA == nil:
		if errB != nil {
			a.Damaged = fmt.Errorf("the second copy of the header %w", errB)
		}
		return a, nil
	case errB != nil:
		if errors.Is(errA, ErrEmpty) || errors.Is(errA, ErrMagic) {
			if !errors.Is(errB, ErrEmpty) && !errors.Is(errB, ErrMagic) {
				errA = errB
			}
		}
		return nil, errA
	case errors.Is(errA, ErrEmpty), errors.Is(errA, ErrMagic):
		return nil, fmt.Errorf("%w: it was disk %v", ErrOverwritten, b.Disk)
	}
	b.Damaged = fmt.Errorf("the first copy of the header %w", errA)
	return b, nil
}

// ReadIdentity reads the header of a device of size bytes: which disk it is. r may be one for
// direct I/O. An error of reading is returned as it came; all others are of the classes of this package.
func ReadIdentity(r io.ReaderAt, size int64) (*Header, error) {
	if size < HeaderAddress(1)+PageSize {
		return nil, fmt.Errorf("%w: %d bytes are too few for one", ErrMagic, size)
	}
	var h [Copies]*Header
	var errs [Copies]error
	for c := range Copies {
		b := Aligned(PageSize)
		if _, err := r.ReadAt(b, HeaderAddress(c)); err != nil {
			errs[c] = fmt.Errorf("can't be read: %w", err)
			continue
		}
		h[c], errs[c] = DecodeHeader(b, c)
	}
	joined, err := JoinHeaders(h[0], errs[0], h[1], errs[1])
	if err != nil {
		return nil, err
	}
	if size < joined.GetSize() {
		return nil, &TruncatedError{Header: joined, Size: size, Needed: joined.GetSize()}
	}
	return joined, nil
}

// A TruncatedError is an [ErrTruncated] that names the disk.
type TruncatedError struct {
	Header *Header
	// Size of the device, and what the disk needs, in bytes.
	Size, Needed int64
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("%v: it has shrunk by %s, to %s; give it back its %d bytes, or replace the disk",
		ErrTruncated, human.Size(e.Needed-e.Size), human.Size(e.Size), e.Needed)
}

func (e *TruncatedError) Unwrap() error { return ErrTruncated }
