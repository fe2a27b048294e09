// Package live is the [clusterfs.Runtime] of a daemon. Each procedure is a goroutine, and one at a time has the turn.
// Unlike a fiber, a procedure makes its blocking calls itself, which saves two changes of goroutines for each.
package live

import (
	"slices"
	"sync"
	"time"
)

// Runtime runs procedures in turns.
type Runtime struct {
	// Clock counts from any start, and LeaseEnd is a reading of it.
	Clock, LeaseEnd func() time.Duration

	// turn stays locked while it passes from one procedure to the next.
	turn    sync.Mutex
	waiting []*waiter
	// now is this turn's reading of the clock; 0: none yet.
	now time.Duration
}

// waiter is a procedure that waits, or one that has not begun.
type waiter struct {
	holds func() bool
	wake  chan struct{}
	start func()
}

var waiters = sync.Pool{New: func() any { return &waiter{wake: make(chan struct{}, 1)} }}

// Do runs a procedure on the calling goroutine.
func (r *Runtime) Do(run func()) {
	r.turn.Lock()
	run()
	r.pass()
}

// pass gives the turn to the first procedure that can continue. Only if there is none may another one enter.
func (r *Runtime) pass() {
	r.now = 0
	for i, w := range r.waiting {
		if w.start == nil && !w.holds() {
			continue
		}
		r.waiting = slices.Delete(r.waiting, i, i+1)
		r.now = 0
		if w.start == nil {
			w.wake <- struct{}{}
			return
		}
		Spawn(func() {
			w.start()
			r.pass()
		})
		return
	}
	r.now = 0
	r.turn.Unlock()
}

// Go starts a procedure when the caller waits or ends.
func (r *Runtime) Go(run func()) { r.waiting = append(r.waiting, &waiter{start: run}) }

// RunStarted runs the procedure that the caller has just started, if any, in the caller's stead. That wakes no thread.
func (r *Runtime) RunStarted() {
	if last := len(r.waiting) - 1; last >= 0 && r.waiting[last].start != nil {
		start := r.waiting[last].start
		r.waiting = slices.Delete(r.waiting, last, last+1)
		start()
	}
}

// Until waits for a condition.
func (r *Runtime) Until(holds func() bool) {
	if holds() {
		return
	}
	w := waiters.Get().(*waiter)
	w.holds = holds
	r.waiting = append(r.waiting, w)
	r.pass()
	<-w.wake
	w.holds = nil
	waiters.Put(w)
}

// Outside gives up the turn while it calls f.
func (r *Runtime) Outside(f func()) {
	r.pass()
	f()
	r.turn.Lock()
}

// After calls fire in a turn of its own.
func (r *Runtime) After(d time.Duration, fire func()) { time.AfterFunc(d, func() { r.Do(fire) }) }

// Now reads the clock once in a turn, since that is a system call.
func (r *Runtime) Now() time.Duration {
	if r.now == 0 {
		r.now = r.Clock()
	}
	return r.now
}

// Lease is how long the node's lease still lasts.
func (r *Runtime) Lease() time.Duration { return r.LeaseEnd() - r.Now() }
