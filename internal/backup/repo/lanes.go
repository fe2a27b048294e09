package repo

import (
	"context"
	"sync"
	"sync/atomic"
)

// spread calls do for the numbers below n. Each goroutine has one of the lanes to itself. The first error ends all.
func spread[L any](ctx context.Context, lanes []L, n int, do func(ctx context.Context, lane L, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	work := func(lane L) {
		for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
			if err := do(ctx, lane, i); err != nil {
				cancel(err)
			}
		}
	}
	var others sync.WaitGroup
	for i := 1; i < min(len(lanes), n); i++ {
		others.Go(func() { work(lanes[i]) })
	}
	work(lanes[0])
	others.Wait()
	return context.Cause(ctx)
}
