package snapshot

import (
	"errors"
	"time"
)

const (
	// mostMoved pages make one commit, for which sources may be waiting.
	mostMoved = 256
	// shrinkAgain is the pause after pages could not be moved.
	shrinkAgain = 5 * time.Second
)

var errGoal = errors.New("the cache does not fit into its goal")

// slots that the cache may use. While its table names a goal, it takes none behind that: S13.
func (c *cache) slots() int64 {
	if goal := c.volume.table.Cache.Goal; goal > 0 {
		return min(goal, c.volume.length()) / page
	}
	return c.volume.length() / page
}

// retable notes a table's goal. What was proven for another one no longer holds.
func (c *cache) retable(goal int64) {
	if goal != c.goal {
		c.goal, c.fits = goal, false
		c.goals++
	}
}

// shrinker moves all pages before the goal, whenever there is one.
func (c *cache) shrinker() {
	for {
		c.Until(func() bool { return c.volume.closed != nil || c.loaded && c.goal > 0 && !c.fits })
		if c.volume.closed != nil {
			return
		}
		goals := c.goals
		err := c.compact(goals)
		switch {
		case goals != c.goals:
		case err != nil:
			c.Within(shrinkAgain, func() bool { return goals != c.goals })
		default:
			c.fits = true
			c.Changed(c.volume.id)
		}
	}
}

func (c *cache) compact(goals int) error {
	b := c.Loop.Alloc(min(mostMoved*page, c.Memory/16/page*page))
	defer c.Loop.Free(b)
	for from, more := (key{}), true; more; {
		err := c.commit(func(t *commit) (err error) {
			if goals != c.goals {
				return errGoal
			}
			from, more, err = t.moveDown(from, b)
			return err
		})
		if err != nil {
			return err
		}
		c.Sleep(time.Millisecond) // sources get their turn
	}
	if err := c.commit((*commit).trim); err != nil {
		return err
	}
	return c.commit(func(*commit) error { return nil }) // it waits for those who read the pages' former places (S8)
}

// moveDown some nodes and blocks from a key on, and return where to go on.
func (t *commit) moveDown(from key, b []byte) (next key, more bool, _ error) {
	c, nodes := t.cache, false
	behind := func(r ref) bool { return r.hasData() && int64(r.Slot) >= c.slots() }
	n, err := c.scanVisiting(from, func(r ref) { nodes = nodes || behind(r) })
	if err != nil || n.len() == 0 {
		return from, false, err
	}
	var entries []entry
	var moved []int // of the entries
	reads := checkedTransfer()
	for i := 0; i < n.len() && len(moved) < len(b)/page; i++ {
		e := entry{key: n.key(i), ref: n.ref(i), present: true}
		if behind(e.ref) {
			reads.read(pageOf(b, len(moved)), int64(e.Slot)*page)
			moved = append(moved, len(entries))
		}
		if nodes || behind(e.ref) { // putting an entry writes the nodes above it anew
			entries = append(entries, e)
		}
		next = e.key.next()
	}
	if err := c.run(c.volume.home, &reads); err != nil {
		return from, false, err
	}
	for j, i := range moved {
		if err := c.verify(pageOf(b, j), entries[i].ref); err != nil && !errors.Is(err, errDamaged) {
			return from, false, err
		}
		placed, err := t.place(pageOf(b, j))
		if err != nil {
			return from, false, err
		}
		entries[i].Slot = placed.Slot // it keeps its checksum, so a damaged block stays one
	}
	if entries == nil {
		return next, true, nil
	}
	return next, true, t.change(entries)
}

// trim the groups behind the goal, if nothing there is used.
func (t *commit) trim() error {
	s, slots := &t.cache.space, t.cache.slots()
	if s.usedFrom(slots) {
		return errGoal
	}
	if groups := (slots + groupSlots - 1) / groupSlots; groups < int64(len(s.groups)) {
		t.header.Groups = uint16(groups)
		s.groups = s.groups[:groups]
	}
	return nil
}

// usedFrom reports whether any page from a slot on is used.
func (s *space) usedFrom(slot int64) bool {
	for ; slot%groupSlots != 0; slot++ {
		if s.has(slot) {
			return true
		}
	}
	for i := slot / groupSlots; i < int64(len(s.groups)); i++ {
		if !isZero(s.groups[i].bits) {
			return true
		}
	}
	return false
}
