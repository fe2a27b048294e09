package kit

import (
	"context"
	"os/signal"

	"golang.org/x/sys/unix"
)

type terminationKey struct{}

// UntilSignal returns a context that SIGINT and SIGTERM end.
func UntilSignal(ctx context.Context) (_ context.Context, stop func()) {
	termination, stopTerm := signal.NotifyContext(ctx, unix.SIGTERM)
	ctx, stopInt := signal.NotifyContext(context.WithValue(termination, terminationKey{}, termination), unix.SIGINT)
	return ctx, func() {
		stopInt()
		stopTerm()
	}
}

// terminated tells SIGTERM from Ctrl-C. It comes from a time-out or a shutdown, and not from a person who cancels.
func terminated(ctx context.Context) bool {
	termination, ok := ctx.Value(terminationKey{}).(context.Context)
	return ok && termination.Err() != nil
}
