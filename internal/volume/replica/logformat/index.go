package logformat

import (
	"iter"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// bucketShift is the size of the ranges by which the index finds entries.
	bucketShift = 18
	MaxVolume   = 1 << (32 + bucketShift)
	// MaxIndexed bounds a Secondary's index at about 40 MiB. A Primary gets an eighth more, so that it has room at
	// once.
	MaxIndexed = 1 << 18
)

// An Entry is one write of a batch.
type Entry struct {
	Batch          *Batch
	Offset         int64
	Volume, Length uint32
	// At is where its data stands in the batch.
	At, Sum uint32
	Flags   uint8
}

func (e *Entry) End() int64 { return e.Offset + int64(e.Length) }

func (e *Entry) In(batch []byte) []byte { return batch[e.At : e.At+e.Length] }

// An Index finds the writes that only the log has.
type Index struct {
	buckets map[uint64][]*Entry // oldest first
	Size    int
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

// Add the newest batch.
func (x *Index) Add(b *Batch) {
	if x.buckets == nil {
		x.buckets = map[uint64][]*Entry{}
	}
	for i := range b.Writes() {
		e := &b.Entries[i]
		e.Batch = b
		for key := range buckets(e.Volume, e.Offset, e.End()) {
			x.buckets[key] = append(x.buckets[key], e)
			x.Size++
		}
	}
}

// Remove the oldest batch, or the newest.
func (x *Index) Remove(b *Batch) {
	for _, e := range b.Writes() {
		for key := range buckets(e.Volume, e.Offset, e.End()) {
			x.Size--
			switch list := x.buckets[key]; {
			case len(list) == 1:
				delete(x.buckets, key)
			case list[0].Batch == b:
				list[0], x.buckets[key] = nil, list[1:]
			default:
				list[len(list)-1], x.buckets[key] = nil, list[:len(list)-1]
			}
		}
	}
}

// Overlapping yields the writes that reach into a range, in any order, and some more than once.
func (x *Index) Overlapping(volume uint32, from, to int64) iter.Seq[*Entry] {
	keys := buckets(volume, from, to)
	if (to-from)>>bucketShift > int64(len(x.buckets)) {
		keys = maps.Keys(x.buckets)
	}
	return func(yield func(*Entry) bool) {
		for key := range keys {
			for _, e := range x.buckets[key] {
				if e.Volume == volume && e.Offset < to && from < e.End() && !yield(e) {
					return
				}
			}
		}
	}
}

// A Piece is a range whose newest content an entry has.
type Piece struct {
	*Entry
	from, to int64
}

// Find the pieces of a range in batches up to an offset, and report whether they cover it.
func (x *Index) Find(volume uint32, from, to, visible int64) (pieces []Piece, covered bool) {
	covered = true
	for key := range buckets(volume, from, to) {
		list := x.buckets[key]
		if list == nil {
			covered = false
			continue
		}
		start := int64(uint32(key)) << bucketShift
		open := []Piece{{from: max(from, start), to: min(to, start+1<<bucketShift)}}
		for n := len(list) - 1; n >= 0 && len(open) > 0; n-- {
			e := list[n]
			for i := 0; i < len(open) && e.Batch.End.Offset <= visible; i++ {
				gap := open[i]
				p := Piece{e, max(gap.from, e.Offset), min(gap.to, e.End())}
				if p.from >= p.to {
					continue
				}
				rest := []Piece{{from: gap.from, to: p.from}, {from: p.to, to: gap.to}}
				rest = slices.DeleteFunc(rest, func(p Piece) bool { return p.from == p.to })
				pieces = append(pieces, p)
				open = slices.Replace(open, i, i+1, rest...)
				i += len(rest) - 1
			}
		}
		covered = covered && len(open) == 0
	}
	return pieces, covered
}

// Copy a piece into a request, from bytes in which its entry's data begins at an offset.
func (p Piece) Copy(q *block.Request, data []byte, at int64) {
	to := q.Data[p.from-q.Offset : p.to-q.Offset]
	if p.Flags&FlagZero != 0 {
		clear(to)
	} else {
		copy(to, data[at+p.from-p.Offset:])
	}
}
