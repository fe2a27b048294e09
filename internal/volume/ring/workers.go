package ring

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// mostWorkers of one loop. Its own part of a request is a fifth of the work or more, so further ones would wait for it.
const mostWorkers = 4

// workers do the jobs of a loop on other processors. They are goroutines, so they keep no thread while they wait.
//
// A worker may never get a thread: starting one needs memory, and that may wait for this very job. So the loop does
// waiting jobs itself when it has nothing else to do (R8). A lone request then waits for no wake-up, either.
type workers struct {
	loop *Loop
	// bell wakes a worker. It carries no job, so that the loop can still take each one that nobody has begun.
	bell  chan struct{}
	ended sync.WaitGroup
	// tell is collect, as a value that needs no allocation.
	tell func()

	// spin is how long a worker may look for its next job. looking: one does. count is the length of waiting.
	spin    time.Duration
	looking atomic.Bool
	count   atomic.Int32

	mu sync.Mutex
	// waiting jobs are in the order of their arrival.
	waiting []*block.Job
	// done jobs have not been completed yet.
	done []*block.Job
}

func (w *workers) start(l *Loop, count int, spin time.Duration) {
	w.loop, w.tell, w.spin = l, w.collect, spin
	w.bell = make(chan struct{}, count)
	for range count {
		w.ended.Go(w.work)
	}
}

func (w *workers) stop() {
	close(w.bell)
	w.ended.Wait()
}

// Offload implements [block.Offloader].
func (l *Loop) Offload(j *block.Job) {
	w := &l.workers
	w.mu.Lock()
	w.waiting = append(w.waiting, j)
	isOnly := w.count.Add(1) == 1
	w.mu.Unlock()
	l.offered = true
	if isOnly && w.looking.Load() {
		return
	}
	select {
	case w.bell <- struct{}{}:
	default: // all are awake, or about to be
	}
}

// take the oldest job; nil: none waits.
func (w *workers) take() *block.Job {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) == 0 {
		return nil
	}
	j := w.waiting[0]
	w.waiting = slices.Delete(w.waiting, 0, 1)
	w.count.Add(-1)
	return j
}

func (w *workers) work() {
	spin := spinner{limit: w.spin}
	for range w.bell {
		for j := w.next(&spin); j != nil; j = w.next(&spin) {
			j.Work()
			w.finish(j)
		}
	}
}

// next returns a job, and looks for one busily while that finds some: waking a goroutine takes as long as a job.
func (w *workers) next(spin *spinner) *block.Job {
	if j := w.take(); j != nil || !spin.wanted() || !w.looking.CompareAndSwap(false, true) {
		return j
	}
	for start := time.Now(); w.count.Load() == 0 && time.Since(start) < spin.limit; {
	}
	w.looking.Store(false)
	j := w.take()
	if j != nil {
		spin.found()
	} else {
		spin.missed()
	}
	return j
}

func (w *workers) finish(j *block.Job) {
	w.mu.Lock()
	w.done = append(w.done, j)
	isFirst := len(w.done) == 1
	w.mu.Unlock()
	if isFirst {
		_ = w.loop.Do(w.tell) // nobody waits for a job of a loop that has been closed
	}
}

// collect what the workers have done. It is called within the loop.
func (w *workers) collect() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, j := range w.done {
		w.loop.Complete(&j.Request, nil)
	}
	clear(w.done)
	w.done = w.done[:0]
}

// doJob that no worker has begun. Without workers that is each one.
func (l *Loop) doJob() {
	j := l.workers.take()
	if j == nil {
		l.offered = false
		return
	}
	j.Work()
	l.now = 0
	l.Complete(&j.Request, nil)
}
