// Package retry pauses between two tries. Its caller chooses the time, and ends when the pause returns an error.
package retry

import (
	"context"
	"time"
)

// Sleep for a time. It returns early, with the context's error, when that ends.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return context.Cause(ctx)
}
