package fiber

import (
	"context"
	"time"
)

// Within is Until, for d at most.
func (s *Scheduler) Within(ctx context.Context, d time.Duration, holds func() bool) bool {
	late := false
	defer s.After(d, func() { late = true })()
	s.Until(ctx, func() bool { return late || holds() })
	return holds()
}

// Sleep reports whether d has passed before ctx ended.
func (s *Scheduler) Sleep(ctx context.Context, d time.Duration) bool {
	s.Within(ctx, d, func() bool { return false })
	return ctx.Err() == nil
}

// WithTimeout is [context.WithTimeout] by the scheduler's clock. [context.Cause] tells that the time is over.
func (s *Scheduler) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := s.After(d, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() { stop(); cancel(nil) }
}

// While returns a context that ends when a condition stops holding.
func (s *Scheduler) While(ctx context.Context, holds func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	s.Go(func() {
		s.Until(ctx, func() bool { return !holds() })
		cancel()
	})
	return ctx, cancel
}

// Each calls do for all items, for atOnce at a time, and waits for all.
func Each[T any](s *Scheduler, items []T, atOnce int, do func(T)) {
	workers := min(atOnce, len(items))
	for range workers {
		s.Go(func() {
			for len(items) > 0 {
				item := items[0]
				items = items[1:]
				do(item)
			}
			workers--
		})
	}
	s.Until(context.Background(), func() bool { return workers == 0 })
}

// A Lock keeps other fibers out of a procedure that waits. They get it in the order in which they asked.
type Lock struct{ asked, served uint64 }

// Lock waits for l.
func (s *Scheduler) Lock(l *Lock) (unlock func()) {
	ticket := l.asked
	l.asked++
	s.Until(context.Background(), func() bool { return l.served == ticket })
	return func() { l.served++ }
}

// Held reports whether a fiber has the lock.
func (l *Lock) Held() bool { return l.asked != l.served }
