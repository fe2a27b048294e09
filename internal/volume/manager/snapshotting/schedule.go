package snapshotting

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/turns"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// scheduleRetry is the longest pause after a failure.
const scheduleRetry = time.Minute

type scheduleFailure struct {
	why   string
	retry time.Duration
}

func (s *Node) SetSchedule(ctx context.Context, q *v1.SetScheduleRequest) (*v1.SetScheduleResponse, error) {
	every := q.Every.AsDuration()
	wanted := turns.Schedule{Name: q.Name, Every: every, Keep: q.Keep, At: q.At, TimeZone: q.TimeZone}
	if err := wanted.Check(); err != nil {
		return nil, invalid("%v", err)
	}
	if err := layout.CheckName("schedule", q.Name); err != nil {
		return nil, err
	}
	m := &v1.SetScheduleResponse{}
	return m, s.exclusively(ctx, q.Group, func(g *Group) error {
		c := g.Config()
		t, err := g.newSnapshotBatch(&v1.CreateSnapshotsRequest{Sources: q.Sources, Cache: q.Cache,
			ReadOnly: true})
		if err != nil {
			return err
		}
		r := &recordpb.Schedule{
			Name: q.Name, VolumeSet: q.Sources.VolumeSet, Every: int64(every / time.Second), Keep: q.Keep,
			Cache: layout.Find(c, q.Cache).GetId(), At: q.At, TimeZone: q.TimeZone,
		}
		for _, name := range q.Sources.Volumes {
			r.Volumes = append(r.Volumes, layout.Find(c, name).Id)
		}
		if old := scheduleNamed(c, q.Name); old != nil && !proto.Equal(scheduled(c, old), scheduled(c, r)) {
			return refused("schedule %s is for other volumes: choose another --name, or delete it first", q.Name)
		}
		if err := t.onSchedule(ctx, records.ByCaller(ctx, "snapshot schedule "+q.Name), r, s.Date()); err != nil {
			return err
		}
		m.Snapshots = g.Infos(ctx, t.Taken)
		return t.stuck.Err(t.Taken)
	})
}

func (s *Node) DeleteSchedule(
	ctx context.Context, q *v1.DeleteScheduleRequest,
) (*v1.DeleteScheduleResponse, error) {
	return &v1.DeleteScheduleResponse{}, s.exclusively(ctx, q.Group, func(g *Group) error {
		why := records.ByCaller(ctx, "snapshot schedule delete "+q.Name)
		return g.Edit(ctx, why, false, func(next *recordpb.Group) error {
			if scheduleNamed(next, q.Name) == nil {
				return notFound("group %s has no schedule %q; holdfast snapshot schedule list has all",
					next.Name, q.Name)
			}
			dropSchedule(next, q.Name)
			for _, v := range layout.Snapshots(next) {
				if v.Snapshot.Schedule == q.Name {
					v.Snapshot.Schedule = ""
				}
			}
			return nil
		})
	})
}

func scheduleNamed(c *recordpb.Group, name string) *recordpb.Schedule {
	for _, r := range c.Schedules {
		if r.Name == name {
			return r
		}
	}
	return nil
}

func dropSchedule(next *recordpb.Group, name string) {
	next.Schedules = slices.DeleteFunc(next.Schedules, func(r *recordpb.Schedule) bool { return r.Name == name })
}

// scheduled are the sources of a schedule, as far as the group still has them.
func scheduled(c *recordpb.Group, r *recordpb.Schedule) *v1.SnapshotSources {
	sources := &v1.SnapshotSources{VolumeSet: r.VolumeSet, All: r.VolumeSet == "" && len(r.Volumes) == 0}
	for _, v := range c.Volumes {
		if records.ContainsID(r.Volumes, v.Id) {
			sources.Volumes = append(sources.Volumes, v.Name)
		}
	}
	return sources
}

// onSchedule takes the snapshots and records their turn in one change, so that no master repeats or skips it.
func (t *Batch) onSchedule(ctx context.Context, why records.Cause, r *recordpb.Schedule, turn time.Time) error {
	t.Suffix, r = r.Name+"-"+t.Suffix, proto.CloneOf(r)
	r.Last = timestamppb.New(turn)
	p := Plan{Why: why, Prepare: t.Prepare, frozen: t.Sources, policy: freezeIfPossible, stuck: &t.stuck}
	p.Apply = func(next *recordpb.Group) error {
		dropSchedule(next, r.Name)
		next.Schedules = append(next.Schedules, r)
		slices.SortFunc(next.Schedules, func(a, b *recordpb.Schedule) int { return strings.Compare(a.Name, b.Name) })
		err := t.Apply(next)
		for _, v := range t.Taken {
			v.Snapshot.Schedule = r.Name
		}
		return err
	}
	err := t.g.ExecutePlan(ctx, p)
	if err == nil {
		delete(t.g.failures, r.Name)
	}
	return err
}

// turnOf a schedule that is due.
func turnOf(r *recordpb.Schedule, now time.Time) (turn time.Time, due bool) {
	s := turns.Schedule{Every: time.Duration(r.Every) * time.Second, At: r.At, TimeZone: r.TimeZone}
	return s.Due(r.Last.AsTime(), now)
}

// SchedulesOf a group that need not be imported.
func SchedulesOf(c *recordpb.Group) (all []*v1.SharedSchedule) {
	for _, r := range c.Schedules {
		all = append(all, &v1.SharedSchedule{Name: r.Name, Volumes: scheduled(c, r).Volumes, EverySeconds: r.Every,
			Keep: r.Keep, At: r.At, TimeZone: r.TimeZone})
	}
	return all
}

// tendSchedules takes the snapshots that are due, and deletes those that have expired. Histories leave that out, or
// they would soon show nothing else.
func (g *Group) tendSchedules(ctx context.Context) error {
	defer g.m.Lock(&g.busy)()
	var faults []error
	for _, r := range g.Config().Schedules {
		if g.takeTurnIfDue(ctx, r) || g.undecided[r.Name] {
			faults = append(faults, g.deleteExpired(ctx, r))
		}
	}
	return errors.Join(faults...)
}

// takeTurnIfDue reports whether it has tried to take snapshots.
func (g *Group) takeTurnIfDue(ctx context.Context, r *recordpb.Schedule) bool {
	m := g.m
	last := g.failures[r.Name]
	turn, due := turnOf(r, m.Date())
	if !due || m.Now() < last.retry {
		return false
	}
	if err := g.takeTurn(ctx, r, turn); err != nil && ctx.Err() == nil {
		pause := min(scheduleRetry, time.Duration(r.Every)*time.Second)
		g.failures[r.Name] = scheduleFailure{err.Error(), m.Now() + pause}
		if last.why == "" {
			m.Announce("snapshot.missed", "schedule %s/%s takes no snapshots: %v", g.Config().Name, r.Name, err)
		}
	}
	return true
}

func (g *Group) takeTurn(ctx context.Context, r *recordpb.Schedule, turn time.Time) error {
	c := g.Config()
	q := &v1.CreateSnapshotsRequest{Sources: scheduled(c, r), Cache: layout.ByID(c, r.Cache).GetName(), ReadOnly: true}
	if proto.Size(q.Sources) == 0 {
		return errors.New("its volumes have left the group")
	}
	t, err := g.newSnapshotBatch(q)
	if err != nil {
		return err
	}
	return t.onSchedule(ctx, records.ByVold(records.Progress), r, turn)
}
