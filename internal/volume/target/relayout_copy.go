package target

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// windowCopier copies a relayout's window to the tree that is not read there, and then flushes that tree.
type windowCopier struct {
	r     *relayout
	jobs  [copyJobs]windowJob
	busy  int
	timer block.Timer
	// notBefore is set by the rate, by users, and after an error.
	notBefore time.Duration

	next int64
	// window counts the windows. A job of an earlier one proves nothing.
	window int
	// rewinds counts how often the copy went back. A flush that began before that proves nothing.
	rewinds int
	// possibleLosses is the volume's possibleLosses when the copy began, or was last flushed.
	possibleLosses uint64
	// complete is true while the trees are durably alike in the window.
	complete bool
	// proven is true once complete has been true for this window, so that a table may rely on it (L2).
	proven bool
	// ordered is true once no write from before the relayout is left that a copy could overtake.
	ordered bool
	err     error

	disputes disputes
	scout    scout
	meter
}

// pollInterval is the pause of a copier that waits for something which sends no news.
const pollInterval = 10 * time.Millisecond

// windowJob copies one piece, or flushes. It has its range for itself meanwhile: L4.
type windowJob struct {
	block.Request
	c               *windowCopier
	busy            bool
	window, rewinds int
	from, to        int64
	source          int
	began           time.Duration
	buffer          []byte
	choice          block.Choice
	// empty counts the first bytes that the source has called a hole.
	empty int64
}

func (c *windowCopier) init(r *relayout) {
	c.timer.Fire = c.start
	c.since = r.volume.Loop.Now()
	c.r = r
}

// begin a new window.
func (c *windowCopier) begin() {
	if c.err != nil {
		c.notBefore = 0
	}
	c.window++
	c.disputes.forget()
	c.next, _ = c.r.window()
	c.possibleLosses = c.r.volume.possibleLosses
	c.complete = false
	c.proven = false
	c.err = nil
}

// again notes that a range may differ between the trees. The copy goes back there after a pause.
func (c *windowCopier) again(from, to int64, why error) {
	if first, end := c.r.window(); from < end && first < to {
		c.rewinds++
		c.next = min(c.next, max(from, first))
		c.complete = false
		c.err = why
		c.notBefore = c.r.volume.Loop.Now() + copyRetry
		c.kick()
	}
}

func (c *windowCopier) kick() {
	c.r.volume.Loop.Set(&c.timer, max(c.notBefore, c.r.volume.Loop.Now()))
}

func (c *windowCopier) start() {
	r, v := c.r, c.r.volume
	now := v.Loop.Now()
	if v.held || v.refusal != nil || r.finished() || r.conf.CopyPaused || c.complete || c.disputes.open > 0 {
		return
	}
	c.ordered = c.ordered || !slices.ContainsFunc(v.mirrors, (*mirror).writesInPieces)
	if !c.ordered {
		v.Loop.Set(&c.timer, now+pollInterval)
		return
	}
	most := copyJobs
	if r.inside > c.busy || v.inUse() {
		most = 1 // users first
	}
	for _, end := r.window(); c.busy < most; {
		switch {
		case now < c.notBefore:
			c.kick()
			return
		case c.next < end:
			from := c.next
			op, to, ok := c.plan(from, end)
			if !ok {
				return // the scout kicks
			}
			c.next = to
			if r.conf.CopyRate > 0 && op == block.Read {
				c.notBefore = now + time.Duration(to-from)*time.Second/time.Duration(r.conf.CopyRate)
			}
			c.launch(op, from, to)
		case c.busy == 0:
			// It takes turns with users' flushes: one of those could get the error for what was copied.
			c.launch(block.Flush, r.info.Size, math.MaxInt64)
		default:
			return
		}
	}
}

// writesInPieces reports whether some write has not locked all of its range yet. A read waits for all others that it
// overlaps (M2).
func (m *mirror) writesInPieces() bool {
	return m.discards > 0 || slices.ContainsFunc(m.lock.entries, func(e lockEntry) bool {
		w, ok := e.holder.(*write)
		return ok && w.to < w.user.End()
	})
}

func (c *windowCopier) launch(op block.Op, from, to int64) {
	r := c.r
	first, _ := r.window()
	j := &c.jobs[slices.IndexFunc(c.jobs[:], func(j windowJob) bool { return !j.busy })]
	*j = windowJob{c: c, busy: true, window: c.window, rewinds: c.rewinds, from: from, to: to}
	j.source = r.treeAt(first)
	j.Op = op
	j.Flags = block.Background
	j.Owner = j
	j.began = r.volume.Loop.Now()
	c.busy++
	r.volume.serving++
	r.enter()
	if r.lock.acquire(from, to, j, false) {
		j.resume()
	}
}

func (j *windowJob) locked() { j.resume() }

// resume implements [step].
func (j *windowJob) resume() {
	switch r := j.c.r; {
	case j.window != j.c.window:
		j.end(nil)
	case !r.admits(j):
	case j.Op == block.Flush:
		r.send(1-j.source, &j.Request)
	case j.Op == block.Status:
		j.askSource()
	case j.Op == block.Zero:
		j.Offset, j.Length = j.from, j.to-j.from
		r.send(1-j.source, &j.Request)
	case j.Op == block.Read:
		if j.buffer == nil {
			j.buffer = r.volume.Loop.Alloc(copyPiece)
		}
		j.Offset = j.from
		j.Length = j.to - j.from
		j.Data = j.buffer[:j.to-j.from]
		if j.c.disputes.needsComparison(&r.volume.core, j.from) {
			j.Choice = &j.choice
		}
		r.send(j.source, &j.Request)
	default:
		j.Offset = j.from
		j.Length = j.to - j.from
		j.Choice = nil
		fill(&j.Request, block.Background, j.buffer[:j.to-j.from], r.trees[1-j.source])
		r.send(1-j.source, &j.Request)
	}
}

// Completed implements [block.Owner].
func (j *windowJob) Completed(*block.Request) {
	v := j.c.r.volume
	if j.Op == block.Flush && j.Err != nil {
		v.recordPossibleLoss(j.Err) // users have written there, too
	}
	switch {
	case j.Op == block.Status:
		j.heard()
	case j.Op != block.Read || j.Err != nil:
		j.end(j.Err)
	case j.choice.Copies > 1 && j.choice.Mode == block.ReadAny:
		j.choice.Mode = block.Compare
		j.resume()
	case j.choice.Differing != nil && j.window == j.c.window:
		j.disputed()
	default:
		j.Op = block.Write
		j.resume()
	}
	v.release()
}

// abandon implements [step].
func (j *windowJob) abandon(err error) { j.end(err) }

func (j *windowJob) end(err error) {
	v := j.c.r.volume
	r := j.c.r
	c := j.c
	switch {
	case j.window != c.window:
	case j.Op == block.Flush:
		c.flushed(j.rewinds, err)
	case err != nil:
		c.again(j.from, j.to, fmt.Errorf("%v of %d bytes at %d: %w", j.Op, j.to-j.from, j.from, err))
	default:
		c.moved += j.to - j.from
	}
	c.notBefore = max(c.notBefore, v.rested(j.began))
	if j.buffer != nil {
		v.Loop.Free(j.buffer)
	}
	r.lock.release(j)
	j.busy = false
	j.Data = nil
	j.buffer = nil
	c.busy--
	c.kick()
	r.leave(true)
	v.serving--
	v.stopIfIdle()
}

// flushed proves the window, unless something has gone wrong since its copy began: L3.
func (c *windowCopier) flushed(rewinds int, err error) {
	v := c.r.volume
	if err == nil && c.possibleLosses != v.possibleLosses {
		err = errConcurrentFlush
	}
	c.possibleLosses = v.possibleLosses
	switch {
	case err != nil:
		c.again(0, c.r.info.Size, err)
	case rewinds == c.rewinds:
		c.complete = true
		c.proven = true
		c.err = nil
		v.Event(RelayoutReady{})
	}
}

func (c *windowCopier) rate() int64 { return c.meter.rate(c.r.volume.Loop.Now()) }
