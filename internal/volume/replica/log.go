package replica

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
)

// fits reports whether another batch may be appended now.
func (r *replica) fits(indexed int) bool { return r.appendHolds == 0 && r.HasRoomFor(indexed) }

// committed is the offset up to which the log is durable, and stays as it is. A Secondary may drop what it has made
// durable, until the Primary has called that durable, too: L5.
func (r *replica) committed() int64 {
	if r.primary() {
		return r.Durable()
	}
	return min(r.Durable(), r.primaryDurable)
}

// enter a batch that follows the head. Its data becomes the log's. The caller then writes it, before it waits.
func (r *replica) enter(b *logformat.Batch) {
	r.checkAppend(b)
	r.Push(b, r.committed())
}

// truncate drops a tail that no volume has. The next batch overwrites it.
func (r *replica) truncate(offset int64) {
	r.Cut(offset)
	r.primaryDurable = min(r.primaryDurable, r.Head().Offset)
}

// Review implements [block.Review] for a log.
func (v *Volume) Review(pages []int64, done func(lost []int64, err error)) {
	v.host.Spawn(func() {
		open := func() bool { return v.replica != nil && v.replica.open && !v.replica.closing() }
		v.host.Within(logWaitTimeout, func() bool { return v.closed != nil || open() })
		if !open() {
			done(nil, errors.New("the log has not been read"))
			return
		}
		r := v.replica
		r.startWorker(func() { done(r.RepairPages(pages)) })
	})
}

// logOwner implements [journal.Owner].
type logOwner struct{ r *replica }

func (o logOwner) Submit(q *block.Request)     { o.r.log.below(q) }
func (o logOwner) Length() int64               { return o.r.log.length() }
func (o logOwner) Recovered() bool             { return o.r.open }
func (o logOwner) Closing() bool               { return o.r.closing() }
func (o logOwner) Failure() error              { return o.r.failure }
func (o logOwner) Fail(err error)              { o.r.fail(err) }
func (o logOwner) Wait(holds func() bool) bool { return o.r.wait(holds) }
func (o logOwner) Busy(writes int)             { o.r.workers += writes }
func (o logOwner) Advanced()                   { o.r.answer() }

func (o logOwner) Stir() {
	if o.r.primary() {
		o.r.moveOn()
	} else {
		o.r.Wake()
	}
}

func (o logOwner) Needed() int64 {
	r := o.r
	from := r.Header().Applied.Offset
	for _, l := range r.links {
		if l.logged {
			from = min(from, l.acked)
		}
	}
	return max(from, r.Ring().Oldest(r.Head().Offset))
}
