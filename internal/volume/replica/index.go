package replica

import (
	"iter"
	"maps"
	"slices"
)

const (
	// bucketShift is the size of the ranges by which the index finds entries.
	bucketShift = 18
	maxVolume   = 1 << (32 + bucketShift)
	// maxIndexed bounds a Secondary's index at about 40 MiB. A Primary gets an eighth more, so that it has room at
	// once.
	maxIndexed = 1 << 18
)

// An entry is one write of a batch.
type entry struct {
	batch          *batch
	offset         int64
	volume, length uint32
	// at is where its data stands in the batch.
	at, sum uint32
	flags   uint8
}

func (e *entry) end() int64             { return e.offset + int64(e.length) }
func (e *entry) in(batch []byte) []byte { return batch[e.at : e.at+e.length] }

// An index finds the writes that only the log has.
type index struct {
	buckets map[uint64][]*entry // oldest first
	size    int
}

func buckets(volume uint32, from, to int64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for n := from >> bucketShift; n <= (to-1)>>bucketShift; n++ {
			if !yield(uint64(volume)<<32 | uint64(n)) {
				return
			}
		}
	}
}

func (x *index) add(b *batch) {
	if x.buckets == nil {
		x.buckets = map[uint64][]*entry{}
	}
	for i := range b.writes() {
		e := &b.entries[i]
		e.batch = b
		for key := range buckets(e.volume, e.offset, e.end()) {
			x.buckets[key] = append(x.buckets[key], e)
			x.size++
		}
	}
}

// remove the oldest batch, or the newest.
func (x *index) remove(b *batch) {
	for _, e := range b.writes() {
		for key := range buckets(e.volume, e.offset, e.end()) {
			x.size--
			switch list := x.buckets[key]; {
			case len(list) == 1:
				delete(x.buckets, key)
			case list[0].batch == b:
				list[0], x.buckets[key] = nil, list[1:]
			default:
				list[len(list)-1], x.buckets[key] = nil, list[:len(list)-1]
			}
		}
	}
}

// overlapping yields the writes that reach into a range, in any order, and some more than once.
func (x *index) overlapping(volume uint32, from, to int64) iter.Seq[*entry] {
	keys := buckets(volume, from, to)
	if (to-from)>>bucketShift > int64(len(x.buckets)) {
		keys = maps.Keys(x.buckets)
	}
	return func(yield func(*entry) bool) {
		for key := range keys {
			for _, e := range x.buckets[key] {
				if e.volume == volume && e.offset < to && from < e.end() && !yield(e) {
					return
				}
			}
		}
	}
}

// A piece is a range whose newest content an entry has.
type piece struct {
	*entry
	from, to int64
}

// find the pieces of a range in batches up to an offset, and report whether they cover it.
func (x *index) find(volume uint32, from, to, visible int64) (pieces []piece, covered bool) {
	covered = true
	for key := range buckets(volume, from, to) {
		list := x.buckets[key]
		if list == nil {
			covered = false
			continue
		}
		start := int64(uint32(key)) << bucketShift
		open := []piece{{from: max(from, start), to: min(to, start+1<<bucketShift)}}
		for n := len(list) - 1; n >= 0 && len(open) > 0; n-- {
			e := list[n]
			for i := 0; i < len(open) && e.batch.end.offset <= visible; i++ {
				gap := open[i]
				p := piece{e, max(gap.from, e.offset), min(gap.to, e.end())}
				if p.from >= p.to {
					continue
				}
				rest := []piece{{from: gap.from, to: p.from}, {from: p.to, to: gap.to}}
				rest = slices.DeleteFunc(rest, func(p piece) bool { return p.from == p.to })
				pieces = append(pieces, p)
				open = slices.Replace(open, i, i+1, rest...)
				i += len(rest) - 1
			}
		}
		covered = covered && len(open) == 0
	}
	return pieces, covered
}
