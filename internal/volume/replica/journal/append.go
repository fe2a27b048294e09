package journal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// CacheUnits is how much of the log's end stays in memory, for the volumes and the links.
const CacheUnits = 8

// Release one use of a batch's data. The last one frees it.
func (l *Log) Release(b *logformat.Batch) {
	b.Users--
	if b.Users == 0 {
		l.loop.Free(b.Data)
		b.Data = nil
	}
}

// Ring is the layout that the durable header has.
func (l *Log) Ring() logformat.Ring { return logformat.Ring{Circle: l.header.Circle} }

func (l *Log) ringStart() int64 { return logformat.MapStart + int64(len(l.changes.Dirty))*page }

// Space that the log volume has for the ring.
func (l *Log) Space() int64 { return (l.owner.Length() - l.ringStart()) / page * page }

// HasRoomFor reports whether another batch leaves all that recovery needs in the ring, and the index within a bound.
func (l *Log) HasRoomFor(indexed int) bool {
	return l.index.Size < indexed && l.head.Offset+l.unit <= l.Ring().Limit(l.header.Applied.Offset)
}

// Requests returns those that move a range of the log: one, or two where it wraps.
func (l *Log) Requests(op block.Op, flags block.Flags, offset int64, data []byte) (all []*block.Request) {
	for len(data) > 0 {
		at, run := l.Ring().Locate(offset)
		n := min(run, int64(len(data)))
		all = append(all, transfer.Request(op, flags, l.ringStart()+at, data[:n]))
		offset, data = offset+n, data[n:]
	}
	return all
}

// addBatch enters a batch in memory as the log's newest.
func (l *Log) addBatch(b *logformat.Batch) {
	if next := b.Note.GetConfig(); next != nil {
		l.configs = append(l.configs, next)
		for _, v := range l.head.Config.GetVolumes() {
			if logformat.VolumeIn(next, v.Number) == nil { // if another history keeps the volume, it has changed there
				l.changes.Note(v, 0, v.Length, b.End.Offset)
			}
		}
	}
	for _, e := range b.Writes() {
		if v := logformat.VolumeIn(b.End.Config, e.Volume); v != nil {
			l.changes.Note(v, e.Offset, int64(e.Length), b.End.Offset)
		}
	}
	l.index.Add(b)
	l.batches, l.head = append(l.batches, b), b.End
}

// removeBatch removes the oldest or the newest batch from memory.
func (l *Log) removeBatch(b *logformat.Batch) {
	l.index.Remove(b)
	l.batches = trim(l.batches, b)
	if c := b.Note.GetConfig(); c != nil {
		l.configs = slices.DeleteFunc(l.configs, func(x *replicapb.Config) bool { return x == c })
	}
	if len(l.cache) > 0 && b.From >= l.cache[0].From {
		l.uncache(b)
	}
}

func (l *Log) uncache(b *logformat.Batch) {
	l.cache = trim(l.cache, b)
	l.memory.used -= b.End.Offset - b.From
	l.Release(b)
}

// trim a list by its first or its last batch.
func trim(list []*logformat.Batch, b *logformat.Batch) []*logformat.Batch {
	if list[0] == b {
		list[0] = nil
		return list[1:]
	}
	list[len(list)-1] = nil
	return list[:len(list)-1]
}

// Cached returns the batches from an offset on, if they are in memory.
func (l *Log) Cached(offset int64) []*logformat.Batch {
	i, found := slices.BinarySearchFunc(l.cache, offset, func(b *logformat.Batch, at int64) int {
		return cmp.Compare(b.From, at)
	})
	if !found {
		return nil
	}
	return l.cache[i:]
}

// A logWrite is batches on their way to the log's disk.
type logWrite struct {
	log     *Log
	batches []*logformat.Batch
	// joined is a copy of their data in one piece, or nil for a single batch.
	joined []byte
	left   int
	fua    bool
}

// Push a batch that follows the head. It says that the log is committed up to an offset.
func (l *Log) Push(b *logformat.Batch, committed int64) {
	invariant.Check(b.From == l.head.Offset, "L1: a batch follows the end of the log")
	invariant.Check(b.End.Offset <= l.Ring().Limit(l.header.Applied.Offset),
		"L8: a batch overwrites nothing that recovery needs")
	logformat.BatchHeader(b.Data).Stamp(l.Ring().Salt, committed)
	l.addBatch(b)
	b.Users = 2
	l.cache = append(l.cache, b)
	l.writing = append(l.writing, b)
	l.memory.used += b.End.Offset - b.From
	for l.cacheIsFull() && l.cache[0].End.Offset <= l.written {
		l.uncache(l.cache[0])
	}
}

// cacheIsFull reports whether the oldest batch must leave memory. A replica may borrow the host's spare cache while
// that saves it from reading its log back.
func (l *Log) cacheIsFull() bool {
	own := CacheUnits * l.unit
	most := own + l.memory.Spare/logformat.MaxBatch*l.unit
	mayBorrow := l.memory.used <= most && l.head.Offset-l.applied.Offset <= most
	return l.head.Offset-l.cache[0].From > own && !mayBorrow
}

// WriteBatches that follow each other to the log's disk, in one piece.
func (l *Log) WriteBatches(batches ...*logformat.Batch) {
	from, to := batches[0].From, batches[len(batches)-1].End.Offset
	a := &logWrite{log: l, batches: batches, fua: l.wanted >= to && l.durable == from}
	data := batches[0].Data
	if len(batches) > 1 {
		a.joined = l.loop.Alloc(int(to - from))
		for _, b := range batches {
			copy(a.joined[b.From-from:], b.Data)
		}
		data = a.joined
	}
	flags := block.Flags(0)
	if a.fua {
		flags = block.FUA
	}
	all := l.Requests(block.Write, flags, from, data)
	a.left = len(all)
	l.owner.Busy(1)
	for _, q := range all {
		q.Owner = a
		l.owner.Submit(q)
	}
}

// Completed implements [block.Owner].
func (a *logWrite) Completed(q *block.Request) {
	l := a.log
	l.owner.Stir()
	if q.Err != nil {
		l.writeFailed = true
		l.owner.Fail(fmt.Errorf("the log can't be written: %w", q.Err))
	}
	a.left--
	if a.left > 0 {
		return
	}
	l.owner.Busy(-1)
	if a.joined != nil {
		l.loop.Free(a.joined)
	}
	for _, b := range a.batches {
		b.Written = true
		l.Release(b)
	}
	if l.owner.Closing() {
		return
	}
	for len(l.writing) > 0 && l.writing[0].Written {
		l.written = l.writing[0].End.Offset
		l.writing = trim(l.writing, l.writing[0])
	}
	if a.fua {
		l.durable = max(l.durable, a.batches[len(a.batches)-1].End.Offset)
	}
	l.owner.Advanced()
}

// Cut drops the batches beyond an offset. All before it are durable.
func (l *Log) Cut(offset int64) {
	invariant.Check(len(l.writing) == 0, "the log is truncated only while its disk has nothing to write")
	for len(l.batches) > 0 && l.head.Offset > offset {
		l.removeBatch(l.batches[len(l.batches)-1])
		l.head = l.applied
		if len(l.batches) > 0 {
			l.head = l.batches[len(l.batches)-1].End
		}
	}
	end := l.head.Offset
	l.written = end
	l.durable = end
	l.wanted = end
}

// NoteApplied forgets the oldest batches, which the volumes have got.
func (l *Log) NoteApplied(round []*logformat.Batch) {
	for _, b := range round {
		l.applied = b.End
		l.removeBatch(b)
	}
}

// StartAt a mark, while the log has no batches.
func (l *Log) StartAt(m logformat.Mark) {
	l.applied = m
	l.head = m
}

// FreeCache of a log that has closed.
func (l *Log) FreeCache() {
	for len(l.cache) > 0 {
		l.uncache(l.cache[0])
	}
}
