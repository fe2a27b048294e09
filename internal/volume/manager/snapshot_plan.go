package manager

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// snapshotLevel is the level of disk groups that has snapshots.
const snapshotLevel = 2

type snapshotService struct{ *Manager }

func (s snapshotService) commands() []command {
	return []command{
		repeatable(s.List), repeatable(s.Diff), repeatable(s.SetCache),
		once(s.Create), once(s.Delete), once(s.Refresh), once(s.Restore), once(s.Reattach), once(s.Dissociate),
		once(s.CreateCache), once(s.SetSchedule), once(s.DeleteSchedule),
	}
}

// exclusively runs a command that takes several changes. Nothing tidies up between them, and what it leaves unused
// is gone before it returns.
func (s snapshotService) exclusively(ctx context.Context, name string, f func(g *group) error) error {
	g, err := s.group(name)
	if err != nil {
		return err
	}
	if err := needLevel(g.Config(), snapshotLevel, "a snapshot"); err != nil {
		return err
	}
	defer s.Lock(&g.snapshots.busy)()
	// A fill that has just ended must not refuse the command. keepSnapshots reports errors.
	_ = g.tidySnapshots(forUpkeep(ctx))
	err = f(g)
	_ = g.tidySnapshots(forUpkeep(ctx))
	return err
}

// A snapshotPlan is a change that iod can only make with logs and caches in force. So it takes two: V14.
type snapshotPlan struct {
	why cause
	// prepare is the first change, which gives volumes their logs and caches. It may be nil.
	prepare edit
	// apply is the second change. Like prepare it must change nothing but the records, since a dry run calls both.
	apply edit
	// evicted volumes lose their users, who must not be there unless force.
	evicted []*recordpb.Volume
	force   bool
	// frozen volumes are kept still for their new moments.
	frozen []*recordpb.Volume
	policy freezePolicy
	// stuck gets what has failed to thaw, unless it is nil.
	stuck *thawFaults
	// settled is true if a replica waits for these snapshots at a message, and its log may have gone on since.
	settled bool
}

// dryRun tries a plan on a copy of the records, so that a refusal of its second change leaves nothing of the first.
func (g *group) dryRun(p snapshotPlan) (*draft, error) {
	return g.draft(func(next *recordpb.Group) error {
		if p.prepare != nil {
			if err := p.prepare(next); err != nil {
				return err
			}
		}
		return p.apply(next)
	})
}

// executePlan makes the changes of a plan. The caller has g.snapshots.busy.
func (g *group) executePlan(ctx context.Context, p snapshotPlan) error {
	rehearsed, err := g.dryRun(p)
	if rehearsed == nil {
		return err
	}
	uses, cutOff := g.openUses(ctx, p.evicted), false
	if len(uses) > 0 && !p.force {
		return refused("%s; unmount and detach first", strings.Join(uses, "; "))
	}
	if r := rehearsalOf(ctx); r != nil {
		if err := g.checkMomentsReady(ctx, rehearsed); err != nil {
			return err
		}
		return r.end(rehearsed)
	}
	if p.prepare != nil {
		if err := g.edit(ctx, cause{p.why.actor, progress}, false, p.prepare); err != nil {
			return err
		}
		// This waits also for another node, and for a schedule: neither repeats the command.
		own := context.WithValue(ctx, requestKey{}, request{until: g.m.Now() + iodTimeout})
		if err := g.m.retryTransient(own, func() error { return g.checkMomentsReady(ctx, rehearsed) }); err != nil {
			return err
		}
	}
	err = g.editFrozen(ctx, p, func(next *recordpb.Group) error {
		if err := p.apply(next); err != nil {
			return err
		}
		if err := g.inheritTorn(ctx, next, p.settled); err != nil {
			return err
		}
		cutOff = len(uses) > 0
		for _, v := range p.evicted {
			if len(volumeByID(g.Config(), v.Id).GetUsers()) > 0 && !p.force {
				return refused("a node has attached %s meanwhile", v.Name)
			}
			if err := g.evict(ctx, v.Id, p.force); err != nil {
				return err
			}
			if v := volumeByID(next, v.Id); v != nil {
				v.Users = nil
			}
		}
		return nil
	})
	if err != nil {
		g.alignWakeups++ // what was evicted is presented again
	}
	if err != nil && cutOff {
		return refused("%v; users were cut off before that, and have to mount again", forCaller(err))
	}
	return err
}

// checkMomentsReady says why iod can't take the moments of a change yet.
func (g *group) checkMomentsReady(ctx context.Context, change *draft) error {
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return err
	}
	moments := layout.NewMoments(change.old, change.next)
	for _, s := range layout.Snapshots(change.next) {
		source := layout.SourceOf(g.Config(), s)
		if source == nil || !slices.Contains(moments, s.Snapshot.Moment) {
			continue
		}
		if n := lostBlocks(source, state); n > 0 && s.Snapshot.Kind == layout.BrokenOff {
			return refused("volume %s has %d blocks that are damaged on all copies, and a broken-off mirror would "+
				"give them out as data: write or restore them first, or take another kind of snapshot", source.Name, n)
		}
		live := volumeState(state, source.Id)
		why := cmp.Or(g.unavailable(source, state), g.brokenBy(source, state))
		cache := volumeByID(g.Config(), source.Tracking.GetCache())
		if rehearses(ctx) { // only the draft says which cache it is, and a new one is not there
			cache = volumeByID(g.Config(), layout.SourceOf(change.next, s).Tracking.GetCache())
		}
		if why == "" && layout.Saved(s) && cache != nil {
			why = g.unavailable(cache, state)
		}
		recovers := func(m *iodpb.MirrorState) bool { return m.Recovering > 0 }
		if why == "" && s.Snapshot.Kind == layout.BrokenOff && slices.ContainsFunc(live.Mirrors, recovers) {
			why = "its copies are being compared after a crash"
		}
		if why != "" {
			return transient{refused("no snapshot of %s can be taken now: %s", source.Name, why)}
		}
	}
	return nil
}

func namedSnapshots(c *recordpb.Group, names []string) ([]*recordpb.Volume, error) {
	list, err := volumesNamed(c, names)
	for _, v := range list {
		if v.Snapshot == nil {
			return nil, invalid("volume %s is not a snapshot; holdfast snapshot list %s shows them", v.Name, c.Name)
		}
	}
	return list, err
}

func (m *Manager) newMoment() uint64 { return binary.BigEndian.Uint64(m.newID()) | 1 }

// stamp a snapshot with a new moment. Snapshots of one change get one generation, which is higher than that of all
// others, also of those that have come from another group.
func (g *group) stamp(s *recordpb.Snapshot) {
	s.Moment = g.m.newMoment()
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
