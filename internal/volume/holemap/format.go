package holemap

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// The map is read and written in pages. Each sector of a page can be checked alone, since a crash may tear the page.
const (
	pageSize       = 4096
	sectorSize     = 512
	sectorsPerPage = pageSize / sectorSize

	sumAt      = 4
	idAt       = 8
	numberAt   = 16
	sequenceAt = 24
	bitsAt     = 32

	bitBytes      = sectorSize - bitsAt
	chunksPerPage = sectorsPerPage * bitBytes * 8

	magic = "HFH1"
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// bits has a 1 for each chunk of a page that is a hole.
type bits [sectorsPerPage * bitBytes]byte

func (b *bits) isHole(chunk int) bool { return b[chunk/8]&(1<<(chunk%8)) != 0 }

// A chunks is a range of the chunks of one page.
type chunks struct{ from, to int }

func (c chunks) overlaps(other chunks) bool { return c.from < other.to && other.from < c.to }

func (b *bits) set(c chunks, hole bool) {
	for i := c.from; i < c.to; i++ {
		b[i/8] &^= 1 << (i % 8)
		if hole {
			b[i/8] |= 1 << (i % 8)
		}
	}
}

// run returns the first chunk of a range that is not as asked, or the range's end.
func (b *bits) run(c chunks, hole bool) int {
	i := c.from
	for i < c.to && b.isHole(i) == hole {
		i++
	}
	return i
}

func (b *bits) all(c chunks, hole bool) bool { return b.run(c, hole) >= c.to }

// encode a page.
func encode(to []byte, id uint64, page int64, sequence uint64, b *bits) {
	for i := range sectorsPerPage {
		s := to[i*sectorSize:][:sectorSize]
		copy(s, magic)
		le.PutUint64(s[idAt:], id)
		le.PutUint64(s[numberAt:], uint64(page)*sectorsPerPage+uint64(i))
		le.PutUint64(s[sequenceAt:], sequence)
		copy(s[bitsAt:], b[i*bitBytes:])
		le.PutUint32(s[sumAt:], crc32.Checksum(s[idAt:], castagnoli))
	}
}

// The ranks of sectors. A good one has its sequence number, which is 1 or more.
const (
	unreadable = -2
	unwritten  = -1
	// damaged ranks above unwritten: somebody has written there, so the other copy should have something, too.
	damaged = 0
)

// rank one copy of a sector. Of two copies the higher one counts.
func rank(s []byte, id uint64, number int64) int64 {
	switch {
	case [sectorSize]byte(s) == [sectorSize]byte{}:
		return unwritten
	case string(s[:sumAt]) != magic || le.Uint32(s[sumAt:]) != crc32.Checksum(s[idAt:], castagnoli):
		return damaged
	case le.Uint64(s[numberAt:]) != uint64(number):
		return damaged
	case le.Uint64(s[idAt:]) != id: // of a map that the disk had before
		return unwritten
	}
	return max(int64(le.Uint64(s[sequenceAt:])), damaged)
}

// A reading is what the two copies of a page say together.
type reading struct {
	bits     bits
	sequence uint64
	// differ is true if the copies are not alike.
	differ bool
	// faulty is true if one of them is damaged or unreadable. Copies that only differ are the result of a crash.
	faulty bool
}

// decode a page. A copy that could not be read is nil. It returns false if neither copy tells what a sector says.
func decode(copies [2][]byte, c Config, page int64) (r reading, ok bool) {
	for i := range sectorsPerPage {
		ranks := [2]int64{unreadable, unreadable}
		for n, data := range copies {
			if data != nil {
				ranks[n] = rank(data[i*sectorSize:][:sectorSize], c.ID, page*sectorsPerPage+int64(i))
			}
		}
		r.differ = r.differ || ranks[0] != ranks[1]
		r.faulty = r.faulty || slices.Contains(ranks[:], damaged) || slices.Contains(ranks[:], unreadable)
		best := 0
		if ranks[1] > ranks[0] {
			best = 1
		}
		switch ranks[best] {
		case damaged, unreadable:
			return r, false
		case unwritten:
			r.bits.set(chunks{i * bitBytes * 8, (i + 1) * bitBytes * 8}, c.Empty)
		default:
			copy(r.bits[i*bitBytes:], copies[best][i*sectorSize+bitsAt:][:bitBytes])
			r.sequence = max(r.sequence, uint64(ranks[best]))
		}
	}
	return r, true
}
