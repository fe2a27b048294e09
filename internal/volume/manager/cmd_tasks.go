package manager

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// tasks on a volume. Copies are what iod is at: nobody has to remember them, for maps and records say what is still to
// be done. Scrubs are in the records.
func tasks(g *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) []*v1.TaskInfo {
	var list []*v1.TaskInfo
	live := state.Volume(v.Id)
	add := func(kind, of string, done, total, rate int64) *v1.TaskInfo {
		t := &v1.TaskInfo{
			Id: kind + ":" + g.Name + "/" + of, Kind: kind, Volume: g.Name + "/" + v.Name,
			Done: done, Total: total, Rate: rate, Paused: v.CopyPaused,
		}
		t.Left = timeLeft(t)
		list = append(list, t)
		return t
	}
	for _, part := range layout.Parts(v) {
		m := live.Mirror(part.Id)
		rate := int64(0)
		for _, p := range m.GetPlexes() {
			rate = max(rate, p.Rate)
			_, q := records.FindPlex(g, part.Id, p.Number)
			if records.Filling(q.GetState()) || q.GetState() == records.PlexActive && p.Missing > 0 {
				t := add("copy", part.Name, part.Length-p.Missing, part.Length, p.Rate)
				t.Id += fmt.Sprintf(":%d", p.Number)
				t.Plex = p.Number
			}
		}
		if n := m.GetRecovering(); n > 0 {
			add("recover", part.Name, part.Length-min(n, part.Length), part.Length, rate)
		}
	}
	if r := v.Relayout; r != nil {
		add("relayout", v.Name, relaid(v, live), v.Length, live.GetRelayout().GetRate()).Started = r.Started
	}
	if t := shiftTask(g, v, live); t != nil {
		list = append(list, t)
	}
	if v.Tracking.GetFill().GetFrom() != nil && v.Snapshot.GetBroken() == "" {
		left, total := records.FillProgress(v, live)
		add(records.FillKind(v), v.Name, total-left, total, 0).Obstacle = snapshotting.FillObstacle(g, v, live)
	}
	if t := scrub.TaskOf(g, v.Name); t != nil {
		s := scrub.ProgressOf(v, live)
		if t.Paused {
			s.Done = 0 // it will go on from where it was when that was noted
		}
		if !s.Ended {
			info := add("scrub", v.Name, max(s.Done, t.Checkpoint*int64(len(layout.Parts(v)))), v.Length, s.Rate)
			info.Started = t.Started
			info.Paused = t.Paused
			info.Scheduled = t.Scheduled
		}
	}
	return list
}

// timeLeft for a task at its rate; nil: it has none.
func timeLeft(t *v1.TaskInfo) *durationpb.Duration {
	if t.Rate <= 0 {
		return nil
	}
	return durationpb.New(time.Duration((t.Total-t.Done+t.Rate/2)/t.Rate) * time.Second)
}

func (s taskService) all(ctx context.Context, volume string) (*v1.ListTasksResponse, error) {
	state, err := s.iod.State(ctx)
	if err != nil {
		return nil, err
	}
	m := &v1.ListTasksResponse{}
	if volume != "" {
		g, v, err := s.find(volume)
		if err != nil {
			return nil, err
		}
		m.Tasks = append(tasks(g.Config(), v, state), g.zeroTasks(v.Name)...)
		return m, nil
	}
	for _, g := range s.imported() {
		c := g.Config()
		for _, v := range c.Volumes {
			m.Tasks = append(m.Tasks, tasks(c, v, state)...)
		}
		m.Tasks = append(m.Tasks, g.zeroTasks("")...)
	}
	return m, nil
}

func (s taskService) List(ctx context.Context, q *v1.ListTasksRequest) (*v1.ListTasksResponse, error) {
	return s.all(ctx, q.Volume)
}

// Set changes a task: what it is, is written in its name.
func (s taskService) Set(ctx context.Context, q *v1.SetTaskRequest) (*v1.SetTaskResponse, error) {
	m, err := s.all(ctx, "")
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(m.Tasks, func(t *v1.TaskInfo) bool { return t.Id == q.Id })
	if i < 0 {
		return nil, notFound("there is no task %s now; holdfast task list shows them", q.Id)
	}
	t := m.Tasks[i]
	if err := checkShiftTask(t, q); err != nil {
		return nil, err
	}
	if t.Kind == "zero" {
		return nil, refused("zeroing can't be paused or paced: interrupt the command that waits for it")
	}
	if t.Kind == "scrub" && q.Rate == nil {
		return &v1.SetTaskResponse{}, s.setScrub(ctx, t.Volume, q)
	}
	_, err = volumeService(s).change(ctx, t.Volume, "task "+t.Kind, false,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			if q.Paused != nil {
				v.CopyPaused = *q.Paused
			}
			if q.Rate != nil {
				v.CopyRate = *q.Rate
			}
			if !q.Abort {
				return v, nil
			}
			if t.Kind == "relayout" {
				return v, setDirection(v, true)
			}
			if t.Kind == records.FillKind(v) {
				return nil, refused("an aborted %s would leave a mix of two states: you can only pause it", t.Kind)
			}
			if t.Kind != "copy" {
				return nil, refused("copies of %s differ since a crash, and their recovery can't be aborted", t.Volume)
			}
			part := t.Id[strings.IndexByte(t.Id, '/')+1:]
			part = strings.TrimSuffix(part, ":"+strconv.Itoa(int(t.Plex)))
			for _, x := range layout.Parts(v) {
				for _, p := range x.Plexes {
					if x.Name == part && p.Number == t.Plex {
						p.State = records.PlexOffline
						p.Reason = "its copy was given up by hand"
					}
				}
			}
			return v, nil
		})
	return &v1.SetTaskResponse{}, err
}
