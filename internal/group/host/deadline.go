package host

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Half gives a part of a call half of the time that is left.
func Half(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(end)/2)
}

// Twice gives a busy service a second chance: a restart costs more than a late answer.
func Twice(ctx context.Context, try func(context.Context) error) error {
	if try(ctx) == nil {
		return nil
	}
	return try(ctx)
}

// Final is an error that waiting does not mend.
type Final struct{ Err error }

func (f Final) Error() string { return f.Err.Error() }
func (f Final) Unwrap() error { return f.Err }

// Persist repeats try while it fails. When ctx ends it returns the last failure that was not due to that.
func Persist(ctx context.Context, try func(context.Context) error) error {
	var last error
	for pause := 10 * time.Millisecond; ; pause = min(pause+pause/4, 500*time.Millisecond) {
		err := try(ctx)
		if err == nil || errors.As(err, &Final{}) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(pause):
		}
	}
}

// Promptly gives a question at most limit, and half of what the call has left.
func Promptly(ctx context.Context, limit time.Duration, ask func(context.Context) error) error {
	limit = min(limit, TimeLeft(ctx)/2)
	began := time.Now()
	short, cancel := context.WithDeadline(ctx, began.Add(limit))
	defer cancel()
	err := ask(short)
	if err != nil && time.Since(began) >= limit { // a deadline of a socket may pass before that of the context
		return fmt.Errorf("%w within %s", ErrNoAnswer, limit.Round(100*time.Millisecond))
	}
	return err
}

func TimeLeft(ctx context.Context) time.Duration {
	end, ok := ctx.Deadline()
	if !ok {
		return time.Minute
	}
	return max(time.Second, time.Until(end))
}

// Rest before the next try; false: the call's time is nearly over, and its answer should say why.
func Rest(ctx context.Context, d time.Duration) bool {
	if TimeLeft(ctx) < d+time.Second {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
