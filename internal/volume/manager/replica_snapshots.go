package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	core "github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// markBreak ends the label in a mark. What follows keeps two marks with one label apart.
	markBreak = "~"
	// verifyMark begins the marks of verifications. No label of people is empty.
	verifyMark   = core.ComparisonLabel
	longestLabel = 40
	// forgetVerify is how long a Secondary keeps snapshots that no verification asks for.
	forgetVerify = 2 * time.Minute
)

func (m *Manager) newMark(label string) (string, error) {
	if len(label) > longestLabel {
		return "", invalid("label %q: a label may have at most %d characters", label, longestLabel)
	}
	return fmt.Sprintf("%s%s%x", label, markBreak, m.newMoment()), layout.CheckName("label", label)
}

// labelOf a mark, fit for the name of a snapshot.
func labelOf(mark string) string {
	label, _, _ := strings.Cut(mark, markBreak)
	switch {
	case strings.HasPrefix(mark, verifyMark):
		return "verify"
	case mark != "" && (len(label) > longestLabel || layout.CheckName("label", label) != nil):
		return "replica"
	}
	return label
}

func (s replicaService) Snapshot(
	ctx context.Context, q *v1.SnapshotReplicaRequest,
) (*v1.SnapshotReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	live, err := r.state(ctx)
	switch {
	case err != nil:
		return nil, err
	case r.isBunker():
		return nil, r.refuseAtBunker()
	case q.Everywhere:
		return r.snapshotEverywhere(ctx, live, q)
	case !live.Usable:
		return nil, refused("the volumes of replica %s do not yet match any state of the Primary: see holdfast "+
			"replica show %[1]s", r)
	}
	taken, err := snapshotService(s).Create(ctx, &v1.CreateSnapshotsRequest{
		Group: r.g.Config().Name, Sources: &v1.SnapshotSources{Volumes: volumeNames(r.bound())}, Label: q.Label,
		Kind: q.Kind, ReadOnly: q.ReadOnly, Cache: q.Cache, NoFreeze: q.NoFreeze,
	})
	return &v1.SnapshotReplicaResponse{Snapshots: taken.GetSnapshots()}, err
}

func (r replica) snapshotEverywhere(
	ctx context.Context, live *replicapb.State, q *v1.SnapshotReplicaRequest,
) (*v1.SnapshotReplicaResponse, error) {
	if q.Kind != "" && q.Kind != kindNames[layout.SpaceOptimised] || q.ReadOnly || q.Cache != "" {
		return nil, invalid("snapshots at all sites take only a name: they are space-optimised and writable")
	}
	label := cmp.Or(q.Label, r.g.m.timeLabel())
	mark, err := r.g.m.newMark(label)
	if err = cmp.Or(r.checkPrimary(live), err); err != nil {
		return nil, err
	}
	for _, v := range r.bound() {
		if name := v.Name + "." + label; layout.Find(r.g.Config(), name) != nil {
			return nil, refused("group %s has a volume %s already: choose another label", r.g.Config().Name, name)
		}
	}
	frozen := r.bound()
	if q.NoFreeze {
		frozen = nil
	}
	stuck, err := r.g.whileFrozen(ctx, frozen, freezeOrFail, func([]string) error {
		_, err := r.markPosition(ctx, mark, "")
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, l := range live.Links {
		if l.Overflowed {
			r.g.m.announce("replica.snapshot-missed", "site %s gets no snapshots %s of replica %s: it is behind by "+
				"more than the log holds", l.Member, label, r)
		}
	}
	return &v1.SnapshotReplicaResponse{Snapshots: r.g.snapshotInfos(ctx, r.marked(mark))}, stuck.err(r.marked(mark))
}

// markPosition has this Primary and a Secondary ("": all) take snapshots at one position, and waits for its own.
func (r replica) markPosition(ctx context.Context, mark, site string) (position int64, _ error) {
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Send{
		Send: &replicapb.Message{To: site, Snapshot: mark, SnapshotOnPrimary: true},
	}})
	if err != nil {
		return 0, err
	}
	work := r.work()
	r.g.m.Within(ctx, revertTimeout, func() bool { return len(r.marked(mark)) > 0 || work.missed[0] == mark })
	r.g.awaitChange()
	switch {
	case len(r.marked(mark)) > 0:
		return answer.GetPosition().GetOffset(), nil
	case work.missed[0] == mark:
		return 0, refused("%s", work.missed[1])
	}
	return 0, refused("the volumes have not reached the position in time: see holdfast replica show %s", r)
}

// awaitApplied gives the Secondaries among some volumes a moment to get what their logs have. After holdfast replica
// wait, people expect that in a snapshot.
func (g *group) awaitApplied(ctx context.Context, volumes []*recordpb.Volume) {
	for _, r := range g.allReplicas() {
		if !slices.ContainsFunc(r.bound(), func(v *recordpb.Volume) bool { return containsVolume(volumes, v.Id) }) {
			continue
		}
		end := r.peek(ctx).GetEnd().GetOffset()
		r.await(ctx, defaultTimeout, func(s *replicapb.State) bool {
			held := s.GetFrozen() != "" || s.GetNeed() != nil || !linkTo(s, s.GetPrimary()).GetConnected()
			return s.GetRole() != roleSecondary || !s.Usable || held || s.Applied >= end
		})
	}
}

// keepState in snapshots, for a replica that waits between two batches.
func (r replica) keepState(ctx context.Context, mark string, purpose replicapb.Purpose) error {
	g := r.g
	defer g.m.Lock(&g.snapshots.busy)()
	sources := r.bound()
	beforeRepair := strings.HasPrefix(mark, core.BeforeRepairLabel) && !strings.Contains(mark, markBreak)
	if beforeRepair { // new space has nothing to keep, and its snapshot would pass for data
		sources = slices.DeleteFunc(sources, func(v *recordpb.Volume) bool {
			return slices.Contains(r.record().GetRenewal().GetEmptied(), v.Binding.Number)
		})
	}
	if len(r.marked(mark)) > 0 || len(sources) == 0 {
		return nil
	}
	t := &snapshotBatch{
		CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{Comment: "taken at a message of the Primary"},
		g:                      g, kind: layout.SpaceOptimised, sources: sources, suffix: labelOf(mark),
	}
	var use recordpb.SnapshotUse
	switch {
	case purpose == replicapb.Purpose_PURPOSE_RESYNC:
		use = layout.ForResync
		t.Comment = "the last usable state, kept during a resynchronisation"
	case purpose == replicapb.Purpose_PURPOSE_BRANCH:
		use = layout.ForBranch
		t.Comment = "has writes that were given up when another site took over"
	case beforeRepair:
		t.Comment = "may have writes that no other site got"
	case strings.HasPrefix(mark, verifyMark):
		use = layout.ForVerify
		t.Comment = "is being compared with another site"
	}
	t.ReadOnly = use != 0
	apply := func(next *recordpb.Group) error {
		err := t.apply(next)
		for _, s := range t.taken {
			s.Snapshot.Mark = mark
			s.Snapshot.Use = use
		}
		return err
	}
	why := cause{"vold", "replica " + r.name + " takes snapshots"}
	settled := purpose == replicapb.Purpose_PURPOSE_MESSAGE
	err := g.executePlan(ctx, snapshotPlan{why: why, prepare: t.prepare, apply: apply, settled: settled})
	if err != nil {
		err = fmt.Errorf("no snapshots can be taken: %w", err)
	} else if settled && use == 0 && t.freeSuffix != t.suffix {
		g.m.announce("replica.snapshot-renamed", "replica %s has older snapshots with the label %s here, so the new "+
			"ones are called VOLUME.%s", r, t.suffix, t.freeSuffix)
	}
	if err != nil && use != 0 && use != layout.ForVerify && !isTransient(err) {
		return refused("%v; %s", forCaller(err), r.withoutSnapshots())
	}
	if err == nil || purpose != replicapb.Purpose_PURPOSE_MESSAGE || ctx.Err() != nil ||
		isTransient(err) && !errors.As(err, new(transient)) {
		return err
	}
	// Replication matters more than a message's snapshots.
	r.work().missed = [2]string{mark, forCaller(err).Error()}
	g.m.announce("replica.snapshot-missed", "replica %s goes on beyond message %s: %v",
		r, labelOf(mark), forCaller(err))
	return nil
}

// revert the volumes to the snapshots with a mark. They read as those at once.
func (r replica) revert(ctx context.Context, mark string) error {
	g := r.g
	defer g.m.Lock(&g.snapshots.busy)()
	_ = g.tidySnapshots(ctx) // keepSnapshots reports errors
	kept := r.marked(mark)
	if len(kept) == 0 {
		return refused("the snapshots that kept its last usable state are gone")
	}
	if slices.ContainsFunc(kept, func(s *recordpb.Volume) bool { return layout.Restoring(g.Config(), s) }) {
		return g.staleTables
	}
	plan := &restorePlan{reverting: true, g: g, snapshots: kept, state: g.m.observe(ctx, g).state}
	plan.undo = &snapshotBatch{CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{}, g: g}
	if err := plan.assess(&v1.RestoreSnapshotsResponse{}); err != nil {
		return err
	}
	err := g.executePlan(ctx, snapshotPlan{
		why:     cause{"vold", "replica " + r.name + " goes back to its last usable state"},
		prepare: plan.prepare, apply: plan.apply, evicted: slices.Concat(kept, plan.sources), force: true,
	})
	return cmp.Or(err, g.staleTables)
}

// makeRoom in the caches of the snapshots with a mark.
func (r replica) makeRoom(ctx context.Context, mark string, room int64, state *iodpb.StateResponse) error {
	return r.g.upkeep(ctx, "replica "+r.name+" needs room for its kept state", editEach(r.marked(mark),
		func(next *recordpb.Group, s *recordpb.Volume) error {
			cache := layout.CacheOf(next, s)
			live := volumeState(state, cache.Id)
			var logged, most int64 // what the logs of its sources have is still to be saved
			for _, v := range layout.Served(next, cache) {
				logged = logged + volumeByID(next, v.Tracking.Log).Length
				most = most + v.Length
			}
			needed := min(room+logged, most)
			lacks := needed + needed/8 - (live.GetCache().GetSize() - live.GetCache().GetUsed())
			if lacks <= 0 || !live.GetCache().GetReady() || live.Table.Root.Length != cache.Length {
				return nil
			}
			least := cache.Length + lacks + lacks/8 + layout.Unit // the cache's own records
			ample := min(cache.Length+max(cache.Length/2, cacheStep), layout.CacheLimit(next, cache))
			if limit := cache.Cache.Limit; limit != 0 && least > limit ||
				r.g.resizeCache(next, cache, max(least, ample)) != nil && r.g.resizeCache(next, cache, least) != nil {
				return refused("cache %s needs %s to keep the last usable state, and can't grow so far: delete "+
					"other snapshots, or raise its limit if it has one; %s",
					cache.Name, layout.Bytes(least), r.withoutSnapshots())
			}
			return nil
		}))
}

// sweep deletes the snapshots that the replica has kept for itself, and needs no more. A lost branch goes to people.
func (r replica) sweep(ctx context.Context, live *replicapb.State) error {
	if live.GetRole() == 0 || live.Error != "" {
		return nil
	}
	g := r.g
	work := r.work()
	now := r.g.m.Now()
	var old []*recordpb.Volume
	for _, v := range r.bound() {
		for _, s := range layout.SnapshotsOf(g.Config(), v) {
			mark := s.Snapshot.Mark
			if _, known := work.asked[mark]; s.Snapshot.Use == layout.ForVerify && !known && live.Role != rolePrimary {
				work.asked[mark] = now
			}
			asked, known := work.asked[mark]
			switch {
			case s.Snapshot.Use == 0 || checkUsable(g.Config(), s) != nil:
			case mark == live.Kept || mark == live.Need.GetSnapshot() || mark == live.Need.GetRestore():
			case layout.Fallback(s) && !live.Usable && live.Kept == "":
			case work.verifying != nil && work.verifying.mark == mark, known && now < asked+forgetVerify:
			default:
				old = append(old, s)
			}
		}
	}
	maps.DeleteFunc(work.asked, func(mark string, _ time.Duration) bool { return len(r.marked(mark)) == 0 })
	if len(old) == 0 {
		return nil
	}
	defer g.m.Lock(&g.snapshots.busy)()
	why := cause{"vold", "replica " + r.name + " no longer needs " + shortList(volumeNames(old))}
	end := editEach(old, func(next *recordpb.Group, s *recordpb.Volume) error {
		if s.Snapshot.Use != layout.ForBranch {
			return deleteSnapshot(next, s)
		}
		s.Snapshot.Use, s.ReadOnly = 0, false // a file system has to replay its journal there
		return nil
	})
	evicted := slices.DeleteFunc(slices.Clone(old), func(s *recordpb.Volume) bool {
		return s.Snapshot.Use == layout.ForBranch
	})
	return g.executePlan(ctx, snapshotPlan{why: why, apply: end, evicted: evicted})
}
