package snapshot

import (
	"math/bits"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
)

const (
	// groupSlots are the pages that one bitmap stands for. The first two of them are its copies.
	groupSlots = page * 8
	// cacheHeaderPages of each copy of the header, which follow the first bitmaps.
	cacheHeaderPages = 8
	// reserve is the pages that a sweep needs in order to free any.
	reserve = scanLeaves + 16
)

// space knows which pages of a cache are used. Groups are added as they are needed.
type space struct {
	groups []*group
	// used counts the pages that hold blocks or nodes. It equals the number of bits that are set in groups.
	used int64
	// next is the page at which the search goes on, so that neighbours in time are neighbours on disk.
	next int64
}

type group struct {
	bits []byte
	// side says which of the bitmap's two copies counts. A commit writes the other one.
	side byte
	sum  uint32
	// dirty is true if the next commit must write the bitmap.
	dirty bool
}

// overhead is the pages that a cache of so many has for headers and bitmaps.
func overhead(slots int64) int64 { return 2*cacheHeaderPages + 2*((slots+groupSlots-1)/groupSlots) }

func (s *space) group(slot int64) *group {
	for int64(len(s.groups)) <= slot/groupSlots {
		s.groups = append(s.groups, &group{bits: make([]byte, page), dirty: true})
	}
	return s.groups[slot/groupSlots]
}

// take a free page. The caller knows that there is one.
func (s *space) take(slots int64) uint32 {
	for ; ; s.next++ {
		if s.next >= slots || s.next == 0 {
			s.next = 2 + 2*cacheHeaderPages
		}
		i := s.next % groupSlots
		if i < 2 {
			continue
		}
		if b := s.group(s.next).bits; order.Uint64(b[i/64*8:]) == 1<<64-1 {
			s.next |= 63
		} else if b[i/8]>>(i%8)&1 == 0 {
			s.use(uint32(s.next))
			return uint32(s.next)
		}
	}
}

func (s *space) has(slot int64) bool {
	return slot/groupSlots < int64(len(s.groups)) && s.group(slot).bits[slot%groupSlots/8]>>(slot%8)&1 != 0
}

func (s *space) use(slot uint32) {
	g := s.group(int64(slot))
	g.bits[slot%groupSlots/8] |= 1 << (slot % 8)
	g.dirty = true
	s.used++
}

func (s *space) release(slots []uint32) {
	for _, slot := range slots {
		invariant.Check(s.has(int64(slot)), "snapshot: only a used page is freed (S8)")
		g := s.group(int64(slot))
		g.bits[slot%groupSlots/8] &^= 1 << (slot % 8)
		g.dirty = true
		s.used--
	}
}

func (g *group) offset(number int) int64 { return (int64(number)*groupSlots + int64(g.side&1)) * page }

// loadSpace reads the bitmaps, or makes them anew from the index if they are damaged.
func (c *cache) loadSpace(sides []byte) error {
	c.space = space{}
	b := c.Loop.Alloc(depth * page)
	defer c.Loop.Free(b)
	good, sums := true, uint32(0)
	for first := 0; first < len(sides); first += depth {
		t := checkedTransfer()
		for i := first; i < min(first+depth, len(sides)); i++ {
			g := c.space.group(int64(i) * groupSlots)
			g.side, g.dirty = sides[i], false
			t.read(pageOf(b, i-first), g.offset(i))
		}
		good = c.run(c.volume.home, &t) == nil && good
		for i, g := range c.space.groups[first:] {
			copy(g.bits, pageOf(b, i))
			g.sum = sum(g.bits)
			sums = sums*31 + g.sum
			for _, x := range g.bits {
				c.space.used += int64(bits.OnesCount8(x))
			}
		}
	}
	if good && sums == c.header.Bitmaps {
		return nil
	}
	c.space.used = 0
	for _, g := range c.space.groups {
		clear(g.bits)
		g.dirty = true
	}
	return c.walk(c.header.top(), c.header.Height, func(r ref) { c.space.use(r.Slot) })
}
