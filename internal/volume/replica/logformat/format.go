// Package logformat has what a replica's log consists of: headers, batches, the ring, the change map and histories,
// with their bytes (docs/formats/replica-log.md). It does no I/O, and knows no members.
package logformat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// Page is the unit of all that a log stores.
	Page = 4096
	// MaxBatch is the length of the longest batch.
	MaxBatch = 1 << 20
)

// ID is the identity of a log's volume.
type ID = [16]byte

// The numbers of docs/formats/replica-log.md.
const (
	FormatVersion = 1
	// LostVersion is that of a header with lost blocks. A program that does not know them would serve old data.
	LostVersion = 2
	// pledgeVersion is that of a header with a pledge. A program that does not know it would break it.
	pledgeVersion = 3
	// bunkerVersion is that of a header that has to do with a bunker. An older program would take that for a copy.
	bunkerVersion = 4
	headerMagic   = "HFRLOG\r\n"
	headerFixed   = 20
	HeaderSlot    = 256 << 10
	MapStart      = 2 * HeaderSlot

	EntriesPerPage = Page/8 - 1
	MaxMapPages    = 1024

	batchMagic = "HFRB"
	batchFixed = 64
	entrySize  = 24
	MaxEntries = (Page - batchFixed) / entrySize
	// MaxZero is the longest range of one entry that zeroes.
	MaxZero = 32 << 20

	FlagZero  = 1
	FlagUnmap = 2
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	ErrBlank   = errors.New("there is no header")
	ErrTorn    = errors.New("the header is damaged")
	errNoBatch = errors.New("there is no whole batch")
)

func Checksum(seed uint32, b []byte) uint32 { return crc32.Update(seed, castagnoli, b) }

// EncodeHeader returns the bytes of a header. They count only in the volume that has this identity.
func EncodeHeader(log ID, h *replicapb.Header) ([]byte, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(make([]byte, headerFixed), h)
	if err != nil {
		return nil, err
	}
	if len(b) > HeaderSlot {
		return nil, fmt.Errorf("the header has %d bytes, and there is room for %d", len(b), HeaderSlot)
	}
	copy(b, headerMagic)
	le.PutUint32(b[12:], FormatVersion)
	if len(h.Lost)+len(h.Repair.GetKeptLost()) > 0 {
		le.PutUint32(b[12:], LostVersion)
	}
	if h.Pledge != nil {
		le.PutUint32(b[12:], pledgeVersion)
	}
	if h.Bunker || h.Replay != nil || len(h.Pledge.GetBunkers()) > 0 {
		le.PutUint32(b[12:], bunkerVersion)
	}
	le.PutUint32(b[16:], uint32(len(b)))
	le.PutUint32(b[8:], Checksum(Checksum(0, log[:]), b[12:]))
	return b, nil
}

// DecodeHeader is the reverse of EncodeHeader.
func DecodeHeader(log ID, b []byte) (*replicapb.Header, error) {
	if len(b) < headerFixed || !bytes.HasPrefix(b, []byte(headerMagic)) {
		return nil, ErrBlank
	}
	n := int64(le.Uint32(b[16:]))
	if n < headerFixed || n > int64(len(b)) || le.Uint32(b[8:]) != Checksum(Checksum(0, log[:]), b[12:n]) {
		return nil, ErrTorn
	}
	if version := le.Uint32(b[12:]); version < FormatVersion || version > bunkerVersion {
		return nil, fmt.Errorf("the log has format %d, and this program reads %d: upgrade it", version, bunkerVersion)
	}
	h := &replicapb.Header{}
	if proto.Unmarshal(b[headerFixed:n], h) != nil || h.Applied == nil ||
		h.Circle.GetSize() <= 0 || h.Circle.Former <= 0 {
		return nil, ErrTorn
	}
	return h, nil
}

// EncodeMapPage fills b with a page of the change map.
func EncodeMapPage(log ID, number int, entries []int64, b []byte) {
	for i, changed := range entries {
		le.PutUint64(b[8+8*i:], uint64(changed))
	}
	le.PutUint32(b[4:], uint32(number))
	le.PutUint32(b, Checksum(Checksum(0, log[:]), b[4:Page]))
}

// DecodeMapPage reports whether b is that page, and fills the entries if so.
func DecodeMapPage(log ID, number int, entries []int64, b []byte) bool {
	if le.Uint32(b) != Checksum(Checksum(0, log[:]), b[4:Page]) || le.Uint32(b[4:]) != uint32(number) {
		return false
	}
	for i := range entries {
		entries[i] = int64(le.Uint64(b[8+8*i:]))
	}
	return true
}

// A BatchHeader is the first page of a batch.
type BatchHeader []byte

func (h BatchHeader) Durable() int64 { return int64(le.Uint64(h[8:])) }

func (h BatchHeader) Offset() int64 { return int64(le.Uint64(h[16:])) }

func (h BatchHeader) Epoch() uint64 { return le.Uint64(h[24:]) }

func (h BatchHeader) previous() uint32 { return le.Uint32(h[32:]) }

func (h BatchHeader) Length() int64 { return int64(le.Uint32(h[36:])) }

func (h BatchHeader) writes() int64 { return int64(le.Uint64(h[40:])) }

func (h BatchHeader) time() int64 { return int64(le.Uint64(h[48:])) }

func (h BatchHeader) Count() int { return int(le.Uint32(h[56:])) }

func (h BatchHeader) sum() uint32 { return le.Uint32(h[60:]) }

// Entry returns one without its place in the batch.
func (h BatchHeader) Entry(i int) Entry {
	from := h[batchFixed+i*entrySize:]
	return Entry{
		Volume: le.Uint32(from), Length: le.Uint32(from[4:]), Offset: int64(le.Uint64(from[8:])),
		Sum: le.Uint32(from[16:]), Flags: uint8(le.Uint32(from[20:])),
	}
}

// shared is the checksum of what all members have alike.
func (h BatchHeader) shared() uint32 {
	return Checksum(Checksum(0, h[16:60]), h[batchFixed:batchFixed+h.Count()*entrySize])
}

func (h BatchHeader) local(salt uint32) uint32 { return Checksum(Checksum(salt, h[8:16]), h[60:64]) }

// Stamp a batch for one log: with its salt, and with how far that log is durable.
func (h BatchHeader) Stamp(salt uint32, durable int64) {
	le.PutUint64(h[8:], uint64(durable))
	le.PutUint32(h[4:], h.local(salt))
}

// whole reports whether the page is the header of a batch, in any log.
func (h BatchHeader) whole() bool {
	return len(h) >= Page && string(h[:4]) == batchMagic && h.Count() > 0 && h.Count() <= MaxEntries &&
		h.sum() == h.shared()
}

// At reports whether the page is the header of the batch at an offset of the log that has this salt.
func (h BatchHeader) At(offset int64, salt uint32) bool {
	return h.whole() && h.Offset() == offset && le.Uint32(h[4:]) == h.local(salt)
}

// EncodeBatch completes a batch whose data and entries are in place, and whose end lacks only its checksum.
func EncodeBatch(b *Batch, previous uint32) {
	h := BatchHeader(b.Data[:Page])
	clear(h)
	copy(h, batchMagic)
	le.PutUint64(h[16:], uint64(b.From))
	le.PutUint64(h[24:], b.End.Epoch().GetId())
	le.PutUint32(h[32:], previous)
	le.PutUint32(h[36:], uint32(len(b.Data)))
	le.PutUint64(h[40:], uint64(b.End.Writes))
	le.PutUint64(h[48:], uint64(b.End.Time))
	le.PutUint32(h[56:], uint32(len(b.Entries)))
	for i := range b.Entries {
		e, to := &b.Entries[i], h[batchFixed+i*entrySize:]
		if e.Flags&FlagZero == 0 {
			e.Sum = Checksum(0, e.In(b.Data))
			clear(b.Data[e.At+e.Length : WholePages(int64(e.At+e.Length))])
		}
		le.PutUint32(to, e.Volume)
		le.PutUint32(to[4:], e.Length)
		le.PutUint64(to[8:], uint64(e.Offset))
		le.PutUint32(to[16:], e.Sum)
		le.PutUint32(to[20:], uint32(e.Flags))
	}
	b.End.Sum = h.shared()
	le.PutUint32(h[60:], b.End.Sum)
}

// DecodeEntries checks the batch with which data begins, and appends its entries.
func DecodeEntries(data []byte, entries []Entry) ([]Entry, error) {
	h := BatchHeader(data)
	if !h.whole() || h.Length() > min(int64(len(data)), MaxBatch) {
		return nil, errNoBatch
	}
	at := int64(Page)
	for i := range h.Count() {
		e := h.Entry(i)
		e.At = uint32(at)
		zero := e.Flags&FlagZero != 0
		if !zero {
			at += WholePages(int64(e.Length))
		}
		switch {
		case e.Length == 0 || e.Length > MaxZero || e.Offset < 0 || e.Offset > MaxVolume || at > h.Length(),
			e.Volume == 0 && (zero || h.Count() > 1),
			!zero && e.Sum != Checksum(0, e.In(data)):
			return nil, errNoBatch
		}
		entries = append(entries, e)
	}
	if at != h.Length() {
		return nil, errNoBatch
	}
	return entries, nil
}

// DecodeBatch returns the batch with which data begins, if it follows a mark. The batch does not keep the data.
func DecodeBatch(data []byte, after Mark) (*Batch, error) {
	h := BatchHeader(data)
	if !h.whole() || h.Offset() != after.Offset || h.previous() != after.Sum {
		return nil, errNoBatch
	}
	entries, err := DecodeEntries(data, make([]Entry, 0, h.Count()))
	if err != nil {
		return nil, err
	}
	b := &Batch{From: after.Offset, Entries: entries}
	b.End = Mark{
		Offset: b.From + h.Length(), Sum: h.sum(), Writes: h.writes(), Time: h.time(), Context: after.Context,
	}
	if entries[0].Volume == 0 {
		b.Note = &replicapb.Note{}
		if proto.Unmarshal(entries[0].In(data), b.Note) != nil {
			return nil, errNoBatch
		}
		b.End.Context = after.Context.After(b.Note)
	}
	if b.End.Epoch().GetId() != h.Epoch() {
		return nil, errNoBatch
	}
	return b, nil
}

// WholePages rounds a length up.
func WholePages(n int64) int64 { return (n + Page - 1) / Page * Page }
