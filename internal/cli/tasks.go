package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (a *app) taskCommand() *cobra.Command {
	list := a.withOutput(&cobra.Command{
		Use: "list [VOLUME]", Short: "List copies and scrubs that are under way", Args: args(0, 1), ValidArgsFunction: a.completeVolumes(volumeNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			m, err := call(ctx, v.client, v.tasks.List, &v1.ListTasksRequest{Volume: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.show("tasks/1", m, func(w io.Writer) { writeTasks(w, m.GetTasks()) })
		}),
	})
	watch := &cobra.Command{
		Use: "watch [VOLUME]", Short: "Follow copies and scrubs until none is left", Args: args(0, 1), ValidArgsFunction: a.completeVolumes(volumeNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			return a.watchTasks(ctx, v, strings.Join(args, ""))
		}),
	}
	set := func(use, short string, q *v1.SetTaskRequest) *cobra.Command {
		return a.withOutput(&cobra.Command{
			Use: use + " TASK", Short: short, Args: args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
			RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
				q.Id = args[0]
				if _, err := call(ctx, v.client, v.tasks.Set, q); err != nil {
					return err
				}
				return a.did(args[0], use+": "+args[0])
			}),
		})
	}
	var rate sizeValue
	throttle := &v1.SetTaskRequest{Rate: (*int64)(&rate)}
	rateCommand := set("rate", "Limit how fast a task copies", throttle)
	rateCommand.Flags().Var(&rate, "bytes", "bytes per second; 0: use idle bandwidth")
	on, off := true, false
	return grouped(&cobra.Command{Use: "task", Short: "Follow and control copies and scrubs of volumes"}, list, watch,
		set("pause", "Pause a task, even across restarts", &v1.SetTaskRequest{Paused: &on}),
		set("resume", "Resume a paused task", &v1.SetTaskRequest{Paused: &off}), rateCommand,
		set("abort", "Cancel a scrub, reverse a relayout, or detach the plex that is being copied to",
			&v1.SetTaskRequest{Abort: true}))
}

func writeTasks(w io.Writer, tasks []*v1.TaskInfo) {
	rows := [][]string{{"TASK", "VOLUME", "DONE", "OF", "RATE", "LEFT", "NOTE"}}
	for _, t := range tasks {
		rate, note := "", ""
		if t.GetRate() > 0 {
			rate = size(t.GetRate()) + "/s"
		}
		if t.GetPaused() {
			note = "paused"
		} else if t.GetObstacle() != "" {
			note = "can't go on: " + t.GetObstacle()
		}
		rows = append(rows, []string{t.GetId(), t.GetVolume(), percent(t), size(t.GetTotal()), rate, span(t.GetLeft()), note})
	}
	table(w, rows...)
}

func percent(t *v1.TaskInfo) string {
	return fmt.Sprintf("%.1f %%", 100*float64(t.GetDone())/float64(max(t.GetTotal(), 1)))
}

func (a *app) watchTasks(ctx context.Context, v *volumes, volume string) error {
	return a.followTasks(ctx, v, volume, func([]*v1.TaskInfo) {})
}

// obstaclePatience is how long --wait lets a task stand still. Many obstacles pass, such as a cache that has to grow.
const obstaclePatience = 5 * time.Second

// awaitTasks of a volume, and fail if one of them can't go on for some time.
func (a *app) awaitTasks(ctx context.Context, v *volumes, volume string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := &obstacleLimit{patience: obstaclePatience, fail: cancel}
	defer limit.see(nil)
	err := a.followTasks(ctx, v, volume, limit.see)
	if stuck, ok := errors.AsType[*failure](context.Cause(ctx)); ok {
		return stuck
	}
	return err
}

// An obstacleLimit calls fail when a task has had an obstacle for too long.
type obstacleLimit struct {
	patience time.Duration
	fail     func(error)
	timer    *time.Timer
}

func (l *obstacleLimit) see(tasks []*v1.TaskInfo) {
	i := slices.IndexFunc(tasks, func(t *v1.TaskInfo) bool { return t.GetObstacle() != "" })
	switch {
	case i < 0 && l.timer != nil:
		l.timer.Stop()
		l.timer = nil
	case i >= 0 && l.timer == nil:
		t := tasks[i]
		stuck := &failure{
			code:    errcode.Conflict,
			message: fmt.Sprintf("the %s of volume %s can't go on: %s", t.Kind, t.Volume, t.Obstacle),
			next:    "it goes on by itself if the cause passes: holdfast task watch " + t.Volume,
		}
		l.timer = time.AfterFunc(l.patience, func() { l.fail(stuck) })
	}
}

// followTasks shows tasks until none is left, and tells see of each state.
func (a *app) followTasks(ctx context.Context, v *volumes, volume string, see func([]*v1.TaskInfo)) error {
	stream, err := v.tasks.Watch(ctx, connect.NewRequest(&v1.WatchTasksRequest{Volume: volume}))
	if err != nil {
		return v.failed(err)
	}
	defer stream.Close()
	p := &progress{a: a}
	defer p.end()
	told := map[string]string{}
	for stream.Receive() {
		tasks := stream.Msg().GetTasks()
		for _, t := range tasks {
			if t.Obstacle != "" && t.Obstacle != told[t.Id] { // too long for the line of progress
				p.end()
				fmt.Fprintf(a.Out, "%s can't go on: %s\n", t.Id, t.Obstacle)
			}
			told[t.Id] = t.Obstacle
		}
		p.showTasks(tasks)
		see(tasks)
	}
	if err := stream.Err(); err != nil && !errors.Is(err, io.EOF) {
		return v.failed(err)
	}
	p.end()
	_, err = fmt.Fprintln(a.Out, "nothing is under way")
	return err
}

func (p *progress) showTasks(tasks []*v1.TaskInfo) {
	var lines []string
	for _, t := range tasks {
		line := fmt.Sprintf("%s %s %s of %s", t.GetId(), t.GetVolume(), percent(t), size(t.GetTotal()))
		if t.GetRate() > 0 {
			line += fmt.Sprintf(", %s/s", size(t.GetRate()))
		}
		if left := span(t.GetLeft()); left != "" {
			line += ", " + left + " left"
		}
		if t.GetObstacle() != "" {
			line += ", can't go on"
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		p.show(strings.Join(lines, "; "))
	}
}
