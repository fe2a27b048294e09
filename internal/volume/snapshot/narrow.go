package snapshot

import (
	"math"
	"slices"
)

// The regions of a large source's change map have many MiB. But a saved moment differs from its source only in the
// blocks that the cache or the log has (S3), so those narrow the regions down.

// maxVisited bounds the entries of the index that one narrowing reads, so that a request is answered in time.
const maxVisited = 1 << 20

// narrowing is one pass through the index and the log, in the order of the blocks.
type narrowing struct {
	cache *cache
	row   row
	// logged are the blocks that the log had at the start, and entries those of the last scan, as far as not yet passed.
	// A block leaves the log only when the cache has it, so the scans find all others.
	logged  []int64
	entries node
	// scanned: the index has no further entries of this source.
	scanned bool
	visited int

	parts []Range
}

// narrow returns the parts of ascending ranges in which the source, below its fill, can differ from a moment. It has
// stopped at the offset next, or 0 at the end. Where the cache can't tell, the parts are the ranges themselves.
func (s *source) narrow(m *moment, ranges []Range) (parts []Range, next int64) {
	if !s.canNarrow(m) || len(ranges) == 0 {
		return ranges, 0
	}
	last := ranges[len(ranges)-1]
	n := &narrowing{cache: s.cache(), logged: s.log.blocksBetween(ranges[0].Offset, last.Offset+last.Length)}
	n.row, _ = n.cache.rowOf(m)
	for _, r := range ranges {
		end := r.Offset + r.Length
		stopped, err := n.collect(r.Offset, min(end, m.Length))
		if err != nil {
			return ranges, 0
		}
		if next = stopped; next != 0 {
			break
		}
		if end > m.Length { // the cache keeps nothing of what the source has grown by
			n.parts = join(n.parts, max(r.Offset, m.Length), end, math.MaxInt64)
		}
	}
	if !s.canNarrow(m) || s.cache() != n.cache { // a sweep may have taken its entries meanwhile
		return ranges, 0
	}
	return n.parts, next
}

// narrowAll is narrow to the end.
func (s *source) narrowAll(m *moment, ranges []Range) (all []Range) {
	for {
		parts, next := s.narrow(m, ranges)
		if all = append(all, parts...); next == 0 {
			return all
		}
		first := slices.IndexFunc(ranges, func(r Range) bool { return r.Offset+r.Length > next })
		ranges = slices.Clone(ranges[first:])
		ranges[0] = Range{next, ranges[0].Offset + ranges[0].Length - next}
	}
}

func (s *source) canNarrow(m *moment) bool {
	if m == nil || !m.whole() || s.moment(m.ID) != m || s.closing() || s.cache() == nil {
		return false
	}
	_, why := s.cache().rowOf(m)
	return why == 0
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
	for from < to {
		if len(n.parts) >= maxRanges || n.visited >= maxVisited {
			return from, nil
		}
		b, differs, err := n.advance(from / page)
		if err != nil || b >= pageCount(to) {
			return 0, err
		}
		end := min((b+1)*page, to)
		if differs {
			n.parts = join(n.parts, max(from, b*page), end, math.MaxInt64)
		}
		from = end
	}
	return 0, nil
}

// advance to the first block from b on that the index or the log has. It does not differ if only older moments need it.
func (n *narrowing) advance(b int64) (found int64, differs bool, _ error) {
	for len(n.logged) > 0 && n.logged[0] < b {
		n.logged = n.logged[1:]
	}
	found, differs, err := n.advanceIndex(b)
	if len(n.logged) > 0 && n.logged[0] <= found {
		return n.logged[0], true, err
	}
	return found, differs, err
}

func (n *narrowing) advanceIndex(b int64) (found int64, differs bool, _ error) {
	k, ok, err := n.seek(keyOf(n.row.Family, b, n.row.Number))
	if !ok {
		return math.MaxInt64, false, err
	}
	if k.number() >= n.row.Number {
		return k.block(), true, nil
	}
	newer, ok, err := n.seek(keyOf(n.row.Family, k.block(), n.row.Number))
	return k.block(), ok && newer.sameBlock(k), err
}

// seek the source's first entry that is not before a key. What it passes is of no use to later calls.
func (n *narrowing) seek(from key) (_ key, ok bool, err error) {
	n.visited++
	n.entries = n.entries.slice(n.entries.seek(from), n.entries.len())
	if n.entries.len() == 0 && !n.scanned {
		if !n.cache.loaded {
			return key{}, false, errUnloaded
		}
		done := n.cache.reading()
		n.entries, err = n.cache.scan(from)
		done()
		n.scanned = n.entries.len() == 0
	}
	if n.entries.len() == 0 || n.entries.key(0).owner() != from.owner() {
		return key{}, false, err
	}
	return n.entries.key(0), true, nil
}
