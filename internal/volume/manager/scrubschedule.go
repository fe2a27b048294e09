package manager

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
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	usualScrubEvery = 30 * 24 * time.Hour
	leastScrubEvery = time.Minute
	mostScrubEvery  = 3650 * 24 * time.Hour
	// scheduledScrubRate in bytes a second leaves most of a rotating disk to others, and covers 150 TiB in a month.
	scheduledScrubRate = 64 << 20
)

// usualScrubs is the schedule of a new volume. It rests while the volume has nothing to compare.
func (m *Manager) usualScrubs() *recordpb.ScrubSchedule {
	return &recordpb.ScrubSchedule{Every: int64(usualScrubEvery / time.Second), From: timestamppb.New(m.Date())}
}

// takesScrubSchedule reports whether a volume is an ordinary one with checksums or mirrors.
func takesScrubSchedule(v *recordpb.Volume) bool {
	compares := func(part *recordpb.Volume) bool { return part.Checksums || len(part.Plexes) > 1 }
	return roleOf(v) == "" && slices.ContainsFunc(layout.Parts(v), compares)
}

// setScrubSchedule changes nothing if wish is nil.
func (m *Manager) setScrubSchedule(v *recordpb.Volume, wish *durationpb.Duration) error {
	switch every := wish.AsDuration(); {
	case wish == nil:
	case every == 0:
		v.ScrubSchedule = nil
	case every < leastScrubEvery || every > mostScrubEvery:
		return invalid("the time between scrubs must be a minute to ten years")
	case !takesScrubSchedule(v):
		return refused("%s gets no schedule of scrubs: that needs an ordinary volume with checksums or mirrors", v.Name)
	default:
		from := cmp.Or(v.ScrubSchedule.GetFrom(), v.Scrubbed, timestamppb.New(m.Date()))
		v.ScrubSchedule = &recordpb.ScrubSchedule{Every: int64(every / time.Second), From: from}
	}
	return nil
}

// putOffScrub lets a whole interval pass before the next scheduled one.
func (m *Manager) putOffScrub(v *recordpb.Volume) {
	if s := v.GetScrubSchedule(); s != nil {
		s.From = timestamppb.New(m.Date())
	}
}

func scrubEvery(v *recordpb.Volume) time.Duration {
	return time.Duration(v.ScrubSchedule.GetEvery()) * time.Second
}

func scrubDue(v *recordpb.Volume) time.Time {
	return v.ScrubSchedule.GetFrom().AsTime().Add(scrubEvery(v))
}

func scrubInfo(v *recordpb.Volume) *v1.ScrubInfo {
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
		return scheduledScrubRate
	}
	return 0
}

// wantsScrub reports whether the schedule of a volume should start a scrub now. A time far in the future is from a
// clock that was wrong, and must not end the schedule.
func (g *group) wantsScrub(c *recordpb.Group, v *recordpb.Volume) bool {
	if v.GetScrubSchedule() == nil || g.m.Date().Sub(v.ScrubSchedule.From.AsTime()).Abs() < scrubEvery(v) {
		return false
	}
	return takesScrubSchedule(v) && g.runs(v) && g.missingSoleDisk(c, v) == "" && v.Relayout == nil &&
		scrubOf(c, v.Name) == nil
}

// startDueScrub starts the one that has waited longest, unless a scrub runs in the group. A volume that is being
// copied waits.
func (g *group) startDueScrub(ctx context.Context) error {
	defer g.m.Lock(&g.scrubbing)()
	c := g.Config()
	due := slices.DeleteFunc(slices.Clone(c.Volumes), func(v *recordpb.Volume) bool { return !g.wantsScrub(c, v) })
	if len(due) == 0 {
		return nil
	}
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return err
	}
	runs := func(t *recordpb.Task) bool {
		v := layout.Find(c, t.Volume)
		return v != nil && scrubState(v, volumeState(state, v.Id)).running
	}
	due = slices.DeleteFunc(due, func(v *recordpb.Volume) bool {
		return volumeState(state, v.Id) == nil || len(tasks(c, v, state)) > 0
	})
	if len(due) == 0 || slices.ContainsFunc(c.Tasks, runs) {
		return nil
	}
	first := slices.MinFunc(due, func(a, b *recordpb.Volume) int { return scrubDue(a).Compare(scrubDue(b)) })
	return g.edit(ctx, cause{"vold", "scheduled scrub of " + first.Name}, false, func(next *recordpb.Group) error {
		v := volumeByID(next, first.Id)
		if !g.wantsScrub(next, v) {
			return nil
		}
		g.m.addScrub(next, v).Scheduled = true
		// iod begins first, or the end of its last scrub would count for this one.
		return tell(ctx, g.m.iod, &iodpb.ScrubRequest{Volume: v.Id, Rate: scheduledScrubRate})
	})
}

// yieldScrub ends a scheduled scrub, in an edit that it would hinder. It stays due. The caller has g.scrubbing.
func (g *group) yieldScrub(ctx context.Context, next *recordpb.Group, v *recordpb.Volume) error {
	if !scrubOf(next, v.Name).GetScheduled() {
		return nil
	}
	endScrub(next, v.Name)
	return tell(ctx, g.m.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true})
}
