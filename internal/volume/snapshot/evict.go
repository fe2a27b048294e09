package snapshot

import (
	"slices"
	"time"
)

// countPatience limits the search for the moment that frees the most: users may be waiting.
const countPatience = 500 * time.Millisecond

// evictMoment breaks one moment to make room for the others. It fails with errFull if none may be broken.
func (c *cache) evictMoment() error {
	return c.commit(func(t *commit) error {
		if t.header.Sweeping { // somebody else has just done it
			return nil
		}
		victim, found := c.victim()
		if !found {
			return errFull
		}
		if s, m := c.holder(victim.ID); m != nil {
			s.breakOne(m, cacheFull)
		}
		t.drop(rowIndex(t.rows, victim.ID))
		return nil
	})
}

// victim is the moment that frees the most, of the source that takes the most. The source comes first, because moments
// that share all their blocks free nothing one by one. Among equals the table's order decides. A moment that gives way
// goes before all of that.
func (c *cache) victim() (victim row, found bool) {
	var candidates []row
	taken := map[uint64]int64{} // by family
	for _, kept := range c.volume.table.Cache.Kept {
		if i := rowIndex(c.rows, kept.Moment); i >= 0 && !kept.Pinned {
			r := c.rows[i]
			if kept.GivesWay {
				return r, true
			}
			candidates = append(candidates, r)
			taken[r.Family] += int64(r.Saved) + int64(r.Written)
		}
	}
	if candidates == nil {
		return row{}, false
	}
	victim = candidates[0]
	for _, r := range candidates {
		if taken[r.Family] > taken[victim.Family] {
			victim = r
		}
	}
	own := c.unshared(victim.Family)
	frees := func(r row) int64 { return own[r.ID] + int64(r.Written) }
	for _, r := range candidates {
		if r.Family == victim.Family && frees(r) > frees(victim) {
			victim = r
		}
	}
	return victim, true
}

// unshared counts for each moment of a family the saved blocks that no other one reads. In a large or damaged index it
// counts only some.
func (c *cache) unshared(family uint64) map[uint64]int64 {
	rows := slices.DeleteFunc(slices.Clone(c.rows), func(r row) bool { return r.Family != family })
	counts := map[uint64]int64{}
	limit := c.Loop.Now() + countPatience
	var before key
	_ = c.eachOf(family, func(k key, saved ref) bool {
		after := uint32(0) // moments up to this one read an earlier entry
		if k.sameBlock(before) {
			after = before.number()
		}
		readers, reader := 0, uint64(0)
		for _, r := range rows {
			if after < r.Number && r.Number <= k.number() {
				readers++
				reader = r.ID
			}
		}
		if readers == 1 && saved.hasData() {
			counts[reader]++
		}
		before = k
		return c.Loop.Now() < limit
	})
	return counts
}
