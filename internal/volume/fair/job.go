package fair

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A job is a request for a shared disk. It goes there in one or more pieces.
type job struct {
	user  *block.Request
	flow  *flow
	since time.Duration
	// sent bytes, from the request's beginning.
	sent int64
	// flying counts its pieces at the disk.
	flying int
	// err is the first error of a piece.
	err  error
	next *job
}

func (j *job) unsent() int64 { return j.user.Length - j.sent }

// A piece is a part of a job that the disk has.
type piece struct {
	block.Request
	queue *queue
	job   *job
	// place is the zero value if the piece is outside of the window.
	place place
	next  *piece
}

func (q *queue) enqueue(f *flow, r *block.Request, now time.Duration) {
	j := q.freeJobs
	if j == nil {
		j = new(job)
	}
	q.freeJobs = j.next
	*j = job{user: r, flow: f, since: now}
	if f.last == nil {
		f.first = j
	} else {
		f.last.next = j
	}
	f.last = j
}

// dequeue the first job, of which nothing more is to be sent.
func (f *flow) dequeue() {
	f.first = f.first.next
	if f.first == nil {
		f.last = nil
	}
}

// send the next bytes of a flow's first job.
func (q *queue) send(f *flow, most int64, inWindow bool) {
	j, r, now := f.first, f.first.user, q.loop.Now()
	length := min(j.unsent(), most)

	p := q.freePieces
	if p == nil {
		p = new(piece)
	}
	q.freePieces = p.next
	*p = piece{queue: q, job: j}
	p.Request = block.Request{
		Op: r.Op, Flags: r.Flags, Offset: r.Offset + j.sent, Length: length, Until: r.Until, Choice: r.Choice, Owner: p,
	}
	if r.Op != block.Zero {
		p.Data = r.Data[j.sent : j.sent+length : j.sent+length]
	}
	if inWindow {
		p.place = q.window.enter(length+overhead, now)
	}

	j.sent += length
	j.flying++
	if j.unsent() == 0 {
		f.dequeue()
	}
	f.account += (length + overhead) * f.price()
	q.lead = max(q.lead, f.account)
	if now > j.since && !f.background {
		f.share.waited = now
	}
	q.disk.Submit(&p.Request)
}

// Completed implements [block.Owner].
func (p *piece) Completed(*block.Request) {
	q, j, now := p.queue, p.job, p.queue.loop.Now()
	f := j.flow
	f.activeUntil = now + linger
	q.window.leave(p.place, now)
	if p.Err != nil && j.err == nil {
		j.err = p.Err
		if j.unsent() > 0 { // the rest can't help, and must not follow a piece that was given back
			j.sent = j.user.Length
			f.dequeue()
		}
	}
	*p = piece{next: q.freePieces}
	q.freePieces = p

	j.flying--
	if j.flying == 0 && j.unsent() == 0 {
		q.loop.Complete(j.user, j.err)
		*j = job{next: q.freeJobs}
		q.freeJobs = j
	}
	q.dispatch()
}
