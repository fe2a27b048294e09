package repo

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
)

// A volume is a tree of a fixed height. Level 0 has its chunks, and a node has the references to its children.
const (
	// ChunkSize is small, because an increment sends a whole chunk for each write.
	ChunkSize = 16 << 10
	fanOut    = 64
	height    = 6
	// leafSpan is what a node of level 1 covers.
	leafSpan = ChunkSize * fanOut
	// MostBytes is the size of the largest volume.
	MostBytes = 1 << 50
	// spreadLevel is that of the nodes whose children go to several lanes.
	spreadLevel = 3

	refSize  = sha256.Size + packIDSize + 4 + 4
	nodeSize = fanOut * refSize
	// mostStored bounds a chunk or node after compression.
	mostStored = ChunkSize + 1024
)

// spanOf is the number of a volume's bytes below a chunk or node.
func spanOf(level int) int64 { return ChunkSize << (6 * level) }

// A ref says what a chunk or node is, and where it lies. The zero value stands for a hole.
type ref struct {
	name           [sha256.Size]byte
	pack           packID
	offset, length uint32
}

func (r ref) isHole() bool { return r.length == 0 }

func (r ref) appendTo(b []byte) []byte {
	b = append(b, r.name[:]...)
	b = append(b, r.pack[:]...)
	b = binary.LittleEndian.AppendUint32(b, r.offset)
	return binary.LittleEndian.AppendUint32(b, r.length)
}

func decodeRef(b []byte) ref {
	return ref{
		name:   [sha256.Size]byte(b),
		pack:   packID(b[sha256.Size:]),
		offset: binary.LittleEndian.Uint32(b[refSize-8:]),
		length: binary.LittleEndian.Uint32(b[refSize-4:]),
	}
}

func (r ref) text() string { return hex.EncodeToString(r.appendTo(nil)) }

func parseRef(text string) (ref, error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != refSize {
		return ref{}, errors.New("the root of a volume is invalid")
	}
	return decodeRef(b), nil
}

type node [fanOut]ref

func (n *node) encode() []byte {
	b := make([]byte, 0, nodeSize)
	for _, r := range n {
		b = r.appendTo(b)
	}
	return b
}

func decodeNode(b []byte) (n node) {
	for i := range n {
		n[i] = decodeRef(b[i*refSize:])
	}
	return n
}
