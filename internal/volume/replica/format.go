package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// The numbers of docs/formats/replica-log.md.
const (
	formatVersion = 1
	// lostVersion is that of a header with lost blocks. A program that does not know them would serve old data.
	lostVersion = 2
	// pledgeVersion is that of a header with a pledge. A program that does not know it would break it.
	pledgeVersion = 3
	// bunkerVersion is that of a header that has to do with a bunker. An older program would take that for a copy.
	bunkerVersion = 4
	headerMagic   = "HFRLOG\r\n"
	headerFixed   = 20
	headerSlot    = 256 << 10
	mapStart      = 2 * headerSlot

	entriesPerPage = page/8 - 1
	maxMapPages    = 1024

	batchMagic = "HFRB"
	batchFixed = 64
	entrySize  = 24
	maxEntries = (page - batchFixed) / entrySize
	// maxZero is the longest range of one entry that zeroes.
	maxZero = 32 << 20

	flagZero  = 1
	flagUnmap = 2
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errBlank   = errors.New("there is no header")
	errTorn    = errors.New("the header is damaged")
	errNoBatch = errors.New("there is no whole batch")
)

func checksum(seed uint32, b []byte) uint32 { return crc32.Update(seed, castagnoli, b) }

// encodeHeader returns the bytes of a header. They count only in the volume that has this identity.
func encodeHeader(log ID, h *replicapb.Header) ([]byte, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(make([]byte, headerFixed), h)
	if err != nil {
		return nil, err
	}
	if len(b) > headerSlot {
		return nil, fmt.Errorf("the header has %d bytes, and there is room for %d", len(b), headerSlot)
	}
	copy(b, headerMagic)
	le.PutUint32(b[12:], formatVersion)
	if len(h.Lost)+len(h.Repair.GetKeptLost()) > 0 {
		le.PutUint32(b[12:], lostVersion)
	}
	if h.Pledge != nil {
		le.PutUint32(b[12:], pledgeVersion)
	}
	if h.Bunker || h.Replay != nil || len(h.Pledge.GetBunkers()) > 0 {
		le.PutUint32(b[12:], bunkerVersion)
	}
	le.PutUint32(b[16:], uint32(len(b)))
	le.PutUint32(b[8:], checksum(checksum(0, log[:]), b[12:]))
	return b, nil
}

func decodeHeader(log ID, b []byte) (*replicapb.Header, error) {
	if len(b) < headerFixed || !bytes.HasPrefix(b, []byte(headerMagic)) {
		return nil, errBlank
	}
	n := int64(le.Uint32(b[16:]))
	if n < headerFixed || n > int64(len(b)) || le.Uint32(b[8:]) != checksum(checksum(0, log[:]), b[12:n]) {
		return nil, errTorn
	}
	if version := le.Uint32(b[12:]); version < formatVersion || version > bunkerVersion {
		return nil, fmt.Errorf("the log has format %d, and this program reads %d: upgrade it", version, bunkerVersion)
	}
	h := &replicapb.Header{}
	if proto.Unmarshal(b[headerFixed:n], h) != nil || h.Applied == nil ||
		h.Circle.GetSize() <= 0 || h.Circle.Former <= 0 {
		return nil, errTorn
	}
	return h, nil
}

func encodeMapPage(log ID, number int, entries []int64, b []byte) {
	for i, changed := range entries {
		le.PutUint64(b[8+8*i:], uint64(changed))
	}
	le.PutUint32(b[4:], uint32(number))
	le.PutUint32(b, checksum(checksum(0, log[:]), b[4:page]))
}

func decodeMapPage(log ID, number int, entries []int64, b []byte) bool {
	if le.Uint32(b) != checksum(checksum(0, log[:]), b[4:page]) || le.Uint32(b[4:]) != uint32(number) {
		return false
	}
	for i := range entries {
		entries[i] = int64(le.Uint64(b[8+8*i:]))
	}
	return true
}

// A batchHeader is the first page of a batch.
type batchHeader []byte

func (h batchHeader) durable() int64   { return int64(le.Uint64(h[8:])) }
func (h batchHeader) offset() int64    { return int64(le.Uint64(h[16:])) }
func (h batchHeader) epoch() uint64    { return le.Uint64(h[24:]) }
func (h batchHeader) previous() uint32 { return le.Uint32(h[32:]) }
func (h batchHeader) length() int64    { return int64(le.Uint32(h[36:])) }
func (h batchHeader) writes() int64    { return int64(le.Uint64(h[40:])) }
func (h batchHeader) time() int64      { return int64(le.Uint64(h[48:])) }
func (h batchHeader) count() int       { return int(le.Uint32(h[56:])) }
func (h batchHeader) sum() uint32      { return le.Uint32(h[60:]) }

// shared is the checksum of what all members have alike.
func (h batchHeader) shared() uint32 {
	return checksum(checksum(0, h[16:60]), h[batchFixed:batchFixed+h.count()*entrySize])
}

func (h batchHeader) local(salt uint32) uint32 { return checksum(checksum(salt, h[8:16]), h[60:64]) }

// stamp a batch for one log: with its salt, and with how far that log is durable.
func (h batchHeader) stamp(salt uint32, durable int64) {
	le.PutUint64(h[8:], uint64(durable))
	le.PutUint32(h[4:], h.local(salt))
}

// whole reports whether the page is the header of a batch, in any log.
func (h batchHeader) whole() bool {
	return len(h) >= page && string(h[:4]) == batchMagic && h.count() > 0 && h.count() <= maxEntries &&
		h.sum() == h.shared()
}

// at reports whether the page is the header of the batch at an offset of the log that has this salt.
func (h batchHeader) at(offset int64, salt uint32) bool {
	return h.whole() && h.offset() == offset && le.Uint32(h[4:]) == h.local(salt)
}

// encodeBatch completes a batch whose data and entries are in place, and whose end lacks only its checksum.
func encodeBatch(b *batch, previous uint32) {
	h := batchHeader(b.data[:page])
	clear(h)
	copy(h, batchMagic)
	le.PutUint64(h[16:], uint64(b.from))
	le.PutUint64(h[24:], b.end.epoch().GetId())
	le.PutUint32(h[32:], previous)
	le.PutUint32(h[36:], uint32(len(b.data)))
	le.PutUint64(h[40:], uint64(b.end.writes))
	le.PutUint64(h[48:], uint64(b.end.time))
	le.PutUint32(h[56:], uint32(len(b.entries)))
	for i := range b.entries {
		e, to := &b.entries[i], h[batchFixed+i*entrySize:]
		if e.flags&flagZero == 0 {
			e.sum = checksum(0, e.in(b.data))
			clear(b.data[e.at+e.length : roundUpToPage(int64(e.at+e.length))])
		}
		le.PutUint32(to, e.volume)
		le.PutUint32(to[4:], e.length)
		le.PutUint64(to[8:], uint64(e.offset))
		le.PutUint32(to[16:], e.sum)
		le.PutUint32(to[20:], uint32(e.flags))
	}
	b.end.sum = h.shared()
	le.PutUint32(h[60:], b.end.sum)
}

// decodeEntries checks the batch with which data begins, and appends its entries.
func decodeEntries(data []byte, entries []entry) ([]entry, error) {
	h := batchHeader(data)
	if !h.whole() || h.length() > min(int64(len(data)), MaxData) {
		return nil, errNoBatch
	}
	at := int64(page)
	for i := range h.count() {
		from := h[batchFixed+i*entrySize:]
		e := entry{
			volume: le.Uint32(from), length: le.Uint32(from[4:]), offset: int64(le.Uint64(from[8:])),
			sum: le.Uint32(from[16:]), flags: uint8(le.Uint32(from[20:])), at: uint32(at),
		}
		zero := e.flags&flagZero != 0
		if !zero {
			at += roundUpToPage(int64(e.length))
		}
		switch {
		case e.length == 0 || e.length > maxZero || e.offset < 0 || e.offset > maxVolume || at > h.length(),
			e.volume == 0 && (zero || h.count() > 1),
			!zero && e.sum != checksum(0, e.in(data)):
			return nil, errNoBatch
		}
		entries = append(entries, e)
	}
	if at != h.length() {
		return nil, errNoBatch
	}
	return entries, nil
}

// decodeBatch returns the batch with which data begins, if it follows a mark. The batch does not keep the data.
func decodeBatch(data []byte, after mark) (*batch, error) {
	h := batchHeader(data)
	if !h.whole() || h.offset() != after.offset || h.previous() != after.sum {
		return nil, errNoBatch
	}
	entries, err := decodeEntries(data, make([]entry, 0, h.count()))
	if err != nil {
		return nil, err
	}
	b := &batch{from: after.offset, entries: entries}
	b.end = mark{
		offset: b.from + h.length(), sum: h.sum(), writes: h.writes(), time: h.time(), logContext: after.logContext,
	}
	if entries[0].volume == 0 {
		b.note = &replicapb.Note{}
		if proto.Unmarshal(entries[0].in(data), b.note) != nil {
			return nil, errNoBatch
		}
		b.end.logContext = after.logContext.after(b.note)
	}
	if b.end.epoch().GetId() != h.epoch() {
		return nil, errNoBatch
	}
	return b, nil
}
