package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func taskCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list [VOLUME]", Short: "List copies and scrubs that are under way", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Tasks.List, &v1.ListTasksRequest{Volume: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.Show("tasks/1", m, func(w io.Writer) { writeTasks(w, m.GetTasks()) })
		}),
	})
	watch := &cobra.Command{
		Use: "watch [VOLUME]", Short: "Follow copies and scrubs until none is left", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			return watchTasks(ctx, a, v, strings.Join(args, ""))
		}),
	}
	set := func(use, short string, q *v1.SetTaskRequest) *cobra.Command {
		return a.WithOutput(&cobra.Command{
			Use: use + " TASK", Short: short, Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
			RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
				q.Id = args[0]
				if a.Rehearses {
					return a.Rehearse(ctx, v, q)
				}
				if _, err := kit.Call(ctx, v.Client, v.Tasks.Set, q); err != nil {
					return err
				}
				return a.Did(args[0], use+": "+args[0])
			}),
		})
	}
	var rate kit.BandwidthValue
	throttle := &v1.SetTaskRequest{Rate: (*int64)(&rate)}
	rateCommand := set("rate", "Limit how fast a task copies", throttle)
	rateCommand.Flags().Var(&rate, "bandwidth", "limit, such as 25M or 200Mbit; 0: use idle bandwidth")
	rateCommand.Flags().Var(&rate, "bytes", "the same as --bandwidth")
	on, off := true, false
	return kit.Grouped(&cobra.Command{Use: "task", Short: "Follow and control copies and scrubs of volumes"}, list,
		watch,
		a.WithRehearsal(set("pause", "Pause a task, even across restarts", &v1.SetTaskRequest{Paused: &on})),
		a.WithRehearsal(set("resume", "Resume a paused task", &v1.SetTaskRequest{Paused: &off})), rateCommand,
		a.WithRehearsal(set("abort", "Cancel a scrub, reverse a relayout, or detach the plex that is being copied to",
			&v1.SetTaskRequest{Abort: true})))
}

func writeTasks(w io.Writer, tasks []*v1.TaskInfo) {
	rows := [][]string{{"TASK", "VOLUME", "DONE", "OF", "RATE", "LEFT", "NOTE"}}
	for _, t := range tasks {
		rate, note := "", ""
		if t.GetRate() > 0 {
			rate = kit.Size(t.GetRate()) + "/s"
		}
		if t.GetPaused() {
			note = "paused"
		} else if t.GetObstacle() != "" {
			note = "can't go on: " + t.GetObstacle()
		}
		rows = append(rows, []string{t.GetId(), t.GetVolume(), kit.Percent(t), kit.Size(t.GetTotal()), rate,
			kit.Span(t.GetLeft()), note})
	}
	kit.Table(w, rows...)
}

func watchTasks(ctx context.Context, a *kit.App, v *kit.VolumeClient, volume string) error {
	return followTasks(ctx, a, v, volume, nil, func([]*v1.TaskInfo) {})
}

// obstaclePatience is how long --wait lets a task stand still. Many obstacles pass, such as a cache that has to grow.
const obstaclePatience = 5 * time.Second

// awaitTasks of some kinds on a volume, and fail if one of them can't go on for some time. Other tasks, such as moves
// and scrubs, are not the command's work, and may never end.
func awaitTasks(ctx context.Context, a *kit.App, v *kit.VolumeClient, volume string, kinds []string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := &obstacleLimit{patience: obstaclePatience, fail: cancel}
	defer limit.see(nil)
	err := followTasks(ctx, a, v, volume, kinds, limit.see)
	if stuck, ok := errors.AsType[*kit.Failure](context.Cause(ctx)); ok {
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
		stuck := &kit.Failure{
			Code:    errcode.Conflict,
			Message: fmt.Sprintf("the %s of volume %s can't go on: %s", t.Kind, t.Volume, t.Obstacle),
			Next:    "it goes on by itself if the cause passes: holdfast task watch " + t.Volume,
		}
		l.timer = time.AfterFunc(l.patience, func() { l.fail(stuck) })
	}
}

// followTasks shows tasks of some kinds (nil: all) until none is left, and tells see of each state.
func followTasks(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, volume string, kinds []string, see func([]*v1.TaskInfo),
) error {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := v.Tasks.Watch(ctx, &v1.WatchTasksRequest{Volume: volume})
	if err != nil {
		cancel()
		return v.Failed(err)
	}
	defer stream.Close()
	defer cancel() // first, or Close would wait for the rest of the stream
	p := &kit.Progress{A: a}
	defer p.End()
	told := map[string]string{}
	other := func(t *v1.TaskInfo) bool { return !slices.Contains(kinds, t.Kind) }
	for stream.Receive() {
		tasks := stream.Msg().GetTasks()
		if kinds != nil {
			if tasks = slices.DeleteFunc(tasks, other); len(tasks) == 0 {
				break
			}
		}
		for _, t := range tasks {
			if t.Obstacle != "" && t.Obstacle != told[t.Id] { // too long for the line of progress
				p.End()
				fmt.Fprintf(a.Out, "%s can't go on: %s\n", t.Id, t.Obstacle)
			}
			told[t.Id] = t.Obstacle
		}
		showTasks(p, tasks)
		see(tasks)
	}
	if err := stream.Err(); err != nil && !errors.Is(err, io.EOF) {
		return v.Failed(err)
	}
	p.End()
	_, err = fmt.Fprintln(a.Out, "nothing is under way")
	return err
}

func showTasks(p *kit.Progress, tasks []*v1.TaskInfo) {
	var lines []string
	for _, t := range tasks {
		line := fmt.Sprintf("%s %s %s of %s", t.GetId(), t.GetVolume(), kit.Percent(t), kit.Size(t.GetTotal()))
		if t.GetRate() > 0 {
			line += fmt.Sprintf(", %s/s", kit.Size(t.GetRate()))
		}
		if left := kit.Span(t.GetLeft()); left != "" {
			line += ", " + left + " left"
		}
		if t.GetObstacle() != "" {
			line += ", can't go on"
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		p.Show(strings.Join(lines, "; "))
	}
}
