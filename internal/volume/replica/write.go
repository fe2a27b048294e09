package replica

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/pledge"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// sealedAtOnce batches are on their way to the disk. What comes meanwhile shares the next one.
	sealedAtOnce = 4
	// backlogUnits is how far a Primary's volumes may fall behind its log. Memory usually has that much, so that
	// nothing is read back.
	backlogUnits = 36
)

// A writer is the part of a replica that only a Primary uses.
type writer struct {
	// leading is true once the first batch of this Primary's epoch is durable.
	leading bool
	// starting is true while the Primary answers no request yet (L5).
	starting bool
	// listenUntil is how long a starting Primary waits for silent members, which may know a later term.
	listenUntil time.Duration
	// seamless is true if this Primary goes on exactly where the last one has stopped.
	seamless bool
	// epochEnd is the end of the epoch's first batch.
	epochEnd int64
	// configEnd is the end of the last configuration that this Primary has logged, or 0.
	configEnd int64

	// queue has the writes that wait for a batch.
	queue []*op
	// sealed has the writes that are in a batch and wait for the log's disk, in the order of the log.
	sealed []*op
	// flushing has the requests that wait for the log to be durable, here and on the awaited members.
	flushing []*op
	// notes wait for a batch, and go before the writes in queue.
	notes   []*pendingNote
	freeOps []*op

	// acknowledged is the end of the last write that was answered. A flush covers the log up to here.
	acknowledged int64
	// answeredFlush is an offset beyond which no flush was answered.
	answeredFlush int64
	// inherited is what is left of the backlog with which this Primary began. hasRoom allows it on top of the usual
	// one.
	inherited int64
	// throttle is why writes wait or fail.
	throttle throttle
	// wokenAt is where the log's disk was when the fibers were last woken for it.
	wokenAt int64
	habit   habit
	ages    ages
	pledger pledge.Keeper
}

// An op is a write, a zeroing or a flush.
type op struct {
	user *block.Request
	// volume is nil for a write of the replica itself.
	volume *Volume
	number uint32
	// sealed counts the bytes of the request that are in batches.
	sealed int64
	// end is the offset that the log must reach before the request is answered.
	end int64
	// flushExpected is true if a flush will probably follow the write.
	flushExpected bool
}

// A pendingNote is a control record that is not in a batch yet.
type pendingNote struct {
	note *replicapb.Note
	// end is the position after the note's batch. It is nil until the note is sealed.
	end *replicapb.Position
}

func (r *replica) write(v *Volume, q *block.Request) {
	err := r.unsynchronised()
	switch {
	case q.Op == block.Flush && v.flushErr != nil:
		err, v.flushErr = v.flushErr, nil
	case q.Op != block.Flush && v.writeErr != nil:
		err = v.writeErr
	case q.Flags&block.Fast != 0 && (!v.body.Info().FastZero || v.table.Snapshots != nil):
		err = block.ErrNotFast // all members must have the same bytes, so even a discard is a write
	}
	if err != nil {
		r.Loop.Complete(q, err)
		return
	}
	var o *op
	if n := len(r.freeOps); n > 0 {
		o, r.freeOps = r.freeOps[n-1], r.freeOps[:n-1]
	} else {
		o = &op{}
	}
	*o = (op{user: q, volume: v, number: v.number(), flushExpected: r.habit.next(q.Op)})
	if q.Op == block.Flush {
		o.end = r.acknowledged
		r.flushing = append(r.flushing, o)
		r.requestFlushEverywhere(o.end)
		r.answer()
	} else {
		r.queue = append(r.queue, o)
	}
	r.moveOn()
}

// needsFlush reports whether a write is answered only when it is durable.
func (r *replica) needsFlush(o *op) bool {
	return o.user.Flags&block.FUA != 0 ||
		slices.ContainsFunc(r.links, func(l *link) bool { return l.awaited && l.settings().GetEveryWrite() })
}

// answer the requests that the log and the listed members have: L3, L4.
func (r *replica) answer() {
	if !r.primary() || r.stopped { // one that has stopped has dropped its links, and with them the list
		return
	}
	n := 0
	for ; n < len(r.sealed) && r.sealed[n].end <= r.Written(); n++ {
		if o := r.sealed[n]; r.needsFlush(o) {
			r.flushing = append(r.flushing, o)
			r.requestFlushEverywhere(o.end)
		} else {
			r.finish(o, nil)
		}
	}
	r.sealed = slices.Delete(r.sealed, 0, n)
	if len(r.flushing) == 0 {
		return
	}
	safe, refusal := r.safe(), r.unsynchronised()
	r.flushing = slices.DeleteFunc(r.flushing, func(o *op) bool {
		switch {
		case refusal != nil: // even if the member's log has it: in a repair, a takeover would go back
			r.finish(o, refusal)
		case o.end <= safe:
			r.checkFlush(o.end)
			r.answeredFlush = max(r.answeredFlush, o.end)
			r.finish(o, nil)
		default:
			return false
		}
		return true
	})
}

func (r *replica) finish(o *op, err error) {
	if err == nil {
		r.acknowledged = max(r.acknowledged, o.end)
	}
	r.Loop.Complete(o.user, err)
	r.freeOps = append(r.freeOps, o)
}

// takeOps removes the requests of one volume, or of all, that have no answer.
func (r *replica) takeOps(v *Volume) (taken []*op) {
	for _, list := range []*[]*op{&r.flushing, &r.sealed, &r.queue} {
		taken = append(taken, take(list, func(o *op) bool { return v == nil || o.volume == v })...)
	}
	return taken
}

func take(list *[]*op, which func(*op) bool) []*op {
	taken := slices.DeleteFunc(slices.Clone(*list), func(o *op) bool { return !which(o) })
	*list = slices.DeleteFunc(*list, which)
	return taken
}

// note appends a note before all writes that wait, and returns its end. It returns nil if the member loses the role, or
// the log closes, before the note is sealed.
func (r *replica) note(note *replicapb.Note) *replicapb.Position {
	n := &pendingNote{note: note}
	r.notes = append(r.notes, n)
	r.wait(func() bool { return n.end != nil || !r.primary() })
	r.notes = without(r.notes, n)
	return n.end
}

func (r *replica) keepSealing() {
	// Notes are not throttled by links: a pause or an epoch must get through to end that.
	noteDue := func() bool { return len(r.notes) > 0 && r.notes[0].end == nil && r.fits(2*logformat.MaxIndexed) }
	writeDue := func() bool {
		if !r.writeIsNext() {
			return false
		}
		t := r.strictestThrottle()
		return t != r.throttle || t.fails || t == throttle{} && r.hasRoom()
	}
	due := func() bool { return r.primary() && r.Writing() < sealedAtOnce && (noteDue() || writeDue()) }
	for r.wait(due) {
		if noteDue() {
			r.sealNote(r.notes[0])
			continue
		}
		r.throttle = r.strictestThrottle()
		switch {
		case r.throttle.fails:
			for _, o := range r.queue {
				r.finish(o, r.throttle.err())
			}
			r.queue = r.queue[:0]
		case r.throttle == throttle{} && r.hasRoom():
			r.sealWrites()
		case r.throttle.cause == byLog: // nobody may flush now, and only a flush shows that a member is too slow
			r.requestFlushEverywhere(r.Head().Offset)
		}
	}
}

// writeIsNext reports whether a write waits that only a throttle or a lack of room can hold up.
func (r *replica) writeIsNext() bool {
	return len(r.queue) > 0 && !r.starting && r.appendHolds == 0 && !r.collides(r.queue[0])
}

// hasRoom bounds the backlog, so that a start has little to read. A takeover may begin with far more.
func (r *replica) hasRoom() bool {
	return r.fits(logformat.MaxIndexed+logformat.MaxIndexed/8) &&
		r.Head().Offset-r.Applied().Offset < r.inherited+r.backlog()
}

func (r *replica) collides(o *op) bool {
	c := r.copier.Copying()
	return c.Volume != nil && o.volume != nil && o.number == c.Volume.Number &&
		o.user.Offset < c.Offset+c.Length && c.Offset < o.user.End()
}

func (r *replica) sealNote(n *pendingNote) {
	switch kind := n.note.Kind.(type) {
	case *replicapb.Note_Epoch:
		kind.Epoch.From = r.Head().Offset
	case *replicapb.Note_Message:
		kind.Message.Offset = r.Head().Offset
	}
	text, _ := proto.MarshalOptions{Deterministic: true}.Marshal(n.note) // its texts came as valid messages
	b := &logformat.Batch{Note: n.note, Entries: []logformat.Entry{{Length: uint32(len(text)), At: page}}}
	b.Data = r.Loop.Alloc(int(page + logformat.WholePages(int64(len(text)))))
	copy(b.Data[page:], text)
	r.RequestFlush(r.Head().Offset + int64(len(b.Data)))
	before := r.Head().Config
	r.seal(b, r.Head().Context.After(n.note), 0)
	n.end, r.notes = r.Head().Position(), r.notes[1:]
	if c := n.note.GetConfig(); c != nil { // nothing applies a write behind the note that ends its volume
		r.configEnd = r.Head().Offset
		r.noteBunkers(before)
		r.resubmit(take(&r.queue, func(o *op) bool { return logformat.VolumeIn(c, o.number) == nil }))
	}
}

// sealWrites makes one batch of the requests that wait. A long one takes several.
func (r *replica) sealWrites() {
	b := &logformat.Batch{Entries: make([]logformat.Entry, 0, min(len(r.queue), logformat.MaxEntries))}
	size, whole := int64(page), 0
	for _, o := range r.queue {
		q := o.user
		e := logformat.Entry{Volume: o.number, Offset: q.Offset + o.sealed, At: uint32(size)}
		left := q.Length - o.sealed
		e.Length = uint32(min(left, r.unit-size))
		if q.Op == block.Zero {
			e.Length = uint32(min(left, logformat.MaxZero))
			e.Flags = logformat.FlagZero
			if q.Flags&block.Unmap != 0 {
				e.Flags |= logformat.FlagUnmap
			}
		}
		if e.Length == 0 || len(b.Entries) == logformat.MaxEntries || r.collides(o) {
			break
		}
		b.Entries = append(b.Entries, e)
		if q.Op == block.Write {
			size += logformat.WholePages(int64(e.Length))
		}
		o.sealed += int64(e.Length)
		if o.sealed < q.Length {
			break
		}
		whole++
	}
	b.Data = r.Loop.Alloc(int(size))
	for i, e := range b.Entries {
		o := r.queue[i]
		if o.user.Op == block.Write {
			copy(e.In(b.Data), o.user.Data[e.Offset-o.user.Offset:])
		}
		o.end = r.Head().Offset + size
		if i < whole && (o.flushExpected || r.needsFlush(o)) {
			r.requestFlushEverywhere(o.end)
		}
	}
	r.sealed = append(r.sealed, r.queue[:whole]...)
	r.queue = slices.Delete(r.queue, 0, whole)
	r.seal(b, r.Head().Context, int64(whole))
}

func (r *replica) seal(b *logformat.Batch, e *logformat.Context, writes int64) {
	b.From, b.Own = r.Head().Offset, true
	b.End = logformat.Mark{
		Offset: b.From + int64(len(b.Data)), Writes: r.Head().Writes + writes, Time: r.Date().UnixNano(), Context: e,
	}
	logformat.EncodeBatch(b, r.Head().Sum)
	r.ages.note(b.From, r.Loop.Now())
	r.overrun(b.End.Offset)
	r.enter(b)
	r.WriteBatches(b)
}

// refuseOps ends all requests that have no answer.
func (r *replica) refuseOps(err error) {
	for _, o := range r.takeOps(nil) {
		r.finish(o, err)
	}
}
