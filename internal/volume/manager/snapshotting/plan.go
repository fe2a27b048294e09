package snapshotting

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// snapshotLevel is the level of disk groups that has snapshots.
const snapshotLevel = 2

// Commands are those on snapshots, caches and schedules.
func (s *Node) Commands() []calls.Command {
	return []calls.Command{
		calls.Repeatable(s.List), calls.Repeatable(s.Diff), calls.Repeatable(s.SetCache),
		calls.Once(s.Create), calls.Once(s.Delete), calls.Once(s.Refresh), calls.Once(s.Restore),
		calls.Once(s.Reattach), calls.Once(s.Dissociate),
		calls.Once(s.CreateCache), calls.Once(s.SetSchedule), calls.Once(s.DeleteSchedule),
	}
}

// exclusively runs a command that takes several changes. Nothing tidies up between them, and what it leaves unused
// is gone before it returns.
func (s *Node) exclusively(ctx context.Context, name string, f func(g *Group) error) error {
	g, err := s.groups.Named(name)
	if err != nil {
		return err
	}
	if err := records.NeedLevel(g.Config(), snapshotLevel, "a snapshot"); err != nil {
		return err
	}
	defer s.Lock(&g.busy)()
	// A fill that has just ended must not refuse the command. Run reports errors.
	_ = g.Tidy(rehearsal.ForUpkeep(ctx))
	err = f(g)
	_ = g.Tidy(rehearsal.ForUpkeep(ctx))
	return err
}

// A Plan is a change that iod can only make with logs and caches in force. So it takes two: V14.
type Plan struct {
	Why records.Cause
	// Prepare is the first change, which gives volumes their logs and caches. It may be nil.
	Prepare records.Edit
	// Apply is the second change. Like prepare it must change nothing but the records, since a dry run calls both.
	Apply records.Edit
	// Evicted volumes lose their users, who must not be there unless force.
	Evicted []*recordpb.Volume
	Force   bool
	// frozen volumes are kept still for their new moments.
	frozen []*recordpb.Volume
	policy FreezePolicy
	// stuck gets what has failed to thaw, unless it is nil.
	stuck *freezing.ThawFaults
	// Settled is true if a replica waits for these snapshots at a message, and its log may have gone on since.
	Settled bool
}

// dryRun tries a plan on a copy of the records, so that a refusal of its second change leaves nothing of the first.
func (g *Group) dryRun(p Plan) (*records.Draft, error) {
	return g.Draft(func(next *recordpb.Group) error {
		if p.Prepare != nil {
			if err := p.Prepare(next); err != nil {
				return err
			}
		}
		return p.Apply(next)
	})
}

// ExecutePlan makes the changes of a plan. The caller has g.busy.
func (g *Group) ExecutePlan(ctx context.Context, p Plan) error {
	rehearsed, err := g.dryRun(p)
	if rehearsed == nil {
		return err
	}
	uses, cutOff := g.Users.OpenUses(ctx, p.Evicted), false
	if len(uses) > 0 && !p.Force {
		return refused("%s; unmount and detach first", strings.Join(uses, "; "))
	}
	if r := rehearsal.Of(ctx); r != nil {
		if err := g.checkMomentsReady(ctx, rehearsed); err != nil {
			return err
		}
		return r.End(rehearsed)
	}
	if p.Prepare != nil {
		if err := g.Edit(ctx, records.By(p.Why.Actor, records.Progress), false, p.Prepare); err != nil {
			return err
		}
		// This waits also for another node, and for a schedule: neither repeats the command.
		own := calls.WithRequest(ctx, calls.Request{Until: g.m.Now() + calls.IodTimeout})
		ready := func() error { return g.checkMomentsReady(ctx, rehearsed) }
		if err := calls.RetryTransient(own, g.m.Scheduler, ready); err != nil {
			return err
		}
	}
	err = g.editFrozen(ctx, p, func(next *recordpb.Group) error {
		if err := p.Apply(next); err != nil {
			return err
		}
		if err := g.inheritTorn(ctx, next, p.Settled); err != nil {
			return err
		}
		cutOff = len(uses) > 0
		for _, v := range p.Evicted {
			if len(layout.ByID(g.Config(), v.Id).GetUsers()) > 0 && !p.Force {
				return refused("a node has attached %s meanwhile", v.Name)
			}
			if err := g.Users.Evict(ctx, v.Id, p.Force); err != nil {
				return err
			}
			if v := layout.ByID(next, v.Id); v != nil {
				v.Users = nil
			}
		}
		return nil
	})
	if err != nil {
		g.Tables.AlignSoon() // what was evicted is presented again
	}
	if err != nil && cutOff {
		return refused("%v; users were cut off before that, and have to mount again", calls.ForCaller(err))
	}
	return err
}

// checkMomentsReady says why iod can't take the moments of a change yet.
func (g *Group) checkMomentsReady(ctx context.Context, change *records.Draft) error {
	state, err := g.m.Iod.State(ctx)
	if err != nil {
		return err
	}
	moments := layout.NewMoments(change.Old, change.Next)
	for _, s := range layout.Snapshots(change.Next) {
		source := layout.SourceOf(g.Config(), s)
		if source == nil || !slices.Contains(moments, s.Snapshot.Moment) {
			continue
		}
		if n := records.LostBlocks(source, state); n > 0 && s.Snapshot.Kind == layout.BrokenOff {
			return refused("volume %s has %d blocks that are damaged on all copies, and a broken-off mirror would "+
				"give them out as data: write or restore them first, or take another kind of snapshot", source.Name, n)
		}
		live := state.Volume(source.Id)
		why := cmp.Or(g.unavailable(source, state), g.BrokenBy(source, state))
		cache := layout.ByID(g.Config(), source.Tracking.GetCache())
		if rehearsal.Active(ctx) { // only the draft says which cache it is, and a new one is not there
			cache = layout.ByID(g.Config(), layout.SourceOf(change.Next, s).Tracking.GetCache())
		}
		if why == "" && layout.Saved(s) && cache != nil {
			why = g.unavailable(cache, state)
		}
		recovers := func(m *iodpb.MirrorState) bool { return m.Recovering > 0 }
		if why == "" && s.Snapshot.Kind == layout.BrokenOff && slices.ContainsFunc(live.Mirrors, recovers) {
			why = "its copies are being compared after a crash"
		}
		if why != "" {
			return calls.Transient(refused("no snapshot of %s can be taken now: %s", source.Name, why))
		}
	}
	return nil
}

func namedSnapshots(c *recordpb.Group, names []string) ([]*recordpb.Volume, error) {
	list, err := records.VolumesNamed(c, names)
	for _, v := range list {
		if v.Snapshot == nil {
			return nil, invalid("volume %s is not a snapshot; holdfast snapshot list %s shows them", v.Name, c.Name)
		}
	}
	return list, err
}

// stamp a snapshot with a new moment. Snapshots of one change get one generation, which is higher than that of all
// others, also of those that have come from another group.
func (g *Group) stamp(s *recordpb.Snapshot) {
	s.Moment = g.m.NewMoment()
	s.Taken = timestamppb.New(g.m.Date())
	s.Broken = ""
	s.Generation = g.Config().Generation + 1
	for _, v := range g.Config().Volumes {
		s.Generation = max(s.Generation, v.Snapshot.GetGeneration()+1)
	}
}

// divergence are the points since which a snapshot and its source have changed.
func divergence(s *recordpb.Volume) []*recordpb.Point {
	return []*recordpb.Point{
		{Volume: s.Snapshot.Source, Moment: s.Snapshot.Moment}, {Volume: s.Id, Moment: s.Snapshot.Own},
	}
}

// inheritTorn gives the snapshots that a change takes or refreshes the marks of their sources.
func (g *Group) inheritTorn(ctx context.Context, next *recordpb.Group, settled bool) error {
	moments := layout.NewMoments(g.Config(), next)
	var state *iodpb.StateResponse
	for _, s := range layout.Snapshots(next) {
		if !slices.Contains(moments, s.Snapshot.Moment) {
			continue
		}
		source := layout.SourceOf(g.Config(), s) // as it is before a restore in this change
		if source.Binding != nil && state == nil {
			var err error
			if state, err = g.m.Iod.State(ctx); err != nil {
				return err
			}
		}
		s.Torn = torn.Now(g.Config(), source, state, settled)
	}
	return nil
}
