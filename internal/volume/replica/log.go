package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// cacheUnits is how much of the log's end stays in memory, for the volumes and the links.
const cacheUnits = 8

// A batch is writes, or one note, that the volumes do not have yet.
type batch struct {
	from    int64
	end     mark
	entries []entry
	note    *replicapb.Note
	// data is the batch as the log has it, or nil if it is no longer in memory.
	data []byte
	// users counts who needs data: the cache, the write to the log, and readers. The last one frees it.
	users int32
	// written is true once the log's disk has answered this batch. Earlier ones may still be under way.
	written bool
	// own is true if this member has sealed the batch since it last opened its log.
	own bool
}

func (b *batch) writes() []entry {
	if b.note != nil {
		return nil
	}
	return b.entries
}

func (r *replica) release(b *batch) {
	b.users--
	if b.users == 0 {
		r.Loop.Free(b.data)
		b.data = nil
	}
}

func (r *replica) ring() ringLayout { return ringLayout{r.header.Circle} }

func (r *replica) ringStart() int64 { return mapStart + int64(len(r.changes.dirty))*page }

// space that the log volume has for the ring.
func (r *replica) space() int64 { return (r.log.length() - r.ringStart()) / page * page }

// fits reports whether another batch leaves all that recovery needs in the ring, and the index within its bound.
func (r *replica) fits(indexed int) bool {
	return r.appendHolds == 0 && r.index.size < indexed &&
		r.head.offset+r.unit <= r.ring().limit(r.header.Applied.Offset)
}

// requests returns those that move a range of the log: one, or two where it wraps.
func (r *replica) requests(op block.Op, flags block.Flags, offset int64, data []byte) (all []*block.Request) {
	for len(data) > 0 {
		at, run := r.ring().locate(offset)
		n := min(run, int64(len(data)))
		all = append(all, request(op, flags, r.ringStart()+at, data[:n]))
		offset, data = offset+n, data[n:]
	}
	return all
}

// addBatch enters a batch in memory as the log's newest.
func (r *replica) addBatch(b *batch) {
	if next := b.note.GetConfig(); next != nil {
		r.configs = append(r.configs, next)
		for _, v := range r.head.config.GetVolumes() {
			if volumeIn(next, v.Number) == nil { // if another history keeps the volume, it has changed there
				r.changes.note(v, 0, v.Length, b.end.offset)
			}
		}
	}
	for _, e := range b.writes() {
		if v := volumeIn(b.end.config, e.volume); v != nil {
			r.changes.note(v, e.offset, int64(e.length), b.end.offset)
		}
	}
	r.index.add(b)
	r.batches, r.head = append(r.batches, b), b.end
}

// removeBatch removes the oldest or the newest batch from memory.
func (r *replica) removeBatch(b *batch) {
	r.index.remove(b)
	r.batches = trim(r.batches, b)
	if c := b.note.GetConfig(); c != nil {
		r.configs = without(r.configs, c)
	}
	if len(r.cache) > 0 && b.from >= r.cache[0].from {
		r.uncache(b)
	}
}

func (r *replica) uncache(b *batch) {
	r.cache = trim(r.cache, b)
	r.inCaches -= b.end.offset - b.from
	r.release(b)
}

// trim a list by its first or its last batch.
func trim(list []*batch, b *batch) []*batch {
	if list[0] == b {
		list[0] = nil
		return list[1:]
	}
	list[len(list)-1] = nil
	return list[:len(list)-1]
}

// cached returns the batches from an offset on, if they are in memory.
func (r *replica) cached(offset int64) []*batch {
	i, found := slices.BinarySearchFunc(r.cache, offset, func(b *batch, at int64) int {
		return cmp.Compare(b.from, at)
	})
	if !found {
		return nil
	}
	return r.cache[i:]
}

// A logWrite is batches on their way to the log's disk.
type logWrite struct {
	replica *replica
	batches []*batch
	// joined is a copy of their data in one piece, or nil for a single batch.
	joined []byte
	left   int
	fua    bool
}

// committed is the offset up to which the log is durable, and stays as it is. A Secondary may drop what it has made
// durable, until the Primary has called that durable, too: L5.
func (r *replica) committed() int64 {
	if r.primary() {
		return r.durable
	}
	return min(r.durable, r.primaryDurable)
}

// enter a batch that follows the head. Its data becomes the log's. The caller then writes it, before it waits.
func (r *replica) enter(b *batch) {
	r.checkAppend(b)
	batchHeader(b.data).stamp(r.ring().Salt, r.committed())
	r.addBatch(b)
	b.users = 2
	r.cache = append(r.cache, b)
	r.writing = append(r.writing, b)
	r.inCaches += b.end.offset - b.from
	for r.cacheIsFull() && r.cache[0].end.offset <= r.written {
		r.uncache(r.cache[0])
	}
}

// cacheIsFull reports whether the oldest batch must leave memory. A replica may borrow the host's spare cache while
// that saves it from reading its log back.
func (r *replica) cacheIsFull() bool {
	own := cacheUnits * r.unit
	most := own + r.SpareCache/MaxData*r.unit
	mayBorrow := r.inCaches <= most && r.head.offset-r.applied.offset <= most
	return r.head.offset-r.cache[0].from > own && !mayBorrow
}

// writeBatches that follow each other to the log's disk, in one piece.
func (r *replica) writeBatches(batches ...*batch) {
	from, to := batches[0].from, batches[len(batches)-1].end.offset
	a := &logWrite{replica: r, batches: batches, fua: r.wanted >= to && r.durable == from}
	data := batches[0].data
	if len(batches) > 1 {
		a.joined = r.Loop.Alloc(int(to - from))
		for _, b := range batches {
			copy(a.joined[b.from-from:], b.data)
		}
		data = a.joined
	}
	flags := block.Flags(0)
	if a.fua {
		flags = block.FUA
	}
	all := r.requests(block.Write, flags, from, data)
	a.left = len(all)
	r.workers++
	for _, q := range all {
		q.Owner = a
		r.log.below(q)
	}
}

// Completed implements [block.Owner].
func (a *logWrite) Completed(q *block.Request) {
	r := a.replica
	if r.primary() {
		r.moveOn()
	} else {
		r.Wake()
	}
	if q.Err != nil {
		r.logWriteFailed = true
		r.fail(fmt.Errorf("the log can't be written: %w", q.Err))
	}
	a.left--
	if a.left > 0 {
		return
	}
	r.workers--
	if a.joined != nil {
		r.Loop.Free(a.joined)
	}
	for _, b := range a.batches {
		b.written = true
		r.release(b)
	}
	if r.closing() {
		return
	}
	for len(r.writing) > 0 && r.writing[0].written {
		r.written = r.writing[0].end.offset
		r.writing = trim(r.writing, r.writing[0])
	}
	if a.fua {
		r.durable = max(r.durable, a.batches[len(a.batches)-1].end.offset)
	}
	r.answer()
}

// requestFlush asks for the log to be durable up to an offset.
func (r *replica) requestFlush(offset int64) { r.wanted = max(r.wanted, offset) }

func (r *replica) flushIsDue() bool { return r.wanted > r.durable && r.written > r.durable }

// keepFlushing the log for whoever wants that. All who ask during one flush share the next.
func (r *replica) keepFlushing() {
	for r.wait(r.flushIsDue) {
		_ = r.flushLog() // a failure closes the log
	}
}

// flushLog, one flush at a time: a disk reports a loss to one flush only, and another one beside it would succeed.
func (r *replica) flushLog() error {
	defer r.Lock(&r.flushes)()
	upTo := r.written
	if r.failure == nil {
		if err := r.do(r.log.below, &block.Request{Op: block.Flush}); err != nil {
			r.logWriteFailed = true
			r.fail(fmt.Errorf("the log can't be flushed: %w", err))
		}
	}
	if r.failure == nil {
		r.durable = max(r.durable, upTo)
		r.answer()
	}
	return r.failure
}

// makeDurable waits until the log is durable up to an offset. It returns false if the log is closing.
func (r *replica) makeDurable(offset int64) bool {
	r.requestFlush(offset)
	r.logAwaiters++
	defer func() { r.logAwaiters-- }()
	return r.wait(func() bool { return r.durable >= offset })
}

// awaitIdleLog waits until the whole log is durable and its disk has nothing to do. The caller has stopped all
// appending.
func (r *replica) awaitIdleLog() bool {
	return r.makeDurable(r.head.offset) && r.wait(func() bool { return !r.flushes.Held() })
}

// truncate drops a tail that no volume has. The next batch overwrites it.
func (r *replica) truncate(offset int64) {
	invariant.Check(len(r.writing) == 0, "the log is truncated only while its disk has nothing to write")
	for len(r.batches) > 0 && r.head.offset > offset {
		r.removeBatch(r.batches[len(r.batches)-1])
		r.head = r.applied
		if len(r.batches) > 0 {
			r.head = r.batches[len(r.batches)-1].end
		}
	}
	end := r.head.offset
	r.written = end
	r.durable = end
	r.wanted = end
	r.primaryDurable = min(r.primaryDurable, end)
}
