// Package volsim runs devices without a machine: a [block.Loop] in virtual time,
// and disks that tear, forget, rot, fail and return.
//
// Everything follows from one seed and the order of the calls. Faults that a
// [Disk] may show, and what must survive them:
//
//   - A power cut keeps what was flushed, and any blocks of what was not.
//   - A crash of the process keeps what was completed, and any blocks of what was in flight.
//   - Errors, for a while or for good, of reads, writes and flushes. A failed flush forgets any blocks of what was not flushed.
//   - A disk hangs, and does later what nobody waits for any more.
//   - Rot: a block reads otherwise than it was written. A misdirected write lands on another block. Checksums find both.
package volsim

import (
	"container/heap"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Loop is a [block.Loop] whose time passes only when nothing else is left to do.
type Loop struct {
	now    time.Duration
	first  *block.Request // completed, owner not told yet
	last   *block.Request
	timers timers
	seq    int
	free   map[int][][]byte
	// JobTime says how long the next job takes. nil: no time.
	JobTime func() time.Duration
}

// NewLoop that begins at the given time.
func NewLoop(now time.Duration) *Loop { return &Loop{now: now, free: map[int][][]byte{}} }

// Now implements [block.Loop].
func (l *Loop) Now() time.Duration { return l.now }

// Complete implements [block.Loop].
func (l *Loop) Complete(r *block.Request, err error) {
	if r.Next != nil || r == l.last {
		panic("volsim: a request is completed while it is in a queue")
	}
	r.Err = err
	if l.last == nil {
		l.first = r
	} else {
		l.last.Next = r
	}
	l.last = r
}

// Offload implements [block.Offloader]. The work is done as late as possible, so that it shows if somebody changes its
// memory meanwhile.
func (l *Loop) Offload(j *block.Job) {
	do := func() {
		j.Work()
		l.Complete(&j.Request, nil)
	}
	if l.JobTime == nil {
		do()
		return
	}
	l.Set(&block.Timer{Fire: do}, l.now+l.JobTime())
}

// Alloc implements [block.Loop].
func (l *Loop) Alloc(n int) []byte {
	if free := l.free[n]; len(free) > 0 {
		l.free[n] = free[:len(free)-1]
		return free[len(free)-1]
	}
	return make([]byte, n)
}

// Free implements [block.Loop].
func (l *Loop) Free(b []byte) { l.free[len(b)] = append(l.free[len(b)], b) }

// Set implements [block.Loop].
func (l *Loop) Set(t *block.Timer, at time.Duration) {
	l.Stop(t)
	l.seq++
	t.At = at
	heap.Push(&l.timers, timer{t, l.seq})
}

// Stop implements [block.Loop].
func (l *Loop) Stop(t *block.Timer) {
	if t.Index > 0 {
		heap.Remove(&l.timers, t.Index-1)
	}
}

// Step does what comes next, and says whether there was anything.
func (l *Loop) Step() bool {
	if r := l.first; r != nil {
		l.first = r.Next
		if l.first == nil {
			l.last = nil
		}
		r.Next = nil
		r.Owner.Completed(r)
		return true
	}
	if len(l.timers) == 0 {
		return false
	}
	t := l.timers[0].Timer
	l.now = max(l.now, t.At)
	heap.Pop(&l.timers)
	t.Fire()
	return true
}

// Next is when there is something to do; false: never, unless somebody asks for it.
func (l *Loop) Next() (time.Duration, bool) {
	switch {
	case l.first != nil:
		return l.now, true
	case len(l.timers) > 0:
		return l.timers[0].At, true
	}
	return 0, false
}

// Wake a loop that may have slept: what was to be done by now is done now.
func (l *Loop) Wake(now time.Duration) {
	for l.now = max(l.now, now); l.first != nil || len(l.timers) > 0 && l.timers[0].At <= l.now; {
		l.Step()
	}
}

// RunFor lets so much time pass.
func (l *Loop) RunFor(d time.Duration) {
	end := l.now + d
	for l.first != nil || len(l.timers) > 0 && l.timers[0].At <= end {
		l.Step()
	}
	l.now = end
}

// RunUntil something is so; false: nothing happens any more, or not within limit.
func (l *Loop) RunUntil(so func() bool, limit time.Duration) bool {
	end := l.now + limit
	for !so() {
		if l.first == nil && (len(l.timers) == 0 || l.timers[0].At > end) {
			return false
		}
		l.Step()
	}
	return true
}

type timer struct {
	*block.Timer
	seq int // of those at one time the first is first
}

type timers []timer

func (t timers) Len() int { return len(t) }
func (t timers) Less(i, j int) bool {
	return t[i].At < t[j].At || t[i].At == t[j].At && t[i].seq < t[j].seq
}
func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].Index, t[j].Index = i+1, j+1
}
func (t *timers) Push(x any) {
	*t = append(*t, x.(timer))
	(*t)[len(*t)-1].Index = len(*t)
}
func (t *timers) Pop() any {
	old := *t
	x := old[len(old)-1]
	x.Index = 0
	old[len(old)-1] = timer{}
	*t = old[:len(old)-1]
	return x
}
