// Package fiber lets a core write a procedure of many steps as one function, and stay deterministic.
//
// A fiber is a coroutine. Only one fiber of a [Scheduler] runs at a time, and it runs until it waits. So fibers share
// memory without mutexes, and what a fiber has checked stays true until its next wait. A fiber waits for a condition,
// which the scheduler checks again after everything that happens: nobody signals, so no wake-up can be lost. That
// costs a call for each waiting fiber, and suits hundreds of them, not millions.
//
//	C1  The order in which fibers run follows from the calls of Run and from the clock, and from nothing else.
//	C2  When Run returns, no fiber's condition holds and no timer is due.
//	C3  After Kill no fiber continues beyond a wait.
//
// The caller calls Run after each change that it makes from outside, and at the time that Run has returned. Package
// live does that in a daemon; the simulator does it in virtual time.
package fiber

import (
	"context"
	"fmt"
	"iter"
	"math"
	"runtime/debug"
	"slices"
	"time"
)

// A Scheduler runs fibers. One goroutine uses it.
type Scheduler struct {
	// Now is the time since some start.
	Now func() time.Duration
	// Drive calls Run until done is true. It serves the scheduler's owner, who may wait as fibers do. Nil: only
	// fibers wait.
	Drive func(ctx context.Context, done func() bool)

	fibers  []*fiber
	current *fiber
	timers  []*timer // in the order in which they fire
	killed  bool
}

type fiber struct {
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()
	ready  func() bool // nil: it has ended
}

type timer struct {
	at   time.Duration
	fire func()
}

// Never is the time that Run returns when no timer is set.
const Never = time.Duration(math.MaxInt64)

// killed unwinds the stack of a fiber.
type killed struct{}

// Go starts a fiber. It first runs when its starter waits.
func (s *Scheduler) Go(run func()) {
	if s.killed {
		return
	}
	f := &fiber{ready: func() bool { return true }}
	f.resume, f.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			f.ready = nil
			if r := recover(); r != nil && r != (killed{}) {
				panic(fmt.Sprintf("%v\n\n%s", r, debug.Stack())) // the caller of Run would only show its own stack
			}
		}()
		f.yield = yield
		run()
	})
	s.fibers = append(s.fibers, f)
}

// Run fibers until all wait. It returns when the next timer is due.
func (s *Scheduler) Run() (wake time.Duration) {
	for moved := true; moved; {
		moved = false
		for len(s.timers) > 0 && s.timers[0].at <= s.Now() {
			t := s.timers[0]
			s.timers[0] = nil // or the array would keep all that the timer refers to
			s.timers = s.timers[1:]
			t.fire()
		}
		for i := 0; i < len(s.fibers); i++ { // fibers add to the list
			if f := s.fibers[i]; f.ready() {
				s.current, moved = f, true
				f.resume()
				s.current = nil
			}
		}
		s.fibers = slices.DeleteFunc(s.fibers, func(f *fiber) bool { return f.ready == nil })
	}
	if len(s.timers) == 0 {
		return Never
	}
	return s.timers[0].at
}

// Kill ends all fibers where they wait, as the death of their process would. Deferred functions run up to their first
// wait. No fiber may call it.
func (s *Scheduler) Kill() {
	s.killed = true
	for _, f := range s.fibers {
		f.stop()
	}
	s.fibers, s.timers = nil, nil
}

// Until waits until a condition holds or ctx ends, and reports whether it holds. The condition changes nothing.
func (s *Scheduler) Until(ctx context.Context, holds func() bool) bool {
	ready := func() bool { return holds() || ctx.Err() != nil }
	switch f := s.current; {
	case s.killed:
		panic(killed{})
	case ready():
	case f == nil:
		s.Drive(ctx, ready)
	default:
		if f.ready = ready; !f.yield(struct{}{}) {
			panic(killed{})
		}
	}
	return holds()
}

// After calls fire, which must not wait, when d has passed.
func (s *Scheduler) After(d time.Duration, fire func()) (stop func()) {
	t := &timer{s.Now() + d, fire}
	i := len(s.timers)
	for i > 0 && s.timers[i-1].at > t.at {
		i--
	}
	s.timers = slices.Insert(s.timers, i, t)
	return func() { s.timers = slices.DeleteFunc(s.timers, func(x *timer) bool { return x == t }) }
}
