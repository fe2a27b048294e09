package multipath

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// rounds over all working paths make an error the disk's.
	rounds = 2
	// maxTries ends a request that breaks every path that it takes.
	maxTries = 2 * MaxPaths
)

// A transfer is a user's request, and its current try.
type transfer struct {
	block.Request
	d           *Disk
	user        *block.Request
	path        *path
	place       int // in flying
	begun, sent time.Duration
	until       time.Duration
	covers      uint64 // of a flush: Disk.written at its start

	tries, rounds int
	// erred are the paths that have answered with an error in this round, the last one with err.
	erred []*path
	err   error
	// verdict is the number of that path's check which shows whether err was the disk's; 0: none is awaited.
	verdict uint64
	strayed bool
}

// A span of the disk. The zero value is empty.
type span struct{ from, to int64 }

func (s span) overlaps(o span) bool { return s.from < o.to && o.from < s.to }

func (s span) with(o span) span {
	if s == (span{}) || o == (span{}) {
		return cmp.Or(s, o)
	}
	return span{min(s.from, o.from), max(s.to, o.to)}
}

// changes is what a request writes.
func changes(r *block.Request) span {
	if r.Op == block.Write || r.Op == block.Zero {
		return span{r.Offset, r.End()}
	}
	return span{}
}

// A stray is a write that may still reach the disk over a failed path: W3.
type stray struct {
	span
	path *path
	// of is the transfer that may repeat it; nil: that has ended.
	of *transfer
}

// Submit implements [block.Device].
func (d *Disk) Submit(r *block.Request) {
	var t *transfer
	if n := len(d.free); n > 0 {
		t, d.free = d.free[n-1], d.free[:n-1]
	} else {
		t = &transfer{}
	}
	r.Next = nil
	*t = transfer{d: d, user: r, begun: d.c.Loop.Now(), covers: d.written, erred: t.erred[:0]}
	d.counters.InFlight++
	t.proceed()
}

// proceed sends the request, ends it, or lets it wait.
func (t *transfer) proceed() {
	d := t.d
	if t.verdict != 0 {
		switch {
		case t.path.passed >= t.verdict && t.path.upAt <= t.sent: // the path has worked all the time
			if t.rounds++; t.rounds == rounds || t.user.Op == block.Flush { // W4
				t.end(t.err)
				return
			}
			fallthrough
		case t.path.phase != up || t.path.upAt > t.sent:
			t.verdict, t.erred = 0, t.erred[:0]
		}
	}
	p := d.choose(t.erred)
	if p == nil {
		p = d.choose(nil)
	}
	switch {
	case d.ended != nil:
		t.end(d.ended)
	case t.tries == maxTries:
		t.end(t.err)
	case t.user.Op == block.Status && len(d.strays) > 0: // a stray may yet fill a hole
		t.user.Extents = append(t.user.Extents, block.Extent{Length: min(t.user.Length, block.Unsure)})
		t.end(nil)
	case p != nil && t.verdict == 0 && !t.blocked():
		t.send(p)
	case t.overdue():
		t.end(fmt.Errorf("%w: %s does not answer", block.ErrGone, d.c.Name))
	default:
		d.waiting = append(d.waiting, t)
	}
}

func (t *transfer) overdue() bool {
	until := t.user.Until
	return until != nil && *until != 0 && *until <= t.d.c.Loop.Now()
}

// blocked by W3. A write is repeated after all others to its range, so that its stray changes nothing.
func (t *transfer) blocked() bool {
	own := changes(t.user)
	return slices.ContainsFunc(t.d.strays, func(s stray) bool { return s.of != t && s.overlaps(own) }) ||
		t.strayed && slices.ContainsFunc(t.d.flying, func(o *transfer) bool { return changes(o.user).overlaps(own) })
}

func (d *Disk) resume() {
	waiting := d.waiting
	d.waiting = nil
	for _, t := range waiting {
		t.proceed()
	}
}

func (t *transfer) send(p *path) {
	d := t.d
	t.Request, t.until = *t.user, 0
	t.Owner, t.Until = t, cmp.Or(t.Until, &t.until)
	t.path, t.sent, t.place = p, d.c.Loop.Now(), len(d.flying)
	d.flying = append(d.flying, t)
	t.tries++
	d.turn++
	p.turn = d.turn
	p.counters.InFlight++
	d.submit(p, &t.Request)
}

// Completed implements [block.Owner].
func (t *transfer) Completed(r *block.Request) {
	d, p, err := t.d, t.path, r.Err
	last := d.flying[len(d.flying)-1]
	d.flying[t.place], last.place = last, t.place
	d.flying = d.flying[:len(d.flying)-1]
	p.counters.InFlight--
	p.counters.Count(r, d.c.Loop.Now()-t.sent, err)
	d.answered(p, r, t.sent)
	_, wrong := p.reason.(wrongDisk)
	switch gone := errors.Is(err, block.ErrGone); {
	case err == nil && p.phase == failed && wrong:
		t.err = errtag.Of(p.reason).Errorf("%w: %v", block.ErrGone, p.reason)
		t.proceed()
	case err == nil && r.Op == block.Flush && d.ended != nil: // W4
		t.end(d.ended)
	case err == nil:
		t.succeed()
	case gone && (d.single || t.overdue() && p.phase == up && d.choose([]*path{p}) == nil):
		p.doubt = p.doubt.with(changes(r)) // the only path stays, and keeps the order by itself (B7)
		t.end(err)
	case gone:
		t.lose(err)
	case d.single || errors.Is(err, block.ErrNotFast):
		t.end(err)
	default:
		t.retry(err)
	}
	d.release(p)
	d.resume()
}

func (t *transfer) succeed() {
	d := t.d
	t.user.Extents = t.Extents
	switch t.Op {
	case block.Flush:
		d.flushed = max(d.flushed, t.covers)
	case block.Write, block.Zero:
		if t.Flags&block.FUA == 0 {
			d.written++
		}
		d.stamps.outdated, d.stamps.refused = true, false
	}
	for _, p := range t.erred {
		if p != t.path && p.phase == up && p.upAt <= t.sent && t.path.phase == up {
			d.fail(p, t.err) // the disk could do it
		}
	}
	t.end(nil)
}

// lose the path, and go on with another.
func (t *transfer) lose(err error) {
	d := t.d
	if s := changes(t.user); s != (span{}) {
		d.strays, t.strayed = append(d.strays, stray{s, t.path, t}), true
	}
	t.err = err
	if d.fail(t.path, err); t.overdue() {
		t.end(err)
		return
	}
	t.proceed()
}

// retry after an error that may be the path's or the disk's.
func (t *transfer) retry(err error) {
	d, p := t.d, t.path
	t.erred, t.err = append(t.erred, p), err
	if d.choose(t.erred) == nil || t.Op == block.Flush && errors.Is(err, block.ErrIO) {
		t.verdict = p.checks + 1
	}
	p.suspect = true
	d.check(p)
	t.proceed()
}

func (t *transfer) end(err error) {
	d, r := t.d, t.user
	for i := range d.strays {
		if d.strays[i].of == t {
			d.strays[i].of = nil
		}
	}
	d.counters.InFlight--
	d.counters.Count(r, d.c.Loop.Now()-t.begun, err)
	t.user, t.Data = nil, nil
	d.free = append(d.free, t)
	d.c.Loop.Complete(r, err)
	d.finishClosing()
}
