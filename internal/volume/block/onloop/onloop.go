// Package onloop runs fibers on a [block.Loop]. A layer of the data path serves requests as callbacks, and uses fibers
// for work of many steps. Only one of them runs at a time, so they share their state without locks.
package onloop

import (
	"cmp"
	"context"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Fibers are the fibers of one layer. They run when the loop fires their timer.
type Fibers struct {
	loop      block.Loop
	scheduler fiber.Scheduler
	timer     block.Timer
	// woken is true while a run is due or under way, so that Wake need not set the timer.
	woken bool
}

// New returns a set without fibers.
func New(loop block.Loop) *Fibers {
	f := &Fibers{loop: loop}
	f.scheduler.Now = loop.Now
	f.timer.Fire = f.run
	return f
}

func (f *Fibers) run() {
	f.woken = true // the scheduler checks all conditions again before it returns
	next := f.scheduler.Run()
	f.woken = false
	if next != fiber.Never {
		f.loop.Set(&f.timer, next)
	}
}

// Wake has the fibers check their conditions. A callback calls it when it has changed what a fiber may wait for.
func (f *Fibers) Wake() {
	if !f.woken {
		f.woken = true
		f.loop.Set(&f.timer, f.loop.Now())
	}
}

// WakeWithin is Wake for a change that can wait so long.
func (f *Fibers) WakeWithin(d time.Duration) {
	if at := f.loop.Now() + d; !f.woken && (f.timer.Index == 0 || f.timer.At > at) {
		f.loop.Set(&f.timer, at)
	}
}

// Spawn starts a fiber.
func (f *Fibers) Spawn(run func()) {
	f.scheduler.Go(run)
	f.Wake()
}

// Until waits until a condition holds. The condition must change nothing.
func (f *Fibers) Until(holds func() bool) { f.scheduler.Until(context.Background(), holds) }

// Within waits for a condition for at most d, and reports whether it holds.
func (f *Fibers) Within(d time.Duration, holds func() bool) bool {
	return holds() || f.scheduler.Within(context.Background(), d, holds)
}

// Sleep waits for d.
func (f *Fibers) Sleep(d time.Duration) { f.scheduler.Sleep(context.Background(), d) }

// After calls fire, which must not wait, when d has passed.
func (f *Fibers) After(d time.Duration, fire func()) (stop func()) { return f.scheduler.After(d, fire) }

// Lock waits for l.
func (f *Fibers) Lock(l *fiber.Lock) (unlock func()) { return f.scheduler.Lock(l) }

// Together runs step for 0 to n-1, each in a fiber. It returns the first error when all have ended.
func (f *Fibers) Together(n int, step func(i int) error) (first error) {
	left := n
	for i := range n {
		f.Spawn(func() {
			err := step(i)
			first = cmp.Or(first, err)
			left--
		})
	}
	f.Until(func() bool { return left == 0 })
	return first
}

// Kill ends all fibers where they wait, as the death of the process would. It is for simulations.
func (f *Fibers) Kill() { f.scheduler.Kill() }
