package arbiterd

import (
	"context"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// Nodes take an answered look as evidence that the arbiter could vote. A vote needs a write and a look does not, so the
// arbiter proves its writes by itself (A9).

const (
	proveEvery = 10 * time.Second
	// proofLimit is so long that a disk which is only busy does not miss it.
	proofLimit = 30 * time.Second
)

func (c *committer) proveWrites(ctx context.Context) {
	for retry.Sleep(ctx, proveEvery) == nil {
		c.prove(proofLimit)
	}
}

// prove commits an empty transaction, which writes and syncs as any other does.
func (c *committer) prove(limit time.Duration) {
	done := make(chan struct{})
	c.put(change{done: func() { close(done) }})
	select {
	case <-done:
	case <-c.ended:
	case <-time.After(limit):
		c.overdue.Store(true)
		c.overdue.Store(c.wait(done) != nil)
	}
}
