package manager

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Bounds of schedules.
const (
	shortestSchedule = time.Second
	longestSchedule  = 366 * 24 * time.Hour
	maxKeep          = 100
	maxScheduleName  = 20 // it is a part of its snapshots' names
	// scheduleRetry is the longest pause after a failure.
	scheduleRetry = time.Minute
)

type scheduleFailure struct {
	why   string
	retry time.Duration
}

func (s snapshotService) SetSchedule(ctx context.Context, q *v1.SetScheduleRequest) (*v1.SetScheduleResponse, error) {
	every := q.Every.AsDuration()
	switch err := layout.CheckName("schedule", q.Name); {
	case every < shortestSchedule || every > longestSchedule || every%time.Second != 0:
		return nil, invalid("a schedule's interval must be whole seconds, from one second to a year")
	case q.Keep < 1 || q.Keep > maxKeep:
		return nil, invalid("a schedule must keep 1 to %d snapshots of each volume", maxKeep)
	case err != nil:
		return nil, err
	case len(q.Name) > maxScheduleName:
		return nil, invalid("the name of a schedule may have at most %d characters", maxScheduleName)
	}
	m := &v1.SetScheduleResponse{}
	return m, s.exclusively(ctx, q.Group, func(g *group) error {
		c := g.Config()
		t, err := g.newSnapshotBatch(&v1.CreateSnapshotsRequest{Sources: q.Sources, Cache: q.Cache, ReadOnly: true})
		if err != nil {
			return err
		}
		r := &recordpb.Schedule{
			Name: q.Name, VolumeSet: q.Sources.VolumeSet, Every: int64(every / time.Second), Keep: q.Keep,
			Cache: layout.Find(c, q.Cache).GetId(),
		}
		for _, name := range q.Sources.Volumes {
			r.Volumes = append(r.Volumes, layout.Find(c, name).Id)
		}
		if old := scheduleNamed(c, q.Name); old != nil && !proto.Equal(scheduled(c, old), scheduled(c, r)) {
			return refused("schedule %s is for other volumes: choose another --name, or delete it first", q.Name)
		}
		if err := t.onSchedule(ctx, byCaller(ctx, "snapshot schedule "+q.Name), r, s.Date()); err != nil {
			return err
		}
		m.Snapshots = g.snapshotInfos(ctx, t.taken)
		return t.stuck.err(t.taken)
	})
}

func (s snapshotService) DeleteSchedule(
	ctx context.Context, q *v1.DeleteScheduleRequest,
) (*v1.DeleteScheduleResponse, error) {
	return &v1.DeleteScheduleResponse{}, s.exclusively(ctx, q.Group, func(g *group) error {
		return g.edit(ctx, byCaller(ctx, "snapshot schedule delete "+q.Name), false, func(next *recordpb.Group) error {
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
		if containsID(r.Volumes, v.Id) {
			sources.Volumes = append(sources.Volumes, v.Name)
		}
	}
	return sources
}

// onSchedule takes the snapshots and records their turn in one change, so that no master repeats or skips it.
func (t *snapshotBatch) onSchedule(ctx context.Context, why cause, r *recordpb.Schedule, turn time.Time) error {
	t.suffix, r = r.Name+"-"+t.suffix, proto.CloneOf(r)
	r.Last = timestamppb.New(turn)
	p := snapshotPlan{why: why, prepare: t.prepare, frozen: t.sources, policy: freezeIfPossible, stuck: &t.stuck}
	p.apply = func(next *recordpb.Group) error {
		dropSchedule(next, r.Name)
		next.Schedules = append(next.Schedules, r)
		slices.SortFunc(next.Schedules, func(a, b *recordpb.Schedule) int { return strings.Compare(a.Name, b.Name) })
		err := t.apply(next)
		for _, v := range t.taken {
			v.Snapshot.Schedule = r.Name
		}
		return err
	}
	err := t.g.executePlan(ctx, p)
	if err == nil {
		delete(t.g.snapshots.failures, r.Name)
	}
	return err
}

// turnOf a schedule that is due. Turns that were missed count as one, and a clock that was set back stops nothing.
func turnOf(r *recordpb.Schedule, now time.Time) (turn time.Time, due bool) {
	every := time.Duration(r.Every) * time.Second
	passed := now.Sub(r.Last.AsTime())
	if passed < 0 {
		return now, passed < -every
	}
	return r.Last.AsTime().Add(passed.Truncate(every)), passed >= every
}

// tendSchedules takes the snapshots that are due, and deletes those that have expired. Histories leave that out, or
// they would soon show nothing else.
func (g *group) tendSchedules(ctx context.Context) error {
	defer g.m.Lock(&g.snapshots.busy)()
	var faults []error
	for _, r := range g.Config().Schedules {
		if g.takeTurnIfDue(ctx, r) || g.snapshots.undecided[r.Name] {
			faults = append(faults, g.deleteExpired(ctx, r))
		}
	}
	return errors.Join(faults...)
}

// takeTurnIfDue reports whether it has tried to take snapshots.
func (g *group) takeTurnIfDue(ctx context.Context, r *recordpb.Schedule) bool {
	m := g.m
	last := g.snapshots.failures[r.Name]
	turn, due := turnOf(r, m.Date())
	if !due || m.Now() < last.retry {
		return false
	}
	if err := g.takeTurn(ctx, r, turn); err != nil && ctx.Err() == nil {
		pause := min(scheduleRetry, time.Duration(r.Every)*time.Second)
		g.snapshots.failures[r.Name] = scheduleFailure{err.Error(), m.Now() + pause}
		if last.why == "" {
			m.announce("snapshot.missed", "schedule %s/%s takes no snapshots: %v", g.Config().Name, r.Name, err)
		}
	}
	return true
}

func (g *group) takeTurn(ctx context.Context, r *recordpb.Schedule, turn time.Time) error {
	c := g.Config()
	q := &v1.CreateSnapshotsRequest{Sources: scheduled(c, r), Cache: volumeByID(c, r.Cache).GetName(), ReadOnly: true}
	if proto.Size(q.Sources) == 0 {
		return errors.New("its volumes have left the group")
	}
	t, err := g.newSnapshotBatch(q)
	if err != nil {
		return err
	}
	return t.onSchedule(ctx, cause{"vold", progress}, r, turn)
}
