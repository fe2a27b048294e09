package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

var errUnloaded = fmt.Errorf("%w: the snapshot cache has failed", block.ErrGone)

// cache is a volume that stores blocks for moments and views.
type cache struct {
	*Set
	volume *Volume
	// loaded is true while header, rows and space are known to match the disks. A commit that fails to write clears it.
	loaded bool
	// workErr is why the last step of maintain has failed, or nil.
	workErr error
	// needsReconcile asks maintain to drop the rows that no moment needs.
	needsReconcile bool

	header  cacheHeader
	rows    []row
	space   space
	headers doubleHeader

	// committing is held by whoever loads, changes or repairs the cache's header and bitmaps.
	committing fiber.Lock
	// commits counts the states that the cache has had. A view that sees it change asks the index again (S4).
	commits int
	// readers counts the reads under way, by the parity of commits when they began. A commit waits for those of the
	// state before the present one (S8).
	readers [2]int
	// swept is the key at which the sweep goes on.
	swept key
	// kept is the last key before swept that the sweep has kept.
	kept key
	// roomWaiters counts the fibers that wait for free pages.
	roomWaiters int
	// level is how many twentieths of the cache were used at the last measurement.
	level int64
	// discardGroups lists, in order, the groups in which deleted snapshots have freed pages that are not discarded yet.
	discardGroups []int64
	// written has the regions of each row that is touched.
	written map[uint64]*writtenRegions
	// goal is the length to which the table wants the cache to shrink, or 0.
	goal int64
	// goals counts the changes of goal, so that work for an earlier one proves nothing.
	goals int
	// fits is true once nothing behind the goal is used or read. Only then may the cache shrink (S13).
	fits bool
}

func newCache(v *Volume) *cache {
	c := &cache{Set: v.set, volume: v}
	c.headers = doubleHeader{
		envelope: envelope{Magic: cacheMagic, Volume: v.id},
		set:      v.set, device: v.home, at: 2 * page, each: cacheHeaderPages * page,
	}
	c.Spawn(c.maintain)
	c.Spawn(c.shrinker)
	return c
}

// maintain loads the cache, and frees what nobody needs.
func (c *cache) maintain() {
	for {
		c.Until(func() bool {
			hasWork := !c.loaded || c.needsReconcile || c.header.Sweeping || len(c.discardGroups) > 0
			return c.volume.closed != nil || hasWork
		})
		var err error
		switch {
		case c.volume.closed != nil:
			return
		case !c.loaded:
			err = c.load()
		case c.needsReconcile:
			err = c.commit(c.dropUnwanted)
		case c.header.Sweeping:
			err = c.sweep()
		default:
			err = c.commit(c.discardFree)
		}
		if (err == nil) != (c.workErr == nil) {
			c.Changed(c.volume.id)
		}
		c.workErr = err
		if err != nil {
			c.Sleep(retry)
		}
	}
}

func (c *cache) load() error {
	defer c.Lock(&c.committing)()
	c.Until(func() bool { return c.readers == [2]int{} })
	body, err := c.headers.read()
	if err != nil {
		return err
	}
	if body == nil {
		body = pack(cacheHeader{})
	}
	var sides []byte
	if c.header, c.rows, sides, err = decodeCache(body); err != nil {
		return err
	}
	// The other copy may name pages that are free in this one.
	if err := cmp.Or(c.headers.write(body), c.loadSpace(sides)); err != nil {
		return err
	}
	c.loaded = true
	c.needsReconcile = true
	c.swept = key{}
	c.kept = key{}
	c.commits++
	c.listWritten()
	c.tellSources()
	c.reportUsage()
	return nil
}

func (c *cache) tellSources() {
	for _, s := range c.sources {
		s.needsReconcile = s.needsReconcile || s.cache() == c
	}
}

// room is the free pages.
func (c *cache) room() int64 { return c.slots() - overhead(c.slots()) - c.space.used }

func (c *cache) usedBytes() int64 {
	return min((overhead(c.slots())+c.space.used+reserve)*page, c.volume.length())
}

// reportUsage reports a change when the used space falls by a twentieth, or rises by one in the upper half.
func (c *cache) reportUsage() {
	level := 20 * c.usedBytes() / (c.slots() * page)
	if level < c.level || level > c.level && level >= 10 {
		c.Changed(c.volume.id)
	}
	c.level = level
}

// awaitRoom for a while.
func (c *cache) awaitRoom() {
	room := c.room()
	busy := c.needsReconcile || c.header.Sweeping
	c.roomWaiters++
	if !busy {
		c.Changed(c.volume.id)
	}
	c.Within(retry, func() bool { return c.room() > room || busy && !c.needsReconcile && !c.header.Sweeping })
	c.roomWaiters--
}

func rowIndex(rows []row, id uint64) int {
	return slices.IndexFunc(rows, func(r row) bool { return r.ID == id })
}

// rowOf a moment, or why the cache can't serve it.
func (c *cache) rowOf(m *moment) (row, reason) {
	switch i := rowIndex(c.rows, m.ID); {
	case i < 0:
		return row{}, cacheDropped
	case c.rows[i].Serial < m.Serial:
		return row{}, cacheLost
	default:
		return c.rows[i], 0
	}
}

func (c *cache) register(rows []row) error {
	return c.commit(func(t *commit) error {
		t.rows = append(t.rows, rows...)
		if len(t.rows) > maxRows {
			return fmt.Errorf("a cache can hold at most %d snapshots: delete one", maxRows)
		}
		slices.SortStableFunc(t.rows, func(a, b row) int { return cmp.Compare(a.Number, b.Number) })
		return nil
	})
}

// save those old blocks of a source that its moments lack. Moments that the cache has lost break.
func (c *cache) save(s *source, moments []*moment, items []item) error {
	err := c.commit(func(t *commit) error {
		var newest row
		for _, m := range moments {
			if r, why := c.rowOf(m); why != 0 {
				s.breakOne(m, why)
			} else if m.whole() {
				newest = r
				t.rows[rowIndex(t.rows, m.ID)].Serial++
			}
		}
		if newest.ID == 0 {
			return nil
		}
		entries := make([]entry, len(items))
		lacking := make([]item, 0, len(items))
		for i, it := range items {
			entries[i].key = keyOf(newest.Family, it.block, newest.Number)
		}
		if err := c.lookup(entries); err != nil {
			return err
		}
		for i, e := range entries {
			if !e.present {
				lacking = append(lacking, items[i])
			}
		}
		return t.put(newest.Family, newest.Number, lacking)
	})
	for _, m := range moments {
		if r, _ := c.rowOf(m); err == nil && m.whole() {
			m.Serial = r.Serial
			s.edits++
		}
	}
	return err
}

// holder returns a moment and its source. Both are nil if the source is not served, or has forgotten the moment.
func (s *Set) holder(id uint64) (*source, *moment) {
	for _, source := range s.sources {
		if m := source.moment(id); m != nil {
			return source, m
		}
	}
	return nil, nil
}

// dropUnwanted rows. A source that is served knows best; the table speaks for the others.
func (c *cache) dropUnwanted(t *commit) error {
	c.needsReconcile = false
	for i, r := range slices.Backward(c.rows) {
		wanted := slices.ContainsFunc(c.volume.table.Cache.Kept, func(k *tablepb.Kept) bool { return k.Moment == r.ID })
		if _, m := c.holder(r.ID); m != nil {
			wanted = m.needed()
		}
		if !wanted {
			t.drop(i)
		}
	}
	return nil
}

// sweep some leaves. A saved block stays if a moment reads it: one that is newer than the block's entry before.
func (c *cache) sweep() error {
	var swept, kept key
	err := c.commit(func(t *commit) error {
		swept = c.swept
		kept = c.kept
		t.spare = 0
		n, err := c.scan(swept)
		if err != nil {
			return err
		}
		t.header.Sweeping = n.len() > 0
		var gone []entry
		for i := range n.len() {
			k := n.key(i)
			if r := t.ownerOf(k); r == nil || k.sameBlock(kept) && r.Number <= kept.number() {
				gone = append(gone, entry{key: k})
			} else {
				kept = k
			}
			swept = k.next()
		}
		return t.change(gone)
	})
	if err == nil {
		c.swept, c.kept = swept, kept
	}
	if errors.Is(err, errDamaged) {
		c.markAllSuspect()
	}
	return err
}

// reading keeps the pages of the present state from being used again, until done is called.
func (c *cache) reading() (done func()) {
	readers := &c.readers[c.commits%2]
	*readers++
	return func() { *readers-- }
}

// readBlocks reads those blocks that the cache has into b, which begins with block first. It returns the others.
func (c *cache) readBlocks(owner uint64, number uint32, blocks []int64, b []byte, first int64) ([]int64, error) {
	if !c.loaded {
		return nil, errUnloaded
	}
	defer c.reading()()
	entries := make([]entry, len(blocks))
	for i, n := range blocks {
		entries[i].key = keyOf(owner, n, number)
	}
	if err := c.lookup(entries); err != nil {
		return nil, err
	}
	t := checkedTransfer()
	var others []int64
	for _, e := range entries {
		switch p := pageOf(b, e.block()-first); {
		case !e.present:
			others = append(others, e.block())
		case e.Slot == slotZero:
			clear(p)
		case e.Slot == slotUnreadable:
			return nil, fmt.Errorf("%w: the source could not read byte %d to save it", block.ErrIO, e.block()*page)
		default:
			t.read(p, int64(e.Slot)*page)
		}
	}
	if err := c.run(c.volume.home, &t); err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !e.hasData() {
			continue
		}
		if err := c.verify(pageOf(b, e.block()-first), e.ref); err != nil {
			return nil, fmt.Errorf("snapshot cache: %w", err)
		}
	}
	return others, nil
}
