package snapshot

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// errRetired closes a source whose volume goes on without this log. No user sees it (S15).
var errRetired = fmt.Errorf("%w: the snapshot log is no longer in use", block.ErrGone)

// op is a request to a source.
type op struct {
	block.Request // as it goes home
	source        *source
	user          *block.Request
	// own is true for a request of the layer itself, and false for one of a user.
	own bool
	// awaited is true if the write has waited for the presaver. It does that only once.
	awaited bool
	// logged is the offset up to which the log has taken the write.
	logged int64
	next   *op
}

// submit a request of a user.
func (s *source) submit(r *block.Request) {
	switch {
	case s.closed != nil:
		s.answer(r, s.closed)
	case !s.loaded && s.workErr != nil:
		s.Loop.Complete(r, s.workErr)
	case !s.fill.planned() && s.fill.failure() != nil:
		s.Loop.Complete(r, s.fill.failure())
	case !s.loaded || s.holds > 0 || !s.fill.planned():
		s.held = append(s.held, r)
		s.Wake()
	case isTrim(r) && !s.fill.active():
		s.active++
		o := s.newOp(r, false)
		s.Spawn(func() { o.end(s.trim(r)) })
	default:
		s.active++
		if o := s.newOp(r, false); !s.fill.active() || !s.fill.intercept(o) {
			o.begin()
		}
	}
}

// answer a request of a user. One that the source's retirement has cut short begins again (S15).
func (s *source) answer(r *block.Request, err error) {
	if errors.Is(err, errRetired) {
		s.volume.submit(r)
	} else {
		s.Loop.Complete(r, err)
	}
}

// admit the requests that need not be held any more.
func (s *source) admit() {
	held := s.held
	s.held = nil
	for _, r := range held {
		s.submit(r)
	}
}

// inner submits a request of the layer itself, below the hold and the fill.
func (s *source) inner(r *block.Request) { s.newOp(r, true).begin() }

func (s *source) newOp(r *block.Request, own bool) *op {
	o := s.freeOps
	if o == nil {
		o = &op{source: s}
	}
	s.freeOps = o.next
	o.user = r
	o.own = own
	o.awaited = false
	return o
}

func (o *op) begin() {
	s, r := o.source, o.user
	if r.Op == block.Write && r.Length >= s.bulk && s.saving && !o.own {
		s.presaver.follow(r)
	}
	switch {
	case r.Op == block.Write || r.Op == block.Zero:
		o.write()
	case r.Op == block.Flush && s.log.unflushed():
		s.Spawn(func() { o.end(s.all(s.log.flush, s.flushHome)) })
	case r.Op == block.Read && s.log.has(r):
		s.Spawn(func() { o.end(s.readPages(r, s.log.readThrough)) })
	default:
		o.submitHome()
	}
}

func (o *op) write() {
	s, r := o.source, o.user
	s.writes++
	direct := !s.log.appendFailed && !s.log.has(r) // S6
	for b := r.Offset / page; direct && s.saving && b*page < r.End(); b++ {
		direct = s.saved.has(b) // S3
	}
	if !direct && r.Flags&block.Fast != 0 { // so a discard is left out
		o.end(block.ErrNotFast)
		return
	}
	marked := o.own || !s.tracking || s.changes.raise(r.Offset, r.End(), s.header.Current) // S7
	switch {
	case direct && marked:
		o.submitHome()
	case direct && (r.Op == block.Zero || r.Length >= s.bulk):
		s.Spawn(func() {
			if err := s.changes.write(); err != nil {
				o.end(err)
			} else {
				o.write()
			}
		})
	case !direct && !o.awaited && r.Length >= s.bulk && s.presaver.coming(r):
		s.presaver.await(o)
	default:
		o.logged = r.Offset
		s.log.waiting = append(s.log.waiting, o)
		s.log.kick()
	}
}

func (o *op) submitHome() {
	o.Request = *o.user
	o.Owner = o
	if o.Op == block.Status {
		block.MaskHoles(&o.Request, o.source.log.spans(o.user))
	}
	o.source.volume.home(&o.Request)
}

// Completed implements [block.Owner].
func (o *op) Completed(*block.Request) {
	if o.Op == block.Flush {
		_ = o.source.recordFlushResult(o.Err)
	}
	o.user.Extents = o.Extents
	o.Data = nil
	o.Extents = nil
	o.end(o.Err)
}

func (o *op) end(err error) {
	s, r := o.source, o.user
	if !o.own {
		if err != nil && r.Op == block.Read {
			s.markOwnSuspect(r)
		}
		if r.Op == block.Flush && s.flushErr != nil {
			err, s.flushErr = cmp.Or(err, s.flushErr), nil
			if s.idle() {
				s.Changed(s.volume.id)
			}
		}
		s.active--
		if s.active == 0 && (s.holds > 0 || !s.fill.planned()) {
			s.Wake()
		}
	}
	o.user = nil
	o.next = s.freeOps
	s.freeOps = o
	if o.own {
		s.Loop.Complete(r, err)
	} else {
		s.answer(r, err)
	}
}

func (s *source) flushHome() error { return s.recordFlushResult(s.flush(s.volume.home)) }

// recordFlushResult remembers a failed flush, and returns err. Such a flush may lose the writes of anybody, and the
// disk tells only one caller.
func (s *source) recordFlushResult(err error) error {
	if err != nil {
		s.flushFailures++
		s.flushErr = err
	}
	return err
}

// durably runs write, and flushes what it has written.
func (s *source) durably(write, flush func() error) error {
	failures := s.flushFailures
	err := write()
	if err == nil {
		err = flush()
	}
	if err == nil && failures != s.flushFailures {
		err = errEarlierFlush
	}
	return err
}
