package store

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// A Limit bounds the bytes that all its readers pass together. Nil is no limit.
type Limit struct {
	perSecond int64

	mu sync.Mutex
	// paid is when the bytes so far would have passed.
	paid time.Time
}

// NewLimit returns nil for 0.
func NewLimit(bytesPerSecond int64) *Limit {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &Limit{perSecond: bytesPerSecond}
}

// Reader slows r down.
func (l *Limit) Reader(ctx context.Context, r io.Reader) io.Reader {
	if l == nil {
		return r
	}
	return &limited{ctx: ctx, limit: l, from: r}
}

// wait until so many more bytes may have passed.
func (l *Limit) wait(ctx context.Context, bytes int) error {
	if l == nil {
		return nil
	}
	return retry.Sleep(ctx, l.charge(bytes))
}

// charge returns how long the bytes must wait.
func (l *Limit) charge(bytes int) time.Duration {
	const credit = 20 * time.Millisecond // sleeps end late
	l.mu.Lock()
	defer l.mu.Unlock()
	if earliest := time.Now().Add(-credit); l.paid.Before(earliest) {
		l.paid = earliest
	}
	l.paid = l.paid.Add(time.Duration(bytes) * time.Second / time.Duration(l.perSecond))
	return time.Until(l.paid)
}

type limited struct {
	ctx   context.Context
	limit *Limit
	from  io.Reader
}

func (r *limited) Read(b []byte) (int, error) {
	most := max(1, r.limit.perSecond/10) // a server gives up on a sender that is silent for long
	n, err := r.from.Read(b[:min(int64(len(b)), most)])
	if ended := r.limit.wait(r.ctx, n); ended != nil {
		return 0, ended
	}
	return n, err
}
