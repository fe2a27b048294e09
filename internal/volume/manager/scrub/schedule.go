package scrub

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	UsualEvery      = 30 * 24 * time.Hour
	leastScrubEvery = time.Minute
	mostScrubEvery  = 3650 * 24 * time.Hour
	// ScheduledRate in bytes a second leaves most of a rotating disk to others, and covers 150 TiB in a month.
	ScheduledRate = 64 << 20
)

// UsualSchedule is the schedule of a new volume. It rests while the volume has nothing to compare.
func UsualSchedule(now time.Time) *recordpb.ScrubSchedule {
	return &recordpb.ScrubSchedule{Every: int64(UsualEvery / time.Second), From: timestamppb.New(now)}
}

// takesScrubSchedule reports whether a volume is an ordinary one with checksums or mirrors.
func takesScrubSchedule(v *recordpb.Volume) bool {
	compares := func(part *recordpb.Volume) bool { return part.Checksums || len(part.Plexes) > 1 }
	isOrdinary := v.Snapshot == nil && v.Cache == nil && !v.Log && v.Replica == nil
	return isOrdinary && slices.ContainsFunc(layout.Parts(v), compares)
}

// SetSchedule changes nothing if wish is nil.
func SetSchedule(v *recordpb.Volume, wish *durationpb.Duration, now time.Time) error {
	switch every := wish.AsDuration(); {
	case wish == nil:
	case every == 0:
		v.ScrubSchedule = nil
	case every < leastScrubEvery || every > mostScrubEvery:
		return calls.Invalid.Errorf("the time between scrubs must be a minute to ten years")
	case !takesScrubSchedule(v):
		return calls.Refused.Errorf(
			"%s gets no schedule of scrubs: that needs an ordinary volume with checksums or mirrors", v.Name)
	default:
		from := cmp.Or(v.ScrubSchedule.GetFrom(), v.Scrubbed, timestamppb.New(now))
		v.ScrubSchedule = &recordpb.ScrubSchedule{Every: int64(every / time.Second), From: from}
	}
	return nil
}

// putOffScrub lets a whole interval pass before the next scheduled one.
func (k *Keeper) putOffScrub(v *recordpb.Volume) {
	if s := v.GetScrubSchedule(); s != nil {
		s.From = timestamppb.New(k.env.Date())
	}
}

func scrubEvery(v *recordpb.Volume) time.Duration {
	return time.Duration(v.ScrubSchedule.GetEvery()) * time.Second
}

func scrubDue(v *recordpb.Volume) time.Time {
	return v.ScrubSchedule.GetFrom().AsTime().Add(scrubEvery(v))
}

// Info describes a volume's schedule. It is nil if the volume can have none.
func Info(v *recordpb.Volume) *v1.ScrubInfo {
	if !takesScrubSchedule(v) {
		return nil
	}
	info := &v1.ScrubInfo{Last: v.Scrubbed}
	if v.ScrubSchedule != nil {
		info.Every = durationpb.New(scrubEvery(v))
		info.Due = timestamppb.New(scrubDue(v))
	}
	return info
}

// scrubRate is what iod is told for a task.
func scrubRate(t *recordpb.Task) int64 {
	if t.Scheduled {
		return ScheduledRate
	}
	return 0
}

// wantsScrub reports whether the schedule of a volume should start a scrub now. A time far in the future is from a
// clock that was wrong, and must not end the schedule.
func (k *Keeper) wantsScrub(c *recordpb.Group, v *recordpb.Volume) bool {
	if v.GetScrubSchedule() == nil || k.env.Date().Sub(v.ScrubSchedule.From.AsTime()).Abs() < scrubEvery(v) {
		return false
	}
	return takesScrubSchedule(v) && k.group.Serves(c, v) && v.Relayout == nil &&
		TaskOf(c, v.Name) == nil
}

// StartDue starts the one that has waited longest, unless a scrub runs in the group. A volume that is being
// copied waits.
func (k *Keeper) StartDue(ctx context.Context) error {
	defer k.Hold()()
	c := k.group.Config()
	due := slices.DeleteFunc(slices.Clone(c.Volumes), func(v *recordpb.Volume) bool { return !k.wantsScrub(c, v) })
	if len(due) == 0 {
		return nil
	}
	state, err := k.state(ctx)
	if err != nil {
		return err
	}
	runs := func(t *recordpb.Task) bool {
		v := layout.Find(c, t.Volume)
		return v != nil && ProgressOf(v, state.Volume(v.Id)).Running
	}
	due = slices.DeleteFunc(due, func(v *recordpb.Volume) bool {
		return state.Volume(v.Id) == nil || k.group.HasTask(c, v, state)
	})
	if len(due) == 0 || slices.ContainsFunc(c.Tasks, runs) {
		return nil
	}
	first := slices.MinFunc(due, func(a, b *recordpb.Volume) int { return scrubDue(a).Compare(scrubDue(b)) })
	return k.group.Upkeep(ctx, "scheduled scrub of "+first.Name, func(next *recordpb.Group) error {
		v := layout.ByID(next, first.Id)
		if !k.wantsScrub(next, v) {
			return nil
		}
		k.addScrub(next, v).Scheduled = true
		// iod begins first, or the end of its last scrub would count for this one.
		return calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, Rate: ScheduledRate})
	})
}

// Yield ends a scheduled scrub, in an edit that it would hinder. It stays due. The caller has called Hold.
func (k *Keeper) Yield(ctx context.Context, next *recordpb.Group, v *recordpb.Volume) error {
	if !TaskOf(next, v.Name).GetScheduled() {
		return nil
	}
	End(next, v.Name)
	return calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true})
}
