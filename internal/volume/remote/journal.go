package remote

import (
	"cmp"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// journal is what a master has acknowledged since the last flush, in that order.
type journal struct {
	entries []entry
	// end is the number of entries that there ever were.
	end   uint64
	size  int
	rooms []*room // that hold the entries' data, the oldest first
}

// A room holds the data of consecutive entries.
type room struct {
	data []byte
	last uint64 // number of its newest entry
}

// spareRooms spare the collector a byte of garbage for each byte that is written.
var spareRooms = sync.Pool{New: func() any { return &room{data: make([]byte, 0, journalRoom)} }}

type entry struct {
	flags          block.Flags
	number         uint64
	offset, length int64
	data           []byte // nil: zeroes
}

const (
	largestPiece = 256 << 10 // of a write that may have to be repeated
	journalRoom  = 1 << 20
	entryCost    = 4 << 10 // counted beside the data, as many small pieces take long to repeat
)

func (j *journal) add(r *block.Request) {
	add := func(e entry) {
		e.number = j.end
		j.entries = append(j.entries, e)
		j.end++
		j.size += entryCost + len(e.data)
	}
	if r.Op == block.Zero {
		if r.Flags&block.Hint == 0 { // a hint that is lost does no harm
			add(entry{offset: r.Offset, length: r.Length, flags: r.Flags & block.Unmap})
		}
		return
	}
	for at := 0; at < len(r.Data); at += largestPiece {
		part := r.Data[at:min(len(r.Data), at+largestPiece)]
		add(entry{offset: r.Offset + int64(at), length: int64(len(part)), data: j.store(part)})
	}
}

// store a copy of the next entry's data.
func (j *journal) store(data []byte) []byte {
	if n := len(j.rooms); n == 0 || len(j.rooms[n-1].data)+len(data) > journalRoom {
		j.rooms = append(j.rooms, spareRooms.Get().(*room))
	}
	r := j.rooms[len(j.rooms)-1]
	r.data, r.last = append(r.data, data...), j.end
	return r.data[len(r.data)-len(data):]
}

// forget what was there when there had been so many entries.
func (j *journal) forget(covers uint64) {
	n := 0
	for ; n < len(j.entries) && j.entries[n].number < covers; n++ {
		j.size -= entryCost + len(j.entries[n].data)
	}
	j.entries = slices.Delete(j.entries, 0, n)
	for len(j.rooms) > 0 && j.rooms[0].last < covers {
		j.rooms[0].data = j.rooms[0].data[:0]
		spareRooms.Put(j.rooms[0])
		j.rooms = slices.Delete(j.rooms, 0, 1)
	}
}

// newest leaves of each block only what was written there last. A node that dies while it repeats then leaves
// nothing older than what may have been durable.
func (j *journal) newest() {
	type span struct{ from, to int64 }
	endsAt := func(s span, at int64) int { return cmp.Compare(s.to, at) }
	var all []entry
	var newer []span // what is written later, in order and apart
	for _, e := range slices.Backward(j.entries) {
		at, cover := e.offset, span{e.offset, e.offset + e.length}
		first, _ := slices.BinarySearchFunc(newer, e.offset, endsAt)
		last := first
		for ; last < len(newer) && newer[last].from <= e.offset+e.length; last++ {
			all = append(all, e.cut(at, newer[last].from)...)
			at = newer[last].to
			cover = span{min(cover.from, newer[last].from), max(cover.to, at)}
		}
		all = append(all, e.cut(at, e.offset+e.length)...)
		newer = slices.Replace(newer, first, last, cover)
	}
	slices.Reverse(all)
	j.entries, j.size = all, 0
	for _, e := range all {
		j.size += entryCost + len(e.data)
	}
}

// cut is the part of an entry that lies in a range, if any.
func (e entry) cut(from, to int64) []entry {
	from, to = max(from, e.offset), min(to, e.offset+e.length)
	if from >= to {
		return nil
	}
	part := entry{number: e.number, offset: from, length: to - from}
	if e.data != nil {
		part.data = e.data[from-e.offset : to-e.offset]
	}
	return []entry{part}
}
