package snapshot

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const allSectors = 0xff

var errEarlierFlush = fmt.Errorf("%w: an earlier flush has failed", block.ErrIO)

// record is a write to one block.
type record struct {
	block int64
	// at is the position of the record's data in the log. A record of zeroes has none.
	at  int64
	sum uint32
	// sectors has a bit for each sector of the block that the record writes.
	sectors uint8
	kind    uint8
	// home is true once the record is retired. Another batch may then overwrite its data in the log.
	home bool
	// damaged is true once the loss of the record's data has been reported.
	damaged bool
	// older is the previous record of the same block, if this one leaves sectors out.
	older *record
}

// batch is one write to the log: a page that lists the records, and their data.
type batch struct {
	// at is the position of the batch's first page.
	at int64
	// end is the position after its last page.
	end int64
	run uint32
	// previous is the checksum of the batch before. A replay ends where it does not match.
	previous uint32
	// sum is the checksum of the batch's first page.
	sum uint32
	// flushed is a position before which all batches were durable when this one was written.
	flushed int64
	records []record
}

func (b *batch) add(r record) {
	if r.kind&kindZero == 0 {
		r.at = b.end
		b.end++
	}
	b.records = append(b.records, r)
}

// log is a ring of batches. A position counts pages, and never goes back. No batch wraps around.
type log struct {
	source *source
	salt   uint32
	// first is the page of the log's volume at which the ring begins.
	first int64
	// pages is the length of the ring.
	pages int64
	// start is the position of the oldest batch that is not retired. No batch is written beyond start+pages (S6).
	start int64
	// head is the position of the next batch.
	head int64
	// previous is the checksum of the batch that ends at head.
	previous uint32
	// batches are all batches between start and head, in order.
	batches []*batch
	// ready counts the first batches whose old blocks are saved. Only these may go home (S3).
	ready int
	// records counts the records in batches.
	records int
	// index has the newest record of each block in batches.
	index map[int64]*record
	// flushed is a position before which all batches are durable.
	flushed int64
	// gap is the position that the log had reached when a flush failed. A replay may end anywhere before it, so flushes
	// fail until start has reached it.
	gap int64
	// appendFailed is true if the write of a batch has failed, which a replay may yet find. All writes take the log
	// until that batch is overwritten (S6).
	appendFailed bool

	// window is how many records the mover takes home in about a second. It limits the log, because a moment waits for
	// them.
	window int
	// drainWaiters counts the callers that wait for the log to be empty. The log admits fewer records meanwhile.
	drainWaiters int
	// unthrottled is true while the cache is slow. Writes may then use the whole log, whatever window says.
	unthrottled bool
	// full is true while writes wait for room.
	full bool

	// carrying is true while the mover appends blocks whose homes are bad. No batch of users begins meanwhile.
	carrying bool
	// stuck is why the mover had to carry blocks. It is cleared when start reaches carried.
	stuck error
	// carried is the end of the last batch that the mover has appended.
	carried int64

	// waiting has the writes that the log has not taken completely.
	waiting []*op
	timer   block.Timer
	// request writes the batch in writing.
	request block.Request
	// writing is the one batch that is on its way to the disks, or nil.
	writing *batch
	buffer  []byte
	// taken counts the first writes in waiting of which that batch has parts. They fail if it fails.
	taken int
}

func (l *log) offset(position int64) int64 { return (l.first + position%l.pages) * page }

func (l *log) empty() bool { return len(l.batches) == 0 && len(l.waiting) == 0 }

// has the log a block of this request?
func (l *log) has(r *block.Request) bool {
	first, end := r.Offset/page, pageCount(r.End())
	if end-first > int64(len(l.index)) {
		return slices.ContainsFunc(l.batches, func(b *batch) bool {
			return slices.ContainsFunc(b.records, func(r record) bool { return first <= r.block && r.block < end })
		})
	}
	for b := first; b < end; b++ {
		if l.index[b] != nil {
			return true
		}
	}
	return false
}

// kick has the next batch begin at the end of the loop's turn, with all that has come until then.
func (l *log) kick() {
	loop := l.source.Loop
	if len(l.waiting) > 0 && l.writing == nil && l.timer.Index == 0 {
		loop.Set(&l.timer, loop.Now())
	}
}

// limit of the records in the log.
func (l *log) limit() int {
	switch {
	case l.unthrottled:
		return int(l.pages)
	case l.drainWaiters > 0:
		return max(l.window/16, maxRecords)
	}
	return l.window
}

// room for a batch at the head, if some pages are to stay free.
func (l *log) room(spare int64) int64 {
	return min(l.start+l.pages-l.head-spare, l.pages-l.head%l.pages)
}

func (l *log) newBatch() *batch {
	return &batch{at: l.head, end: l.head + 1, run: l.source.header.Run, previous: l.previous, flushed: l.flushed}
}

func (l *log) append() {
	if l.carrying {
		return
	}
	s := l.source
	room := min(l.room(l.spare()), l.pages/4)
	if room <= 0 || l.records >= l.limit() || s.closed != nil {
		if err := cmp.Or(s.closed, s.workErr); err != nil { // the source's own disks fail
			l.fail(len(l.waiting), err)
		} else {
			l.full = true
			s.Wake()
		}
		return
	}
	l.full = false
	var blocks int64
	for _, o := range l.waiting {
		blocks += pageCount(o.user.End()) - o.logged/page
	}
	blocks = min(blocks, maxRecords, room-1)
	b := l.newBatch()
	b.records = make([]record, 0, blocks)
	l.buffer = s.Loop.Alloc(int(1+blocks) * page)
	l.writing = b
	for l.taken = 0; len(b.records) < int(blocks); l.taken++ {
		for o := l.waiting[l.taken]; o.logged < o.user.End() && len(b.records) < int(blocks); {
			b.add(o.nextRecord(pageOf(l.buffer, b.end-b.at)))
		}
	}
	l.checkBatch(b)
	b.encode(l.buffer[:page], l.salt)
	n := (b.end - b.at) * page
	l.request = block.Request{Op: block.Write, Offset: l.offset(b.at), Length: n, Data: l.buffer[:n], Owner: l}
	wantsFUA := func(o *op) bool { return o.user.Flags&block.FUA != 0 }
	if l.appendFailed || !l.unflushed() && slices.ContainsFunc(l.waiting[:l.taken], wantsFUA) {
		l.request.Flags = block.FUA
	}
	s.toLog(&l.request)
}

// nextRecord of a write, with its data in p.
func (o *op) nextRecord(p []byte) record {
	u, r := o.user, record{block: o.logged / page}
	from := o.logged % page
	to := min(u.End()-r.block*page, page)
	r.sectors = uint8(uint(1)<<(to/sector) - uint(1)<<(from/sector))
	if o.own {
		r.kind = kindFilled
	}
	if r.sectors != allSectors {
		clear(p)
	}
	if u.Op == block.Write {
		copy(p[from:to], u.Data[o.logged-u.Offset:])
	}
	hasData := u.Op == block.Write || r.sectors != allSectors
	switch {
	case hasData:
		r.sum = sum(p)
	case u.Flags&block.Unmap != 0:
		r.kind |= kindZero | kindUnmap
	default:
		r.kind |= kindZero
	}
	o.logged += to - from
	return r
}

// Completed implements [block.Owner].
func (l *log) Completed(r *block.Request) {
	s, b := l.source, l.writing
	s.Loop.Free(l.buffer)
	l.writing = nil
	l.buffer = nil
	l.appendFailed = r.Err != nil
	defer l.kick()
	if r.Err != nil {
		l.fail(max(l.taken, 1), r.Err)
		return
	}
	if r.Flags&block.FUA != 0 && !l.unflushed() {
		l.flushed = b.end
	}
	due := l.due()
	l.enter(b)
	if len(l.batches) == 1 || l.due() != due || l.carrying || l.stuck != nil {
		s.Wake()
	}
	var durable []*op
	l.waiting = slices.DeleteFunc(l.waiting, func(o *op) bool {
		switch {
		case o.logged < o.user.End():
			return false
		case o.user.Flags&block.FUA != 0 && l.unflushed(): // a replay needs all batches before it, too
			durable = append(durable, o)
		default:
			o.end(nil)
		}
		return true
	})
	if durable != nil {
		l.endFlushed(durable)
	}
	if len(l.waiting) > 1 && l.waiting[0].user.End()-l.waiting[0].logged > longest { // others need not wait for its end
		l.waiting = append(l.waiting[1:], l.waiting[0])
	}
}

func (l *log) endFlushed(ops []*op) {
	l.source.Spawn(func() {
		err := l.flush()
		for _, o := range ops {
			o.end(err)
		}
	})
}

// fail the first n writes that wait.
func (l *log) fail(n int, err error) {
	for _, o := range l.waiting[:n] {
		o.end(err)
	}
	l.waiting = slices.Delete(l.waiting, 0, n)
	l.full = false
	l.source.Wake()
}

// enter a batch that the disks have.
func (l *log) enter(b *batch) {
	l.batches = append(l.batches, b)
	l.head = b.end
	l.previous = b.sum
	l.records += len(b.records)
	for i := range b.records {
		r := &b.records[i]
		if r.sectors != allSectors {
			r.older = l.index[r.block]
		}
		l.index[r.block] = r
	}
}

// retire the first n batches, which no replay will repeat.
func (l *log) retire(n int) {
	for _, b := range l.batches[:n] {
		for i := range b.records {
			r := &b.records[i]
			r.home, r.older = true, nil
			if l.index[r.block] == r {
				delete(l.index, r.block)
			}
		}
		l.start = b.end
		l.records = l.records - len(b.records)
	}
	if l.start >= l.carried {
		l.stuck = nil
	}
	l.batches = slices.Delete(l.batches, 0, n)
	l.full = false
	l.kick()
}

func (l *log) unflushed() bool { return max(l.flushed, l.start) < l.head }

func (l *log) flush() error {
	if !l.unflushed() {
		return nil
	}
	s, head := l.source, l.head
	if err := s.recordFlushResult(s.flush(s.toLog)); err != nil {
		l.gap = l.head
		if l.writing != nil {
			l.gap++
		}
		return err
	}
	if l.start < l.gap {
		return errEarlierFlush
	}
	l.flushed = max(l.flushed, head)
	return nil
}

// visible calls f with each record that has the last word on some sectors of r's block, from r back.
func (r *record) visible(f func(r *record, sectors uint8)) (all uint8) {
	for ; r != nil && !r.home && all != allSectors; r = r.older {
		if sectors := r.sectors &^ all; sectors != 0 {
			f(r, sectors)
			all |= sectors
		}
	}
	return all
}

// lay sectors of a record over a block. It reports whether data is what the record had.
func (r *record) lay(to, data []byte, sectors uint8) bool {
	if r.kind&kindZero != 0 {
		data = zeroPage[:]
	} else if sum(data) != r.sum {
		return false
	}
	for i := 0; i < page/sector && &to[0] != &data[0]; i++ {
		if sectors>>i&1 != 0 {
			copy(to[i*sector:(i+1)*sector], data[i*sector:])
		}
	}
	return true
}

// readThrough reads pages of the source: from home, and over that what the log has.
func (l *log) readThrough(b []byte, at int64) error {
	type patch struct {
		*record
		sectors uint8
	}
	s, first := l.source, at/page
	var patches []patch
	var home, logged transfer
	for i := range pageCount(int64(len(b))) {
		add := func(r *record, sectors uint8) { patches = append(patches, patch{r, sectors}) }
		if l.index[first+i].visible(add) != allSectors {
			home.read(pageOf(b, i), at+i*page)
		}
	}
	if err := s.run(s.volume.home, &home); err != nil {
		return err
	}
	data := s.Loop.Alloc(min(len(patches)+1, maxRecords) * page)
	defer s.Loop.Free(data)
	for some := range slices.Chunk(patches, maxRecords) {
		logged = checkedTransfer()
		for i, p := range some {
			if p.kind&kindZero == 0 {
				logged.read(pageOf(data, i), l.offset(p.at))
			}
		}
		if err := s.run(s.toLog, &logged); err != nil {
			return err
		}
		for i, p := range some {
			if err := l.choose(p.record, pageOf(data, i)); err != nil {
				return err
			}
			if p.home {
				return l.readThrough(b, at)
			}
			if !p.lay(pageOf(b, p.block-first), pageOf(data, i), p.sectors) {
				return fmt.Errorf("snapshot log: %w", errDamaged)
			}
		}
	}
	return nil
}
