package calls

import (
	"context"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
)

// DefaultTimeout is how long a command without a deadline waits for a transient error to end: V8.
const DefaultTimeout = 5 * time.Second

// PeerTimeout is how long another node may take for a quick request, such as a look at its disks.
const PeerTimeout = 2 * time.Second

// ForwardTimeout is how long another node may take for a command.
const ForwardTimeout = 2 * time.Minute

const (
	// IodTimeout is how long one call of iod may take; a disk that hangs is iod's to give up.
	IodTimeout = 15 * time.Second
	// HoldLimit is how long I/O waits for a change to be decided, before it goes on as it was.
	HoldLimit = 5 * time.Second
	// AtOnce volumes are started, or get copies back, so that hundreds keep within that.
	AtOnce = 32
)

const (
	// RetryFirst and RetryMost bound the pause before something that has failed is tried again.
	RetryFirst = 20 * time.Millisecond
	RetryMost  = time.Second
	// RetryCalm is how much of that pause even news waits for.
	RetryCalm = 100 * time.Millisecond
	// LookEvery is how often the manager looks for what sends no news, such as a disk that comes.
	LookEvery = 5 * time.Second
)

// Keep calls do until ctx ends. It repeats the call when news returns another value, soon after a failure, and
// otherwise after the pause every.
func Keep[N comparable](ctx context.Context, s *fiber.Scheduler, every time.Duration, news func() N, do func() error) {
	pauses := backoff.Doubling(RetryFirst, RetryMost)
	for ctx.Err() == nil {
		seen, wait := news(), every
		if do() == nil {
			pauses.Reset()
		} else {
			pause := pauses.Next()
			s.Sleep(ctx, min(pause, RetryCalm)) // a failure may cause the news that would repeat it
			wait = pause - RetryCalm
		}
		s.Within(ctx, wait, func() bool { return news() != seen })
	}
}
