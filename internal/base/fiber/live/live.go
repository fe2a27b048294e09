// Package live runs fibers on the machine's clock, and connects them to goroutines.
package live

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
)

// A Loop is a scheduler that runs whenever the goroutine that owns it waits in it.
type Loop struct {
	*fiber.Scheduler
	posts  chan func()
	closed chan struct{}
}

// ErrClosed is the answer of a loop that has ended.
var ErrClosed = errors.New("the daemon is stopping")

// New returns a loop that belongs to the calling goroutine.
func New() *Loop {
	began := time.Now()
	l := &Loop{posts: make(chan func(), 64), closed: make(chan struct{})}
	l.Scheduler = &fiber.Scheduler{Now: func() time.Duration { return time.Since(began) }, Drive: l.drive}
	return l
}

func (l *Loop) drive(ctx context.Context, done func() bool) {
	timer := time.NewTimer(fiber.Never)
	defer timer.Stop()
	for wake := l.Run(); !done(); wake = l.Run() {
		timer.Reset(wake - l.Now())
		select {
		case post := <-l.posts:
			post()
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// Close kills the fibers that are left. The owner calls it.
func (l *Loop) Close() {
	close(l.closed)
	l.Kill()
}

// Post has the loop call f, which must not wait. Other goroutines call it; the posts of each keep their order.
func (l *Loop) Post(f func()) {
	select {
	case l.posts <- f:
	case <-l.closed:
	}
}

// Call runs f as a fiber for another goroutine, and wakes it when ctx ends.
func Call[T any](ctx context.Context, l *Loop, f func() (T, error)) (none T, _ error) {
	defer context.AfterFunc(ctx, func() { l.Post(func() {}) })()
	var result T
	done := make(chan error, 1)
	l.Post(func() {
		l.Go(func() {
			var err error
			result, err = f()
			done <- err
		})
	})
	select {
	case err := <-done:
		return result, err
	case <-l.closed:
		return none, ErrClosed
	}
}

// Outside runs f, which may block, in a goroutine. The calling fiber waits for it, and the others continue.
func (l *Loop) Outside(f func()) {
	done := false
	go func() {
		f()
		l.Post(func() { done = true })
	}()
	l.Until(context.Background(), func() bool { return done })
}
