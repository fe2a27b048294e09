package snapshot

import (
	"math"
	"slices"
)

// The regions of a large source's change map have many MiB. But a saved moment differs from its source only in the
// blocks that the cache or the log has (S3), so those narrow the regions down.

// maxVisited bounds the blocks that one narrowing looks at, so that a request is answered in time.
const maxVisited = 1 << 19

// A narrowing is one pass through the index and the log, in the order of the blocks.
type narrowing struct {
	index indexCursor
	// A block differs if it has an entry with a number from lowest to highest, or if it is logged.
	lowest, highest uint32
	// logged are the blocks that the log had at the start, as far as not yet passed. A block leaves the log only when
	// the cache has it, so the index has all others.
	logged []int64

	// most parts are collected.
	most    int
	parts   []Range
	visited int
}

// narrow returns up to most parts of ascending ranges in which the source, below its fill, can differ from a moment. It
// has stopped at the offset next, or 0 at the end. Where the cache can't tell, the parts are the ranges themselves.
func (s *source) narrow(m *moment, ranges []Range, most int) (parts []Range, next int64) {
	r, ok := s.rowToNarrow(m)
	if !ok || len(ranges) == 0 {
		return ranges, 0
	}
	last := ranges[len(ranges)-1]
	n := &narrowing{index: indexCursor{owner: r.Family}, lowest: r.Number, highest: math.MaxUint32, most: most}
	n.logged = s.log.blocksBetween(ranges[0].Offset, last.Offset+last.Length)
	return s.pass(n, ranges, m)
}

// narrowBetween is narrow for two moments. Each reads a block's first entry from its own number on, and else home. So
// they read the same unless there is an entry that only the older one reads.
func (s *source) narrowBetween(older, newer *moment, ranges []Range, most int) (parts []Range, next int64) {
	from, hasOlder := s.rowToNarrow(older)
	to, hasNewer := s.rowToNarrow(newer)
	if !hasOlder || !hasNewer || from.Family != to.Family || from.Number >= to.Number {
		return ranges, 0
	}
	n := &narrowing{index: indexCursor{owner: from.Family}, lowest: from.Number, highest: to.Number - 1, most: most}
	return s.pass(n, ranges, older, newer)
}

// narrowWritten is narrow for what the cache has of the writes to a moment's view. These have the number 0.
func (s *source) narrowWritten(m *moment, ranges []Range, most int) (parts []Range, next int64) {
	r, ok := s.rowToNarrow(m)
	if !ok {
		return ranges, 0
	}
	return s.pass(&narrowing{index: indexCursor{owner: r.ID}, most: most}, ranges, m)
}

// narrowAll is narrow to the end.
func (s *source) narrowAll(m *moment, ranges []Range) (all []Range) {
	for {
		parts, next := s.narrow(m, ranges, maxRanges)
		if all = append(all, parts...); next == 0 {
			return all
		}
		first := slices.IndexFunc(ranges, func(r Range) bool { return r.Offset+r.Length > next })
		ranges = slices.Clone(ranges[first:])
		ranges[0] = Range{next, ranges[0].Offset + ranges[0].Length - next}
	}
}

// rowToNarrow returns the row of a moment, if the cache has all old blocks of it.
func (s *source) rowToNarrow(m *moment) (_ row, ok bool) {
	if m == nil || !m.whole() || s.moment(m.ID) != m || s.closing() || s.cache() == nil {
		return row{}, false
	}
	r, why := s.cache().rowOf(m)
	return r, why == 0
}

// pass through some ranges. The result counts only if the cache has kept the moments, of which the oldest comes first.
func (s *source) pass(n *narrowing, ranges []Range, moments ...*moment) (parts []Range, next int64) {
	n.index.cache = s.cache()
	length := moments[0].Length
	for _, r := range ranges {
		end := r.Offset + r.Length
		var err error
		if next, err = n.collect(r.Offset, min(end, length)); err != nil {
			return ranges, 0
		}
		if next == 0 && end > length { // the cache keeps nothing of what the source has grown by
			next = n.add(max(r.Offset, length), end)
		}
		if next != 0 {
			break
		}
	}
	for _, m := range moments { // a sweep may have taken its entries meanwhile
		if _, ok := s.rowToNarrow(m); !ok || s.cache() != n.index.cache {
			return ranges, 0
		}
	}
	return n.parts, next
}

// blocksBetween two offsets that the log has, in order.
func (l *log) blocksBetween(from, to int64) (blocks []int64) {
	for b := range l.index {
		if from/page <= b && b*page < to {
			blocks = append(blocks, b)
		}
	}
	slices.Sort(blocks)
	return blocks
}

// collect the parts between two offsets. It returns the offset at which it has reached a limit, or 0.
func (n *narrowing) collect(from, to int64) (stopped int64, _ error) {
	for from < to && stopped == 0 {
		if n.visited++; n.visited > maxVisited {
			return from, nil
		}
		b, differs, err := n.nextBlock(from / page)
		if err != nil || b >= pageCount(to) {
			return 0, err
		}
		end := min((b+1)*page, to)
		if differs {
			stopped = n.add(max(from, b*page), end)
		}
		from = end
	}
	return stopped, nil
}

// add a part. If that would be one too many, it returns where the part begins, and else 0.
func (n *narrowing) add(from, to int64) (stopped int64) {
	parts := join(n.parts, from, to, math.MaxInt64)
	if len(parts) > n.most {
		return from
	}
	n.parts = parts
	return 0
}

// nextBlock is the first one from b on that the index or the log has.
func (n *narrowing) nextBlock(b int64) (found int64, differs bool, _ error) {
	for len(n.logged) > 0 && n.logged[0] < b {
		n.logged = n.logged[1:]
	}
	found, differs, err := n.nextIndexed(b)
	if len(n.logged) > 0 && n.logged[0] <= found {
		return n.logged[0], true, err
	}
	return found, differs, err
}

// nextIndexed is the first block from b on that has entries, and whether one of them has a number that counts.
func (n *narrowing) nextIndexed(b int64) (found int64, differs bool, _ error) {
	first, ok, err := n.index.seek(b, 0)
	if !ok {
		return math.MaxInt64, false, err
	}
	counting, ok, err := n.index.seek(first.block(), n.lowest)
	differs = ok && counting.sameBlock(first) && counting.number() <= n.highest
	return first.block(), differs, err
}

// An indexCursor moves forward through the entries of a family or a view. They are in the order of their blocks, and
// those of one block in the order of their numbers.
type indexCursor struct {
	cache *cache
	owner uint64
	// ahead are the entries of the last scan that it has not passed.
	ahead node
	// ended is true when the index has no entries after those.
	ended bool
}

// seek passes all entries before that of a block and a number, and returns the next one, if the owner has any.
func (c *indexCursor) seek(block int64, number uint32) (_ key, ok bool, _ error) {
	wanted := keyOf(c.owner, block, number)
	c.ahead = c.ahead.slice(c.ahead.seek(wanted), c.ahead.len())
	if c.ahead.len() == 0 && !c.ended {
		if err := c.scan(wanted); err != nil {
			return key{}, false, err
		}
	}
	if c.ahead.len() == 0 || c.ahead.key(0).owner() != c.owner {
		return key{}, false, nil
	}
	return c.ahead.key(0), true, nil
}

func (c *indexCursor) scan(from key) (err error) {
	if !c.cache.loaded {
		return errUnloaded
	}
	defer c.cache.reading()()
	c.ahead, err = c.cache.scan(from)
	c.ended = c.ahead.len() == 0
	return err
}
