package fscompare

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"unsafe"
)

const (
	block    = 4096
	mebibyte = 1 << 20
)

// aligned returns memory that O_DIRECT accepts.
func aligned(length int) []byte {
	b := make([]byte, length+block)
	skip := int(-uintptr(unsafe.Pointer(&b[0])) % block)
	return b[skip : skip+length]
}

// pattern has no zeroes, and its period is a prime. So holes and shifted pages both show.
func pattern(length, mark int) []byte {
	const period = 251
	b := aligned(length)
	for i := range min(length, period) {
		b[i] = byte(1 + (mark+i)%period)
	}
	for done := period; done < length; done *= 2 {
		copy(b[done:], b[:done])
	}
	return b
}

// pieces cuts b into that many at most.
func pieces(b []byte, count int) (all [][]byte) {
	for size := max(1, len(b)/count); count > 1 && len(b) > size; count-- {
		all = append(all, b[:size])
		b = b[size:]
	}
	return append(all, b)
}

func digest(b []byte) string {
	return fmt.Sprintf("%d bytes, %d zeroes, crc %08x", len(b), bytes.Count(b, []byte{0}), crc32.ChecksumIEEE(b))
}

// readWith gives a buffer to read, and describes what that has put there.
func readWith(length int, read func([]byte) (int, error)) (any, error) {
	b := aligned(length)
	n, err := read(b)
	if err != nil {
		return nil, err
	}
	return digest(b[:n]), nil
}
