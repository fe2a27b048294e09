package topcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/top"
)

const (
	// topPatience is how long a look may take before the picture counts as old.
	topPatience = 3 * time.Second
	topEvents   = 200
)

func Command(a *kit.App) *cobra.Command {
	once, every := false, time.Second
	c := &cobra.Command{
		Use: "top", Short: "Watch the cluster live, and act by keyboard", Args: kit.Args(0, 0),
		Long: `Watch nodes, links, groups, resources, volumes, tasks and events. Enter explains the
chosen row, and the last line lists its actions. Each action shows its command line
and asks before it runs. Press ? for the keys.`,
		Example: "  holdfast top\n  holdfast top --once",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			switch {
			case every < 100*time.Millisecond:
				return kit.Usage("--interval %s: the shortest is 100ms", every)
			case a.Width == 0 && !once:
				return kit.Usage("holdfast top needs a terminal").Then("holdfast top --once prints one screen")
			}
			cluster := TopCluster(a, c)
			first, err := cluster.Look(ctx)
			if err != nil {
				return err
			}
			if once {
				return printScreen(a, first)
			}
			screen, err := tcell.NewScreen()
			if err == nil {
				err = screen.Init()
			}
			if err != nil {
				return kit.Usage("this terminal can't be used: %v", err).Then("set TERM, or use holdfast top --once")
			}
			defer screen.Fini()
			top.Watch(ctx, screen, cluster, every)
			return nil
		}),
	}
	c.Flags().BoolVar(&once, "once", false, "print the overview once, as text")
	c.Flags().DurationVar(&every, "interval", every, "time between two updates")
	return c
}

func printScreen(a *kit.App, p top.Picture) error {
	var m top.Model
	m.Resize(max(a.Width, 80), 24)
	m.Show(p)
	var text strings.Builder
	lines := m.Lines()
	for _, line := range lines[:len(lines)-1] { // the last has the keys
		text.WriteString(line.Text + "\n")
	}
	_, err := fmt.Fprintln(a.Out, strings.TrimRight(text.String(), "\n"))
	return err
}

func TopCluster(a *kit.App, c *kit.Client) top.Cluster {
	v, noVolumes := a.DialVolumes()
	run := func(ctx context.Context, c top.Command, progress func(string)) (string, bool) {
		return topRun(ctx, a, c, progress)
	}
	return top.Cluster{Run: run, Look: func(ctx context.Context) (top.Picture, error) {
		ctx, cancel := context.WithTimeout(ctx, topPatience)
		defer cancel()
		f := &TopFacts{noVolumes: noVolumes}
		var asking sync.WaitGroup
		if noVolumes == nil {
			asking.Go(func() { f.noVolumes = f.askVolumes(ctx, v) })
		}
		err := f.askCluster(ctx, c)
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("the daemon at %s did not answer in %s", c.Address, topPatience)
		}
		asking.Wait()
		return f.Picture(time.Now()), err
	}}
}

// TopFacts are the answers of one look.
type TopFacts struct {
	Status    *v1.StatusResponse
	Links     *v1.ListLinksResponse
	Resources *v1.ListResourcesResponse
	Events    *v1.ListEventsResponse
	Volumes   *v1.ListVolumesResponse
	Tasks     *v1.ListTasksResponse
	noVolumes error
}

func (f *TopFacts) askCluster(ctx context.Context, c *kit.Client) (err error) {
	if f.Status, err = kit.Call(ctx, c, c.Cluster.Status, &v1.StatusRequest{}); err != nil {
		return err
	}
	if f.Links, err = kit.Call(ctx, c, c.Links.List, &v1.ListLinksRequest{}); err != nil {
		return err
	}
	if f.Resources, err = kit.Call(ctx, c, c.Resources.List, &v1.ListResourcesRequest{}); err != nil {
		return err
	}
	f.Events, err = kit.Call(ctx, c, c.Events.List, &v1.ListEventsRequest{Limit: topEvents})
	return err
}

// askVolumes has little patience: a vold that hangs must not slow the news of the cluster.
func (f *TopFacts) askVolumes(ctx context.Context, v *kit.VolumeClient) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if f.Volumes, err = kit.Call(ctx, v.Client, v.Volumes.List, &v1.ListVolumesRequest{}); err == nil {
		f.Tasks, err = kit.Call(ctx, v.Client, v.Tasks.List, &v1.ListTasksRequest{})
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("vold does not answer in time")
	}
	return err
}

// topRun runs a command as the shell would, with the same checks and messages.
func topRun(ctx context.Context, a *kit.App, c top.Command, progress func(string)) (string, bool) {
	var out strings.Builder
	steps := LineWriter(func(line string) {
		if c.Changes {
			progress(line)
		}
	})
	err := a.RunNative(ctx, kit.Streams{In: strings.NewReader(""), Out: &out, Err: steps}, "", c.Words, nil)
	if err != nil {
		(&kit.App{Streams: kit.Streams{Err: &out}}).Fail(err)
	}
	return out.String(), err != nil
}

// A LineWriter passes on each line that is written in one piece.
type LineWriter func(string)

func (w LineWriter) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		w(strings.TrimSpace(line))
	}
	return len(p), nil
}
