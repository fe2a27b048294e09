package fuse

import (
	"encoding/binary"
	"syscall"
)

// The kernel's protocol, version 7. Numbers are in the machine's byte order.
// Names are those of linux/fuse.h without their prefix.
const (
	major = 7
	// minor that this package speaks: all that it uses was there at 7.40 (FUSE_HAS_RESEND) or before.
	minor = 40
)

// Operations.
const (
	opLookup      = 1
	opForget      = 2
	opGetattr     = 3
	opSetattr     = 4
	opOpen        = 14
	opRead        = 15
	opWrite       = 16
	opStatfs      = 17
	opRelease     = 18
	opFsync       = 20
	opInit        = 26
	opInterrupt   = 36
	opDestroy     = 38
	opBatchForget = 42
	opFallocate   = 43
)

// Flags of INIT.
const (
	initAsyncRead = 1 << 0
	initBigWrites = 1 << 5
	initAsyncDIO  = 1 << 15
	initMaxPages  = 1 << 22
	initExt       = 1 << 30
	initHasResend = 1 << 39
)

// Flags of OPEN's answer.
const (
	openDirectIO             = 1 << 0
	openParallelDirectWrites = 1 << 6
)

// Notifications have a number where answers have an error, and no unique number.
const (
	notifyInvalInode = 2
	notifyStore      = 4
	notifyResend     = 7
)

// The kernel numbers its requests in steps of two. An interrupt has the number of its request, and this bit.
const (
	uniqueStep   = 2
	interruptBit = 1
)

// Modes of fallocate(2).
const (
	fallocKeepSize  = 1
	fallocPunchHole = 2
	fallocZeroRange = 16
)

// Sizes in bytes.
const (
	inHeaderSize  = 40
	outHeaderSize = 16
	writeInSize   = 40
	attrSize      = 88
	entryOutSize  = 40 + attrSize
	attrOutSize   = 16 + attrSize
	openOutSize   = 16
	writeOutSize  = 8
	statfsOutSize = 80
	initOutSize   = 64
)

var order = binary.NativeEndian

// header of a request.
type header struct {
	length uint32
	op     uint32
	unique uint64
	node   uint64
}

func parseHeader(b []byte) header {
	return header{length: order.Uint32(b), op: order.Uint32(b[4:]), unique: order.Uint64(b[8:]), node: order.Uint64(b[16:])}
}

// putOut writes the header of an answer of n bytes after it.
func putOut(b []byte, unique uint64, err syscall.Errno, n int) {
	order.PutUint32(b, uint32(outHeaderSize+n))
	order.PutUint32(b[4:], uint32(-int32(err)))
	order.PutUint64(b[8:], unique)
}

// attributes of a node.
type attributes struct {
	node      uint64
	size      int64
	blockSize int
	directory bool
	readOnly  bool
}

func (a attributes) put(b []byte) {
	clear(b[:attrSize])
	mode, links := uint32(syscall.S_IFREG|0o600), uint32(1)
	if a.readOnly {
		mode = syscall.S_IFREG | 0o400
	}
	if a.directory {
		mode, links = syscall.S_IFDIR|0o500, 2
	}
	order.PutUint64(b, a.node)
	order.PutUint64(b[8:], uint64(a.size))
	order.PutUint64(b[16:], uint64(a.size)/512)
	order.PutUint32(b[60:], mode)
	order.PutUint32(b[64:], links)
	order.PutUint32(b[80:], uint32(a.blockSize))
}

// forever is how long the kernel may keep names and attributes: until it is told otherwise.
const forever = 1 << 32

func putEntryOut(b []byte, a attributes) {
	clear(b[:40])
	order.PutUint64(b, a.node)
	order.PutUint64(b[16:], forever)
	order.PutUint64(b[24:], forever)
	a.put(b[40:])
}

func putAttrOut(b []byte, a attributes) {
	clear(b[:16])
	order.PutUint64(b, forever)
	a.put(b[16:])
}

// putStatfsOut: the loop driver takes the block size for the granularity of discards, and allows none without an answer.
func putStatfsOut(b []byte, size int64, blockSize int) {
	clear(b[:statfsOutSize])
	order.PutUint64(b, uint64(size)/uint64(blockSize))
	order.PutUint32(b[40:], uint32(blockSize))
	order.PutUint32(b[44:], 255)
	order.PutUint32(b[48:], uint32(blockSize))
}

// span is what READ and WRITE begin with.
type span struct {
	offset uint64
	size   uint32
	flags  uint32
}

func parseSpan(b []byte) span {
	return span{offset: order.Uint64(b[8:]), size: order.Uint32(b[16:]), flags: order.Uint32(b[32:])}
}

// putInitOut answers a kernel that offered flags.
func putInitOut(b []byte, theirMinor uint32, offered uint64, maxWrite int) {
	clear(b[:initOutSize])
	flags := offered & (initAsyncRead | initBigWrites | initAsyncDIO | initMaxPages | initExt | initHasResend)
	order.PutUint32(b, major)
	order.PutUint32(b[4:], min(theirMinor, minor))
	order.PutUint32(b[12:], uint32(flags))
	order.PutUint16(b[16:], maxBackground)
	order.PutUint16(b[18:], maxBackground)
	order.PutUint32(b[20:], uint32(maxWrite))
	order.PutUint32(b[24:], 1)
	order.PutUint16(b[28:], uint16(maxWrite/pageSize))
	order.PutUint32(b[32:], uint32(flags>>32))
}
