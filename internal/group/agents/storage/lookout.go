package storage

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A lookout finds things out beside the monitors of resources. What only informs people must not make one time out.
type lookout[T any] struct {
	mu    sync.Mutex
	looks map[host.Key]*look[T]
}

type look[T any] struct {
	found T
	began time.Time
	busy  bool
}

const (
	// lookPatience is how long a monitor waits for a look, and lookLimit how long that may take.
	lookPatience = 20 * time.Millisecond
	lookLimit    = 30 * time.Second
)

func newLookouts[T any]() *host.State[*lookout[T]] {
	return &host.State[*lookout[T]]{
		New:    func(*host.Host) *lookout[T] { return &lookout[T]{looks: map[host.Key]*look[T]{}} },
		Forget: (*lookout[T]).forget,
	}
}

func (o *lookout[T]) forget(k host.Key) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.looks, k)
}

// latest returns the newest finding for a resource. It looks again if the last look has ended, and is old enough.
func (o *lookout[T]) latest(h *host.Host, k host.Key, every time.Duration, find func(context.Context) (T, error)) T {
	o.mu.Lock()
	l := cmp.Or(o.looks[k], &look[T]{})
	o.looks[k] = l
	due := !l.busy && time.Since(l.began) >= every
	if due {
		l.busy, l.began = true, time.Now()
	}
	o.mu.Unlock()
	if due {
		select {
		case <-o.begin(h, l, find):
		case <-time.After(lookPatience):
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return l.found
}

func (o *lookout[T]) begin(h *host.Host, l *look[T], find func(context.Context) (T, error)) (done <-chan struct{}) {
	ctx, cancel := context.WithTimeout(h.Context(), lookLimit)
	go func() { // the host does not wait for it: it may hang at a dead NFS server
		defer cancel()
		found, err := find(ctx)
		o.mu.Lock()
		defer o.mu.Unlock()
		l.busy = false
		if err == nil {
			l.found = found
		}
	}()
	return ctx.Done()
}
