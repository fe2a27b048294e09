package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The exported fields of the structures in this file stand on disks, in this order: docs/formats/snapshots.md.

const version = 1

var (
	order      = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	logMagic   = [8]byte([]byte("HFSNPLOG"))
	cacheMagic = [8]byte([]byte("HFSNPCAC"))

	errDamaged = fmt.Errorf("%w: a checksum does not match", block.ErrIO)
	errBlank   = errors.New("never written")
	errVersion = errors.New("it was written by a newer version of Holdfast: upgrade this node")
)

func sum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func saltedSum(salt uint32, b []byte) uint32 { return crc32.Update(salt, castagnoli, b) }

// pack values of fixed sizes.
func pack(values ...any) (b []byte) {
	for _, v := range values {
		b, _ = binary.Append(b, order, v) // it fails only for types without a fixed size
	}
	return b
}

// unpack values, and return what follows them.
func unpack(b []byte, values ...any) (rest []byte, err error) {
	for _, v := range values {
		n, err := binary.Decode(b, order, v)
		if err != nil {
			return nil, errDamaged
		}
		b = b[n:]
	}
	return b, nil
}

// envelope of the header of a log or a cache. The body and a checksum of both follow it.
type envelope struct {
	Magic    [8]byte
	Volume   ID
	Version  uint32
	Length   uint32
	Sequence uint64
}

func (e envelope) seal(body []byte) []byte {
	e.Version, e.Length = version, uint32(len(body))
	b := pack(e, body)
	return order.AppendUint32(b, sum(b))
}

// open what has the magic and the volume of e.
func (e envelope) open(b []byte) (body []byte, sequence uint64, err error) {
	var is envelope
	rest, err := unpack(b, &is)
	n := int(is.Length)
	switch {
	case err != nil || is.Magic != e.Magic || is.Volume != e.Volume:
		return nil, 0, errBlank
	case n > len(rest)-4 || order.Uint32(rest[n:]) != sum(b[:len(b)-len(rest)+n]):
		return nil, 0, errDamaged
	case is.Version != version:
		return nil, 0, errVersion
	}
	return rest[:n], is.Sequence, nil
}

// logHeader is what a source remembers. Its moments follow it.
type logHeader struct {
	Pages int64 // of the log's volume
	// Start is the position of the first batch that is not home, Previous the checksum of the one before.
	Start    int64
	Previous uint32
	// Run counts the starts. Batches from RunFrom on have this number; those before are durable.
	Run     uint32
	RunFrom int64
	// Family names the source's blocks in the cache.
	Family uint64
	// Current is the number of the last moment.
	Current uint32
	// Regions of the change map, of 1<<Shift bytes.
	Regions uint32
	// Fill that the plan is for, the bytes that it covers, and those that it had to copy.
	Fill       uint64
	FillLength int64
	FillTotal  int64
	Shift      uint8
	FillShift  uint8
	Moments    uint16
}

// momentRecord is a moment in the header of a log.
type momentRecord struct {
	ID uint64
	// Length of the source then.
	Length int64
	// Serial that its row in the cache has at least.
	Serial uint64
	Number uint32
	Saved  bool
	Broken reason
	// Spared is true if the moment broke during a fill of its source. What that has not copied yet is intact.
	Spared bool
	// Doubted is true if a part of the moment could not be read.
	Doubted bool
}

func decodeLog(body []byte) (h logHeader, moments []momentRecord, err error) {
	if body, err = unpack(body, &h); err != nil || h.Moments > maxMomentRecords {
		return h, nil, errDamaged
	}
	moments = make([]momentRecord, h.Moments)
	_, err = unpack(body, moments)
	return h, moments, err
}

// cacheHeader is followed by the rows, and by a byte for each group: which copy of its bitmap counts.
type cacheHeader struct {
	Root ref
	// Bitmaps combines the checksums of all bitmaps.
	Bitmaps uint32
	Groups  uint16
	Rows    uint16
	// Height is that of the index, or 0 if the index is empty.
	Height uint8
	// Sweeping is true if the index may have entries that no row needs.
	Sweeping bool
	_        [6]byte
}

// row is a moment in a cache. Without its row a moment is broken.
type row struct {
	ID, Family uint64
	// Serial counts the commits that have saved blocks for it.
	Serial uint64
	Number uint32
	// Saved and Written blocks that take space.
	Saved, Written uint32
	// Touched is true if its view was written to, if only with zeroes.
	Touched bool
	_       [3]byte
}

func decodeCache(body []byte) (h cacheHeader, rows []row, sides []byte, err error) {
	if body, err = unpack(body, &h); err != nil || h.Rows > maxRows {
		return h, nil, nil, errDamaged
	}
	rows = make([]row, h.Rows)
	sides = make([]byte, h.Groups)
	_, err = unpack(body, rows, sides)
	return h, rows, sides, err
}

// ref is a page of a cache and its checksum.
type ref struct{ Slot, Sum uint32 }

// Slots that stand for blocks without data.
const (
	slotZero       = 0
	slotUnreadable = 1
)

func (r ref) hasData() bool { return r.Slot > slotUnreadable }

const (
	batchHead  = 24
	recordSize = 12
	// maxRecords of a batch.
	maxRecords = 256
)

// Kinds of records, as bits.
const (
	kindZero   = 1 << iota // it has no data
	kindUnmap              // the space may be given back
	kindFilled             // a fill wrote it: the plan has marked the change
)

// flushedAt is where the first page of a batch says how far the log was durable.
const flushedAt = page - 12

// encode the first page of a batch, and note its checksum.
func (b *batch) encode(p []byte, salt uint32) {
	clear(p)
	order.PutUint32(p[4:], b.previous)
	order.PutUint64(p[8:], uint64(b.at))
	order.PutUint32(p[16:], b.run)
	order.PutUint32(p[20:], uint32(len(b.records)))
	for i := range b.records {
		r, to := &b.records[i], p[batchHead+i*recordSize:]
		order.PutUint64(to, uint64(r.block)<<16|uint64(r.kind)<<8|uint64(r.sectors))
		order.PutUint32(to[8:], r.sum)
	}
	b.sum = saltedSum(salt, p[4:batchHead+len(b.records)*recordSize])
	order.PutUint32(p, b.sum)
	if b.flushed > 0 { // it has a sum of its own, so a release that does not know it reads the same batch
		order.PutUint64(p[flushedAt:], uint64(b.flushed))
		order.PutUint32(p[flushedAt+8:], saltedSum(b.sum, p[flushedAt:flushedAt+8]))
	}
}

// decodeBatch decodes a batch from its first page. It returns nil if the page is not that of a batch.
func decodeBatch(p []byte, salt uint32) *batch {
	n := order.Uint32(p[20:])
	if n > maxRecords || order.Uint32(p) != saltedSum(salt, p[4:batchHead+n*recordSize]) {
		return nil
	}
	b := &batch{
		sum: order.Uint32(p), previous: order.Uint32(p[4:]), at: int64(order.Uint64(p[8:])), run: order.Uint32(p[16:]),
	}
	if order.Uint32(p[flushedAt+8:]) == saltedSum(b.sum, p[flushedAt:flushedAt+8]) {
		b.flushed = int64(order.Uint64(p[flushedAt:]))
	}
	b.end = b.at + 1
	for i := range n {
		from := p[batchHead+i*recordSize:]
		number := int64(order.Uint64(from) >> 16)
		b.add(record{block: number, kind: from[1], sectors: from[0], sum: order.Uint32(from[8:])})
	}
	return b
}
