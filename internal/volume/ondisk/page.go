package ondisk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"unsafe"

	"google.golang.org/protobuf/proto"
)

// Version of the pages that this release writes, and the only one that it reads.
const Version = 1

// What a page can be other than good, in the order in which it is checked.
var (
	// ErrEmpty: nothing was ever written here, or zeros were.
	ErrEmpty = errors.New("is empty")
	// ErrMagic: it is something else.
	ErrMagic = errors.New("is not a page of a Holdfast disk")
	// ErrSum: it is damaged, was torn by a crash, or is being written at this moment.
	ErrSum = errors.New("has a wrong checksum")
	// ErrNewer: another format, of a newer release.
	ErrNewer = errors.New("has a newer format")
	// ErrMisplaced: it was written for another place.
	ErrMisplaced = errors.New("belongs elsewhere on the disk")
	// ErrForeign: it is of another disk or another group.
	ErrForeign = errors.New("belongs to another disk or group")
	// ErrContents: the sum is right and the contents make no sense.
	ErrContents = errors.New("has invalid contents")
)

// Every page:
//
//	0     magic, by kind
//	8     version
//	12    which of the two twins
//	16    identity of the disk
//	32    its own address
//	40    length of the contents
//	48    contents, then zeros
//	4092  CRC-32C of all before
const (
	atContents = 48
	atSum      = PageSize - 4

	maxContents = atSum - atContents

	headerMagic = "HFDKHEAD"
	slotMagic   = "HFDKSLOT"
	markMagic   = "HFDKMARK"
)

// maxCount of everything that is counted. No disk gets there, and a hostile number must not end all counting.
const maxCount = 1 << 62

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var le = binary.LittleEndian

// A place is one that a page is written for.
type place struct {
	magic   string
	twin    int
	disk    ID
	address int64
}

// seal m into a page.
func (p place) seal(m proto.Message) ([]byte, error) {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(raw) > maxContents {
		return nil, fmt.Errorf("%d bytes do not fit into a page of a disk: shorter names help", len(raw))
	}
	b := Aligned(PageSize)
	copy(b, p.magic)
	le.PutUint32(b[8:], Version)
	le.PutUint32(b[12:], uint32(p.twin))
	copy(b[16:], p.disk[:])
	le.PutUint64(b[32:], uint64(p.address))
	le.PutUint32(b[40:], uint32(len(raw)))
	copy(b[atContents:], raw)
	le.PutUint32(b[atSum:], crc32.Checksum(b[:atSum], castagnoli))
	return b, nil
}

// unseal fills m. If p names no disk any will do; it is returned.
func (p place) unseal(b []byte, m proto.Message) (ID, error) {
	switch {
	case len(b) != PageSize:
		return ID{}, fmt.Errorf("%w: %d bytes", ErrMagic, len(b))
	case empty(b):
		return ID{}, ErrEmpty
	case string(b[:8]) != p.magic:
		return ID{}, ErrMagic
	case le.Uint32(b[atSum:]) != crc32.Checksum(b[:atSum], castagnoli):
		return ID{}, ErrSum
	case le.Uint32(b[8:]) != Version:
		return ID{}, fmt.Errorf("%w (%d; this release knows %d): use the release that wrote it, or a newer one", ErrNewer, le.Uint32(b[8:]), Version)
	case le.Uint64(b[32:]) != uint64(p.address) || le.Uint32(b[12:]) != uint32(p.twin):
		return ID{}, fmt.Errorf("%w: it was written for place %d at %d", ErrMisplaced, le.Uint32(b[12:]), le.Uint64(b[32:]))
	}
	disk, n := ID(b[16:32]), le.Uint32(b[40:])
	switch {
	case !p.disk.IsZero() && disk != p.disk:
		return ID{}, fmt.Errorf("%w: disk %v", ErrForeign, disk)
	case disk.IsZero() || n > maxContents || le.Uint32(b[44:]) != 0 || !empty(b[atContents+n:atSum]):
		return ID{}, ErrContents
	}
	if err := proto.Unmarshal(b[atContents:atContents+n], m); err != nil {
		return ID{}, fmt.Errorf("%w: %w", ErrContents, err)
	}
	return disk, nil
}

func empty(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// Aligned memory of n bytes, as direct I/O wants it.
func Aligned(n int) []byte {
	b := make([]byte, n+PageSize)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (PageSize - 1)
	return b[skip : skip+n : skip+n]
}
