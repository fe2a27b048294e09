package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cli/top"
)

const (
	// topPatience is how long a look may take before the picture counts as old.
	topPatience = 3 * time.Second
	topEvents   = 200
)

func (a *app) topCommand() *cobra.Command {
	once, every := false, time.Second
	c := &cobra.Command{
		Use: "top", Short: "Watch the cluster live, and act by keyboard", Args: args(0, 0),
		Long: `Watch nodes, links, groups, resources, volumes, tasks and events. Enter explains the
chosen row, and the last line lists its actions. Each action shows its command line
and asks before it runs. Press ? for the keys.`,
		Example: "  holdfast top\n  holdfast top --once",
		RunE: a.run(func(ctx context.Context, c *client, _ []string) error {
			switch {
			case every < 100*time.Millisecond:
				return usage("--interval %s: the shortest is 100ms", every)
			case a.Width == 0 && !once:
				return usage("holdfast top needs a terminal").then("holdfast top --once prints one screen")
			}
			cluster := a.topCluster(c)
			first, err := cluster.Look(ctx)
			if err != nil {
				return err
			}
			if once {
				return a.printScreen(first)
			}
			screen, err := tcell.NewScreen()
			if err == nil {
				err = screen.Init()
			}
			if err != nil {
				return usage("this terminal can't be used: %v", err).then("set TERM, or use holdfast top --once")
			}
			defer screen.Fini()
			top.Watch(ctx, screen, cluster, every)
			return nil
		}),
	}
	c.Flags().BoolVar(&once, "once", false, "print the overview once, as text")
	c.Flags().DurationVar(&every, "interval", every, "time between two looks")
	return c
}

func (a *app) printScreen(p top.Picture) error {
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

func (a *app) topCluster(c *client) top.Cluster {
	v, noVolumes := a.dialVolumes()
	return top.Cluster{Run: a.topRun, Look: func(ctx context.Context) (top.Picture, error) {
		ctx, cancel := context.WithTimeout(ctx, topPatience)
		defer cancel()
		f := &topFacts{noVolumes: noVolumes}
		var asking sync.WaitGroup
		if noVolumes == nil {
			asking.Go(func() { f.noVolumes = f.askVolumes(ctx, v) })
		}
		err := f.askCluster(ctx, c)
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = fmt.Errorf("the daemon at %s did not answer in %s", c.address, topPatience)
		}
		asking.Wait()
		return f.picture(time.Now()), err
	}}
}

// topFacts are the answers of one look.
type topFacts struct {
	status    *v1.StatusResponse
	links     *v1.ListLinksResponse
	resources *v1.ListResourcesResponse
	events    *v1.ListEventsResponse
	volumes   *v1.ListVolumesResponse
	tasks     *v1.ListTasksResponse
	noVolumes error
}

func (f *topFacts) askCluster(ctx context.Context, c *client) (err error) {
	if f.status, err = call(ctx, c, c.cluster.Status, &v1.StatusRequest{}); err != nil {
		return err
	}
	if f.links, err = call(ctx, c, c.links.List, &v1.ListLinksRequest{}); err != nil {
		return err
	}
	if f.resources, err = call(ctx, c, c.resources.List, &v1.ListResourcesRequest{}); err != nil {
		return err
	}
	f.events, err = call(ctx, c, c.events.List, &v1.ListEventsRequest{Limit: topEvents})
	return err
}

// askVolumes has little patience: a vold that hangs must not slow the news of the cluster.
func (f *topFacts) askVolumes(ctx context.Context, v *volumes) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if f.volumes, err = call(ctx, v.client, v.volumes.List, &v1.ListVolumesRequest{}); err == nil {
		f.tasks, err = call(ctx, v.client, v.tasks.List, &v1.ListTasksRequest{})
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("vold does not answer in time")
	}
	return err
}

// topRun runs a command as the shell would, with the same checks and messages.
func (a *app) topRun(ctx context.Context, c top.Command, progress func(string)) (string, bool) {
	var out strings.Builder
	steps := lineWriter(func(line string) {
		if c.Changes {
			progress(line)
		}
	})
	err := a.runNative(ctx, Streams{In: strings.NewReader(""), Out: &out, Err: steps}, "", c.Words, nil)
	if err != nil {
		(&app{Streams: Streams{Err: &out}}).fail(err)
	}
	return out.String(), err != nil
}

// A lineWriter passes on each line that is written in one piece.
type lineWriter func(string)

func (w lineWriter) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		w(strings.TrimSpace(line))
	}
	return len(p), nil
}
