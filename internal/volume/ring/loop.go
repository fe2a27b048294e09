package ring

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Options of a loop. The zero value is good.
type Options struct {
	// Memory to lock at the start, in bytes, for the data of requests. More is mapped when it is needed. 0: 64 MiB.
	Memory int
	// Spin is how long the loop may look for events before it sleeps. 0: 50 µs; negative: not at all.
	Spin time.Duration
	// Plain system calls although there is an io_uring.
	Plain bool
	// Late: other loops of the process serve volumes already, and must go on while this one waits for its memory.
	Late bool
}

// A Loop is a [block.Loop] on a thread of its own.
type Loop struct {
	machine machine
	memory  arena
	supply  supply
	timers  timers
	workers workers
	// offered: a job may still wait for a worker.
	offered bool
	now     time.Duration // 0: not known since the last wait began

	first, last *block.Request // completed, owner not told yet
	done        int            // requests completed in this turn
	courtesy    courtesy
	looking     block.Timer // for requests that disks do not answer
	pending     []*op       // reused by each look
	transfers   *transfer   // of disks, not in use
	zero        []byte      // what disks write that can't zero themselves

	calls struct {
		sync.Mutex
		waiting []func()
		spare   []func()
		closed  bool
	}
	called atomic.Bool // something is in calls.waiting
	closed bool
	ended  chan struct{}

	conditions []string
	// relieved: the machine has extra threads, until no disk hangs.
	relieved bool
}

// A machine carries out system calls while the loop goes on.
type machine interface {
	// start a call; o.owner is told in a later wait.
	start(o *op)
	// wait for the end of a call or for wake, at most until the limit; negative: for ever.
	wait(limit time.Duration)
	// appendPending appends the calls that are on their way.
	appendPending(to []*op) []*op
	// giveUp a disk's call: its memory is the owner's again, with the same content, however long the call takes. False: not this one.
	giveUp(o *op) bool
	// cancel a call that waits for a client: it ends soon. False: this machine can't.
	cancel(o *op) bool
	// relieve calls that wait because those of a disk that hangs have taken what carries them out. It is called now and
	// then.
	relieve(hangs bool)
	// wake the loop from any goroutine.
	wake()
	// close is called when no call is on its way.
	close()
}

// op is a system call on its way, a part of whatever wants it.
type op struct {
	owner  ender
	kind   opKind
	ofDisk bool
	// inline: the call never waits, so the loop may make it itself.
	inline bool
	// helpers make the call, unless this is nil.
	helpers *helpers
	// pinned: the call does not need the address of its memory any more.
	pinned bool
	flags  uint32 // of the kind
	fd     int
	// Offset and length in a file, or the memory.
	offset int64
	length int64
	data   []byte
	// message to send
	message *unix.Msghdr
	// arguments of a command
	arguments [2]uint64

	// Of the plain machine: the memory that the call has, and once it has ended its result.
	own  []byte
	next *op
	res  int
}

type opKind uint8

const (
	opRead opKind = iota + 1
	opWrite
	opSync
	opAllocate
	opReceive
	opSend
	opPoll
	opCancel  // of the call at the offset
	opCommand // whose code is the offset
)

// An ender is told the result of a call: 0 or more, or the negative errno.
type ender interface{ ended(o *op, res int) }

// Start a loop.
func Start(options Options) (*Loop, error) {
	if options.Memory == 0 {
		options.Memory = 64 << 20
	}
	if options.Spin == 0 {
		options.Spin = 50 * time.Microsecond
	}
	if options.Late {
		makeRoom(options.Memory)
	}
	l := &Loop{ended: make(chan struct{})}
	started := make(chan error)
	go l.run(options, started)
	if err := <-started; err != nil {
		return nil, err
	}
	return l, nil
}

// Conditions say what the machine did not allow: for people, and constant.
func (l *Loop) Conditions() []string { return l.conditions }

func (l *Loop) note(format string, args ...any) {
	l.conditions = append(l.conditions, fmt.Sprintf(format, args...))
}

func (l *Loop) run(options Options, started chan<- error) {
	// The thread ends with the goroutine: its flags are nobody else's.
	runtime.LockOSThread()
	defer close(l.ended)
	defer takeProcessor()()
	flusher := unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
	if err := flusher; err != nil {
		l.note("a volume that is mounted on this machine can hang when memory is short: PR_SET_IO_FLUSHER: %v", err)
	}
	l.memory.short = l.restock
	if err := l.memory.start(options.Memory); err != nil {
		l.memory.unmap()
		started <- err
		return
	}
	if !l.memory.regions[0].locked {
		l.note("memory for requests can't be locked: raise the limit (ulimit -l)")
	}
	if !options.Plain {
		u, err := newUring(&l.memory, options.Spin)
		if err != nil {
			l.note("io_uring can't be used, volumes are slower: %v", err)
		} else {
			l.machine = newHelped(u)
			if flusher != nil {
				if err := u.oneWorker(); err != nil {
					l.note("%v", err)
				}
			}
		}
	}
	if l.machine == nil {
		l.machine = newPlain(&l.memory)
	}
	started <- nil
	l.courtesy = newCourtesy()
	defer l.courtesy.close()
	l.workers.start(l, min(Processors-1, mostWorkers), 2*options.Spin)
	for !l.closed {
		l.turn()
		l.courtesy.turn(l.done)
		limit := l.patience()
		isIdle := l.done == 0
		l.now, l.done = 0, 0 // what comes while it waits comes later than this turn
		l.machine.wait(limit)
		if l.offered && isIdle && l.first == nil {
			l.doJob()
		}
	}
	l.workers.stop()
	l.machine.close()
	l.memory.unmap()
}

// turn does all that can be done without waiting.
func (l *Loop) turn() {
	if l.called.Load() {
		l.runCalls()
	}
	for {
		for r := l.first; r != nil; r = l.first {
			if l.first = r.Next; l.first == nil {
				l.last = nil
			}
			r.Next = nil
			l.done++
			r.Owner.Completed(r)
		}
		if len(l.timers) == 0 || l.timers[0].At > l.Now() {
			return
		}
		t := l.timers[0]
		l.timers.remove(t)
		t.Fire()
	}
}

func (l *Loop) patience() time.Duration {
	switch {
	case l.closed || l.called.Load() || l.offered:
		return 0
	case len(l.timers) == 0:
		return -1
	}
	return max(0, l.timers[0].At-l.Now())
}

func (l *Loop) runCalls() {
	l.calls.Lock()
	calls := l.calls.waiting
	l.calls.waiting, l.calls.spare = l.calls.spare[:0], nil
	l.called.Store(false)
	l.calls.Unlock()
	for i, f := range calls {
		calls[i] = nil
		f()
	}
	l.calls.spare = calls
}

// ErrClosed: the loop has ended.
var ErrClosed = errors.New("the data path's loop has ended")

// Do has f called within the loop, soon. Any goroutine may call it, and those of
// one goroutine are done in order. It fails only when the loop has been closed.
func (l *Loop) Do(f func()) error {
	l.calls.Lock()
	defer l.calls.Unlock()
	if l.calls.closed {
		return ErrClosed
	}
	l.calls.waiting = append(l.calls.waiting, f)
	if len(l.calls.waiting) == 1 {
		l.called.Store(true)
		l.machine.wake()
	}
	return nil
}

// Call is Do, and waits until f has returned. It must not be called within the loop.
func (l *Loop) Call(f func()) error {
	done := make(chan struct{})
	if err := l.Do(func() { defer close(done); f() }); err != nil {
		return err
	}
	<-done
	return nil
}

// Close ends the loop and gives its memory back. All disks and streams are closed
// before. It must not be called within the loop.
func (l *Loop) Close() {
	l.calls.Lock()
	closed := l.calls.closed
	if !closed {
		l.calls.waiting = append(l.calls.waiting, func() { l.closed = true })
		l.calls.closed = true
		l.called.Store(true)
		l.machine.wake()
	}
	l.calls.Unlock()
	<-l.ended
}

// Now implements [block.Loop].
func (l *Loop) Now() time.Duration {
	if l.now == 0 {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
			panic(fmt.Sprintf("ring: the machine has no clock: %v", err))
		}
		l.now = time.Duration(t.Nano())
	}
	return l.now
}

// Busy returns the processor time of the loop's thread.
func (l *Loop) Busy() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every thread has this clock
	return time.Duration(t.Nano())
}

// Complete implements [block.Loop].
func (l *Loop) Complete(r *block.Request, err error) {
	r.Err = err
	if l.last == nil {
		l.first = r
	} else {
		l.last.Next = r
	}
	l.last = r
}

// Set implements [block.Loop].
func (l *Loop) Set(t *block.Timer, at time.Duration) {
	l.timers.remove(t)
	t.At = at
	l.timers.add(t)
}

// Stop implements [block.Loop].
func (l *Loop) Stop(t *block.Timer) { l.timers.remove(t) }

// Alloc implements [block.Loop].
func (l *Loop) Alloc(n int) []byte {
	b, err := l.memory.alloc(n)
	if err != nil {
		panic(fmt.Sprintf("ring: %v", err)) // as when the heap can't grow
	}
	return b
}

// TryAlloc is Alloc for what can fail: nil if the machine has no memory.
func (l *Loop) TryAlloc(n int) []byte {
	b, _ := l.memory.alloc(n)
	return b
}

// Free implements [block.Loop].
func (l *Loop) Free(b []byte) { l.memory.free(b) }

// zeroes to write: nobody may change them.
func (l *Loop) zeroes() []byte {
	if l.zero == nil {
		l.zero = l.Alloc(1 << 20)
		clear(l.zero)
	}
	return l.zero
}
