package serviceops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/turns"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

type schedule = turns.Schedule

func readSchedules(all []*v1.ServiceSchedule) (list []schedule, _ error) {
	for _, s := range all {
		one := schedule{Name: s.GetName(), Every: cmp.Or(s.GetEvery().AsDuration(), turns.Day), Keep: s.GetKeep(),
			At: s.GetAt(), TimeZone: s.GetTimeZone()}
		if !recipe.ValidName(one.Name) {
			return nil, failure.Usage("%q can't name a schedule: write small letters, digits, - and _", one.Name)
		}
		if named.Find(all, one.Name) != s {
			return nil, failure.Usage("schedule %s comes twice", one.Name)
		}
		if err := one.Check(); err != nil {
			return nil, failure.Usage("schedule %s: %v", one.Name, err)
		}
		list = append(list, one)
	}
	return list, nil
}

// schedules are those of the data alone. Others were made by hand, and are left alone.
func (m mirror) schedules() (all []*v1.ServiceSchedule) {
	for _, s := range m.GetSchedules() {
		if slices.Equal(s.GetVolumes(), dataOnly().GetVolumes()) && recipe.ValidName(s.GetName()) {
			all = append(all, &v1.ServiceSchedule{Name: s.Name, Keep: s.Keep, At: s.At, TimeZone: s.TimeZone,
				Every: durationpb.New(time.Duration(s.EverySeconds) * time.Second)})
		}
	}
	return all
}

func (m mirror) hasSchedule(s schedule) bool {
	all, _ := readSchedules(m.schedules()) // the volume manager has checked them
	return slices.Contains(all, s)
}

func (c *change) compareSchedules(m mirror, q *v1.ChangeServiceRequest) error {
	wanted, err := readSchedules(q.GetSchedules())
	c.Schedules, c.RemoveSchedules = slices.DeleteFunc(wanted, m.hasSchedule), without(q.GetRemoveSchedules())
	if unknown := without(c.RemoveSchedules, named.Names(m.schedules())...); len(unknown) > 0 {
		return failure.NotThere("schedule", unknown[0], named.Names(m.schedules()))
	}
	return err
}

func (c *change) addSchedules() {
	for _, name := range c.RemoveSchedules {
		title := fmt.Sprintf("end the schedule %s, whose snapshots stay", name)
		c.step("end schedule "+name, title, c.withDisks(func(ctx context.Context) error {
			if m, err := c.mirror(ctx); err != nil || named.Find(m.schedules(), name) == nil {
				return err
			}
			return operation.Tell(ctx, c.Volumes, &v1.DeleteScheduleRequest{Group: c.name, Name: name})
		}))
	}
	for _, s := range c.Schedules {
		title := fmt.Sprintf("take the snapshot %s %s, and keep %d", s.Name, s.When(), s.Keep)
		c.step("schedule "+s.Name, title, c.withDisks(func(ctx context.Context) error {
			if m, err := c.mirror(ctx); err != nil || m.hasSchedule(s) {
				return err
			}
			return operation.Tell(ctx, c.Volumes, &v1.SetScheduleRequest{Group: c.name, Sources: dataOnly(),
				Name: s.Name, Every: durationpb.New(s.Every), Keep: s.Keep, At: s.At, TimeZone: s.TimeZone})
		}))
	}
}
