package calls

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
)

// A Command carries out requests of one type.
type Command struct {
	Takes func(q proto.Message) bool
	Run   func(ctx context.Context, q proto.Message) (proto.Message, error)
	// Repeatable: doing it twice is as doing it once.
	Repeatable bool
}

// Once makes a command that must not be repeated unasked.
func Once[Q, R proto.Message](run func(context.Context, Q) (R, error)) Command {
	return Command{
		Takes: func(q proto.Message) bool { _, ok := q.(Q); return ok },
		Run:   func(ctx context.Context, q proto.Message) (proto.Message, error) { return run(ctx, q.(Q)) },
	}
}

// Repeatable makes a command for which twice is as once.
func Repeatable[Q, R proto.Message](run func(context.Context, Q) (R, error)) Command {
	c := Once(run)
	c.Repeatable = true
	return c
}

// A Caller asks for a command.
type Caller struct {
	// Name is for histories.
	Name string
	// Peer is true if another node asks.
	Peer bool
	// Local is true if the command must not be forwarded to another node.
	Local bool
	// Within this time the caller needs the answer; 0: it has no deadline.
	Within time.Duration
}

// Request is the caller of a command that is under way, and the time until which it may wait.
type Request struct {
	Caller
	Until time.Duration
}

type requestKey struct{}

// WithRequest returns the context in which a command runs.
func WithRequest(ctx context.Context, r Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf a command. Background work has an empty one.
func RequestOf(ctx context.Context) Request {
	r, _ := ctx.Value(requestKey{}).(Request)
	return r
}

// RetryTransient repeats try while its error is transient and the caller has time: V8. Another node repeats by itself,
// as it may have to ask a third one by then.
func RetryTransient(ctx context.Context, s *fiber.Scheduler, try func() error) error {
	r := RequestOf(ctx)
	pauses := backoff.Doubling(RetryFirst, RetryMost/2)
	for {
		pause := pauses.Next()
		if err := try(); !IsTransient(err) || r.Peer || s.Now()+pause > r.Until || !s.Sleep(ctx, pause) {
			return err
		}
	}
}
