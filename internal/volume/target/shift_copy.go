package target

import (
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// shiftWrite is a write or a zeroing on its way to both places of a shift. It keeps its token while it waits: all that
// it can wait for is at the disks.
type shiftWrite struct {
	x            *shift
	user         *block.Request
	older, newer block.Request
	until        time.Duration
	left         int
	next         *shiftWrite
}

func (w *shiftWrite) locked() {
	s, u := w.x.s, w.user
	v := s.volume
	if v.refusal != nil {
		w.end(v.refusal)
		return
	}
	flags := u.Flags &^ block.Hint // both places must do the same
	w.older = block.Request{
		Op: u.Op, Flags: flags, Offset: u.Offset, Length: u.Length, Data: u.Data, Until: u.Until, Owner: w,
	}
	w.left = 1
	if s.conf.Phase == paired || s.err == nil && w.x.start+u.Offset < s.taken { // else the copy is still to come
		w.until = v.Loop.Now() + v.Patience
		w.newer = w.older
		w.newer.Flags, w.newer.Until = flags&^block.Fast|block.FUA, &w.until // S2
		w.left++
		v.busy++
		w.x.to.Submit(&w.newer)
	}
	w.x.from.Submit(&w.older)
}

// Completed implements [block.Owner].
func (w *shiftWrite) Completed(leg *block.Request) {
	s := w.x.s
	if leg.Err != nil {
		s.fail(fmt.Errorf("a write has failed: %w", leg.Err))
	}
	if w.left--; w.left > 0 {
		s.volume.release()
		return
	}
	outcome := &w.older
	if outcome.Err == nil && s.conf.Phase == paired { // S3
		outcome = &w.newer
	}
	w.user.Disk = outcome.Disk
	w.end(outcome.Err)
}

// end passes the token up.
func (w *shiftWrite) end(err error) {
	s := w.x.s
	s.volume.Loop.Complete(w.user, err)
	s.lock.release(w)
	*w = shiftWrite{next: s.spare}
	s.spare = w
}

// shiftJob copies the shifts, one piece at a time. It has that piece for itself meanwhile: S5.
type shiftJob struct {
	block.Request
	s     *shifting
	timer block.Timer
	// notBefore is set by the rate, and by users.
	notBefore    time.Duration
	began, until time.Duration
	// x is the shift that has the piece. buffer is nil between pieces.
	x      *shift
	buffer []byte
	meter
}

func (j *shiftJob) init(s *shifting) {
	j.s = s
	j.timer.Fire = j.start
	j.since = s.volume.Loop.Now()
}

// resume the copy, if there is one.
func (s *shifting) resume() {
	if s != nil && s.conf.Phase != switched && s.copied < s.total {
		s.volume.Loop.Set(&s.job.timer, max(s.job.notBefore, s.volume.Loop.Now()))
	}
}

func (j *shiftJob) start() {
	s, v := j.s, j.s.volume
	if v.shifting != s || v.held || v.refusal != nil || j.buffer != nil || s.copied == s.total || s.failure() != nil {
		return
	}
	j.x = s.shifts[sort.Search(len(s.shifts), func(i int) bool { return s.shifts[i].start > s.copied })-1]
	s.taken = min(s.copied+copyPiece, j.x.start+j.x.Info().Size)
	j.began = v.Loop.Now()
	j.buffer = v.Loop.Alloc(copyPiece)
	v.busy++
	v.serving++
	if s.lock.acquire(s.copied, s.taken, j, false) {
		j.locked()
	}
}

func (j *shiftJob) locked() { j.send(block.Read) }

// send gives the disk a time: one that hangs must not keep the table from changing.
func (j *shiftJob) send(op block.Op) {
	s, v := j.s, j.s.volume
	data := j.buffer[:s.taken-s.copied]
	j.until = v.Loop.Now() + v.Patience
	j.Request = block.Request{
		Op: op, Flags: block.Background, Offset: s.copied - j.x.start, Length: int64(len(data)), Data: data,
		Until: &j.until, Owner: j,
	}
	switch {
	case v.refusal != nil:
		v.Loop.Complete(&j.Request, v.refusal)
	case op == block.Read:
		j.x.from.Submit(&j.Request)
	default:
		fill(&j.Request, block.FUA|block.Background, data, j.x.to) // S2
		j.x.to.Submit(&j.Request)
	}
}

var (
	errOldPlace = errors.New("the old place can't be read")
	errNewPlace = errors.New("the new place can't be written")
)

// Completed implements [block.Owner].
func (j *shiftJob) Completed(*block.Request) {
	s, v := j.s, j.s.volume
	switch {
	case j.Err != nil && j.Op == block.Read:
		s.fail(fmt.Errorf("%w: %w", errOldPlace, j.Err))
	case j.Err != nil:
		s.fail(fmt.Errorf("%w: %w", errNewPlace, j.Err))
	case j.Op == block.Read:
		j.send(block.Write)
		return
	default:
		j.pace(s.taken - s.copied)
		s.copied = s.taken
	}
	v.Loop.Free(j.buffer)
	j.buffer, j.Data = nil, nil
	s.lock.release(j)
	if s.ready() {
		v.Event(RelayoutReady{})
	}
	s.resume()
	v.release()
	v.serving--
	v.stopIfIdle()
}

func (j *shiftJob) pace(bytes int64) {
	j.moved += bytes
	j.notBefore = j.s.volume.rested(j.began)
	if rate := j.s.conf.CopyRate; rate > 0 {
		j.notBefore = max(j.notBefore, j.began+time.Duration(bytes)*time.Second/time.Duration(rate))
	}
}
