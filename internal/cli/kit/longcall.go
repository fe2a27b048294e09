package kit

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// CallUnlimited is call for work that takes as long as its data needs.
func CallUnlimited[Q, R any](
	ctx context.Context, c *Client, f func(context.Context, *Q) (*R, error), q *Q,
) (*R, error) {
	r, err := f(ctx, q)
	if err != nil {
		return nil, c.Failed(err)
	}
	return r, nil
}

// Meanwhile shows now and then that work goes on.
func (a *App) Meanwhile(text string) (stop func()) {
	return nowAndThen(func(waited time.Duration) { fmt.Fprintf(a.Err, "%s (%v)\n", text, waited) })
}

const NoZeroHelp = "do not wait for disks that zero slowly; the new space may then show what they held before"

// WhileZeroing shows now and then how much of a volume's new space is zeroed.
func (a *App) WhileZeroing(ctx context.Context, v *VolumeClient, volume string) (stop func()) {
	return nowAndThen(func(waited time.Duration) {
		m, _ := Call(ctx, v.Client, v.Tasks.List, &v1.ListTasksRequest{})
		for _, t := range m.GetTasks() {
			if t.Kind == "zero" && t.Volume == volume {
				fmt.Fprintf(a.Err, "zeroed %s of %s for %s (%v)\n", Size(t.Done), Size(t.Total), volume, waited)
				return
			}
		}
		fmt.Fprintf(a.Err, "still waiting for the space of %s (%v)\n", volume, waited)
	})
}

func nowAndThen(show func(waited time.Duration)) (stop func()) {
	const every = 10 * time.Second
	ended := make(chan struct{})
	go func() {
		for waited := every; ; waited += every {
			select {
			case <-ended:
				return
			case <-time.After(every):
				show(waited)
			}
		}
	}()
	return func() { ended <- struct{}{} }
}
