package snapshot

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

var errFull = fmt.Errorf("%w: the snapshot cache is full", block.ErrNoSpace)

// commit is one atomic change of a cache. It writes to free pages only, flushes, and then writes the header.
type commit struct {
	cache  *cache
	header cacheHeader
	rows   []row
	// spare is how many pages the commit must leave free.
	spare int64

	// taken lists the pages that the commit has allocated. They are released if its edit fails.
	taken []uint32
	// freed lists the pages that only the old state uses. The commit itself never reuses them (S8).
	freed  []uint32
	writes transfer
	// buffer holds the nodes and bitmaps that wait in writes.
	buffer []byte
	// buffered counts the pages of buffer that are in use.
	buffered int
	// scratch keeps memory for merge, by level.
	scratch map[uint8]node
	// owner is what ownerOf has returned for counted.
	owner   *row
	counted key
}

// item is a block on its way into a cache.
type item struct {
	block int64
	// data is nil if the block could not be read.
	data []byte
}

// commit what edit does, if anything.
func (c *cache) commit(edit func(*commit) error) error {
	defer c.Lock(&c.committing)()
	// Those who read the state before the last one may be at pages that are free now (S8).
	c.Until(func() bool { return c.readers[(c.commits+1)%2] == 0 })
	if !c.loaded {
		return errUnloaded
	}
	t := &commit{cache: c, header: c.header, rows: slices.Clone(c.rows), spare: reserve, scratch: map[uint8]node{}}
	t.buffer = c.Loop.Alloc(min(longest, c.Memory/16))
	defer c.Loop.Free(t.buffer)
	if err := edit(t); err != nil {
		c.space.release(t.taken)
		return err
	}
	if t.header == c.header && slices.Equal(t.rows, c.rows) {
		return nil
	}
	if err := t.write(); err != nil {
		c.loaded = false // only the disks know which state counts
		return err
	}
	if len(t.rows) < len(c.rows) {
		c.swept, c.kept = key{}, key{}
		c.tellSources()
		maps.DeleteFunc(c.written, func(id uint64, _ *writtenRegions) bool { return rowIndex(t.rows, id) < 0 })
	}
	c.header, c.rows = t.header, t.rows
	c.commits++
	c.reportUsage()
	return nil
}

func (t *commit) write() error {
	c := t.cache
	t.noteDiscardable()
	c.space.release(t.freed)
	if len(t.rows) == 0 { // nothing is left to sweep for, or to be damaged
		t.header = cacheHeader{}
		c.space = space{}
		c.nodes.young = nil
		c.nodes.old = nil
	}
	t.check()
	var sides []byte
	t.header.Bitmaps = 0
	for i, g := range c.space.groups {
		if g.dirty {
			p, err := t.page()
			if err != nil {
				return err
			}
			copy(p, g.bits)
			g.side = g.side ^ 1
			g.sum = sum(p)
			g.dirty = false
			t.writes.write(p, g.offset(i), 0)
		}
		sides = append(sides, g.side)
		t.header.Bitmaps = t.header.Bitmaps*31 + g.sum
	}
	if err := c.run(c.volume.home, &t.writes); err != nil {
		return err
	}
	if err := c.flush(c.volume.home); err != nil {
		return err
	}
	t.header.Groups, t.header.Rows = uint16(len(sides)), uint16(len(t.rows))
	return c.headers.write(pack(t.header, t.rows, sides))
}

// page returns memory for one write.
func (t *commit) page() (p []byte, err error) {
	if t.buffered == len(t.buffer)/page {
		err = t.cache.run(t.cache.volume.home, &t.writes)
		t.writes, t.buffered = transfer{}, 0
	}
	t.buffered++
	return pageOf(t.buffer, t.buffered-1), err
}

// place a page in a free slot.
func (t *commit) place(p []byte) (ref, error) {
	c := t.cache
	if c.room() <= t.spare {
		return ref{}, errFull
	}
	slot := c.space.take(c.slots())
	invariant.Check(int64(slot) < c.slots(), "snapshot: a cache takes no page behind its end or its goal (S13)")
	t.taken = append(t.taken, slot)
	t.writes.write(p, int64(slot)*page, 0)
	return ref{slot, sum(p)}, nil
}

func (t *commit) free(r ref) {
	if r.hasData() {
		t.freed = append(t.freed, r.Slot)
	}
}

// put items, which are sorted by block.
func (t *commit) put(owner uint64, number uint32, items []item) (err error) {
	entries := make([]entry, len(items))
	for i, it := range items {
		e := entry{key: keyOf(owner, it.block, number), present: true}
		if it.data == nil {
			e.Slot = slotUnreadable
		} else if !isZero(it.data) {
			if e.ref, err = t.place(it.data); err != nil {
				return err
			}
		}
		entries[i] = e
	}
	return t.change(entries)
}

// ownerOf an entry: its view, or the newest moment that may read it. Rows of one family are in the order of their
// numbers.
func (t *commit) ownerOf(k key) *row {
	k = keyOf(k.owner(), 0, k.number())
	if k != t.counted {
		t.counted, t.owner = k, nil
		for i, r := range t.rows {
			writtenToView := k.number() == 0 && r.ID == k.owner()
			savedForMoment := r.Family == k.owner() && r.Number <= k.number()
			if writtenToView || savedForMoment {
				t.owner = &t.rows[i]
			}
		}
	}
	return t.owner
}

func (t *commit) account(k key, r ref, blocks int) {
	switch owner := t.ownerOf(k); {
	case owner == nil || !r.hasData():
	case k.number() == 0:
		owner.Written += uint32(blocks)
	default:
		owner.Saved += uint32(blocks)
	}
}

// drop a row. Its blocks are the next older moment's, until the sweep finds that it does not need them.
func (t *commit) drop(i int) {
	r := t.rows[i]
	t.rows = slices.Delete(t.rows, i, i+1)
	t.counted = key{}
	t.header.Sweeping = true
	if heir := t.ownerOf(keyOf(r.Family, 0, r.Number)); heir != nil {
		heir.Saved += r.Saved
	}
}
