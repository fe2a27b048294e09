package cli

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"
)

// callUnlimited is call for work that takes as long as its data needs.
func callUnlimited[Q, R any](
	ctx context.Context, c *client, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q,
) (*R, error) {
	r, err := f(ctx, connect.NewRequest(q))
	if err != nil {
		return nil, c.failed(err)
	}
	return r.Msg, nil
}

// meanwhile shows now and then that work goes on.
func (a *app) meanwhile(text string) (stop func()) {
	const every = 10 * time.Second
	ended := make(chan struct{})
	go func() {
		for waited := every; ; waited += every {
			select {
			case <-ended:
				return
			case <-time.After(every):
				fmt.Fprintf(a.Err, "%s (%v)\n", text, waited)
			}
		}
	}()
	return func() { ended <- struct{}{} }
}
