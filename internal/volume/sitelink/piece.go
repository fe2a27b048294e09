package sitelink

import (
	"encoding/binary"
	"fmt"
)

// The frames of a link form one stream of bytes. It travels in numbered pieces, each over any of the connections.
const (
	headerSize = 16
	// maxPiece leaves room in a buffer for the header, and for what TLS adds.
	maxPiece   = 120 << 10
	bufferSize = 128 << 10
)

// kind of a piece.
type kind uint32

const (
	kindPlain kind = iota + 1
	kindLZ4
	kindZstd
	kindChosen
	kindPing
	kindPong
	kindBye
)

// numbered pieces are parts of the stream.
func (k kind) numbered() bool { return kindPlain <= k && k <= kindZstd }

type header struct {
	kind kind
	// number of a part of the stream, from 0, or the microseconds of a ping. It wraps.
	number uint32
	// length of what follows, and of that after decompression.
	length, plain uint32
}

func (h header) put(b []byte) {
	binary.LittleEndian.PutUint32(b, uint32(h.kind))
	binary.LittleEndian.PutUint32(b[4:], h.number)
	binary.LittleEndian.PutUint32(b[8:], h.length)
	binary.LittleEndian.PutUint32(b[12:], h.plain)
}

func readHeader(b []byte) header {
	at := func(i int) uint32 { return binary.LittleEndian.Uint32(b[i:]) }
	return header{kind(at(0)), at(4), at(8), at(12)}
}

// check a header that has arrived: K4.
func (h header) check() error {
	if h.kind < kindPlain || h.kind > kindBye || h.kind == kindChosen ||
		h.length > h.plain || h.plain > maxPiece || h.kind == kindPlain && h.length != h.plain {
		return fmt.Errorf("the other side has sent a piece of kind %d with %d bytes for %d, which the protocol forbids",
			h.kind, h.length, h.plain)
	}
	return nil
}
