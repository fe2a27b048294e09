package snapshot

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// leastDiscard is the fewest pages that are worth a request.
const leastDiscard = 16

// noteDiscardable remembers where a commit frees the pages of deleted snapshots. A crash forgets that, and loses only a
// hint.
func (t *commit) noteDiscardable() {
	c := t.cache
	note := func(group int64) {
		if i, known := slices.BinarySearch(c.discardGroups, group); !known {
			c.discardGroups = slices.Insert(c.discardGroups, i, group)
		}
	}
	for i := 0; c.header.Sweeping && i < len(t.freed); i++ {
		note(int64(t.freed[i]) / groupSlots)
	}
	for i := 0; len(t.rows) == 0 && i < len(c.space.groups); i++ {
		note(int64(i))
	}
}

// discardFree discards the free pages of one group. It runs as a commit, so nobody reads or takes them meanwhile (S8).
func (c *cache) discardFree(*commit) error {
	first := c.discardGroups[0] * groupSlots
	c.discardGroups = c.discardGroups[1:]
	var t transfer
	from := max(first+2, 2+2*cacheHeaderPages)
	end := min(first+groupSlots, c.slots())
	for slot := from; slot <= end; slot++ {
		if slot < end && !c.space.has(slot) {
			continue
		}
		if slot-from >= leastDiscard {
			t.add(part{block.Zero, block.Unmap | block.Fast | block.Hint, from * page, (slot - from) * page, nil})
		}
		from = slot + 1
	}
	if errors.Is(c.run(c.volume.home, &t), block.ErrNotFast) { // the next commit meets any other error again
		c.discardGroups = nil
	}
	return nil
}
