package replication

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// markBreak ends the label in a mark. What follows keeps two marks with one label apart.
	markBreak = "~"
	// verifyMark begins the marks of verifications. No label of people is empty.
	verifyMark   = replica.ComparisonLabel
	longestLabel = 40
	// forgetVerify is how long a Secondary keeps snapshots that no verification asks for.
	forgetVerify = 2 * time.Minute
)

func (m *Node) newMark(label string) (string, error) {
	if len(label) > longestLabel {
		return "", invalid("label %q: a label may have at most %d characters", label, longestLabel)
	}
	return fmt.Sprintf("%s%s%x", label, markBreak, m.NewMoment()), layout.CheckName("label", label)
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
	taken, err := s.snapshots.Create(ctx, &v1.CreateSnapshotsRequest{
		Group: r.g.Config().Name, Sources: &v1.SnapshotSources{Volumes: records.VolumeNames(r.Bound())}, Label: q.Label,
		Kind: q.Kind, ReadOnly: q.ReadOnly, Cache: q.Cache, NoFreeze: q.NoFreeze,
	})
	return &v1.SnapshotReplicaResponse{Snapshots: taken.GetSnapshots()}, err
}

func (r Replica) snapshotEverywhere(
	ctx context.Context, live *replicapb.State, q *v1.SnapshotReplicaRequest,
) (*v1.SnapshotReplicaResponse, error) {
	if q.Kind != "" && q.Kind != snapshotting.KindNames[layout.SpaceOptimised] || q.ReadOnly || q.Cache != "" {
		return nil, invalid("snapshots at all sites take only a name: they are space-optimised and writable")
	}
	label := cmp.Or(q.Label, r.g.m.TimeLabel())
	mark, err := r.g.m.newMark(label)
	if err = cmp.Or(r.checkPrimary(live), err); err != nil {
		return nil, err
	}
	for _, v := range r.Bound() {
		if name := v.Name + "." + label; layout.Find(r.g.Config(), name) != nil {
			return nil, refused("group %s has a volume %s already: choose another label", r.g.Config().Name, name)
		}
	}
	frozen := r.Bound()
	if q.NoFreeze {
		frozen = nil
	}
	stuck, err := r.g.snapshots.WhileFrozen(ctx, frozen, snapshotting.FreezeOrFail, func([]string) error {
		_, err := r.markPosition(ctx, mark, "")
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, l := range live.Links {
		if l.Overflowed {
			r.g.m.Announce("replica.snapshot-missed", "site %s gets no snapshots %s of replica %s: it is behind by "+
				"more than the log holds", l.Member, label, r)
		}
	}
	return &v1.SnapshotReplicaResponse{Snapshots: r.g.snapshots.Infos(ctx, r.marked(mark))}, stuck.Err(r.marked(mark))
}

// markPosition has this Primary and a Secondary ("": all) take snapshots at one position, and waits for its own.
func (r Replica) markPosition(ctx context.Context, mark, site string) (position int64, _ error) {
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Send{
		Send: &replicapb.Message{To: site, Snapshot: mark, SnapshotOnPrimary: true},
	}})
	if err != nil {
		return 0, err
	}
	work := r.work()
	r.g.m.Within(ctx, revertTimeout, func() bool { return len(r.marked(mark)) > 0 || work.missed[0] == mark })
	r.g.AwaitChange()
	switch {
	case len(r.marked(mark)) > 0:
		return answer.GetPosition().GetOffset(), nil
	case work.missed[0] == mark:
		return 0, refused("%s", work.missed[1])
	}
	return 0, refused("the volumes have not reached the position in time: see holdfast replica show %s", r)
}

// AwaitApplied gives the Secondaries among some volumes a moment to apply their logs, before a snapshot is taken. After
// holdfast replica wait, people expect that in a snapshot.
func (g *Group) AwaitApplied(ctx context.Context, volumes []*recordpb.Volume) {
	for _, r := range g.AllReplicas() {
		if !slices.ContainsFunc(r.Bound(), func(v *recordpb.Volume) bool {
			return records.ContainsVolume(volumes, v.Id)
		}) {
			continue
		}
		end := r.peek(ctx).GetEnd().GetOffset()
		r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool {
			held := s.GetFrozen() != "" || s.GetNeed() != nil || !LinkTo(s, s.GetPrimary()).GetConnected()
			return s.GetRole() != roleSecondary || !s.Usable || held || s.Applied >= end
		})
	}
}

// keepState in snapshots, for a replica that waits between two batches.
func (r Replica) keepState(ctx context.Context, mark string, purpose replicapb.Purpose) error {
	g := r.g
	defer g.snapshots.Hold()()
	sources := r.Bound()
	beforeRepair := strings.HasPrefix(mark, replica.BeforeRepairLabel) && !strings.Contains(mark, markBreak)
	if beforeRepair { // new space has nothing to keep, and its snapshot would pass for data
		sources = slices.DeleteFunc(sources, func(v *recordpb.Volume) bool {
			return slices.Contains(r.Record().GetRenewal().GetEmptied(), v.Binding.Number)
		})
	}
	if len(r.marked(mark)) > 0 || len(sources) == 0 {
		return nil
	}
	t := g.snapshots.NewBatch(snapshotting.Batch{
		CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{Comment: "taken at a message of the Primary"},
		Kind:                   layout.SpaceOptimised, Sources: sources, Suffix: labelOf(mark),
	})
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
		err := t.Apply(next)
		for _, s := range t.Taken {
			s.Snapshot.Mark = mark
			s.Snapshot.Use = use
		}
		return err
	}
	why := records.ByVold("replica " + r.name + " takes snapshots")
	settled := purpose == replicapb.Purpose_PURPOSE_MESSAGE
	err := g.snapshots.ExecutePlan(ctx, snapshotting.Plan{Why: why, Prepare: t.Prepare, Apply: apply, Settled: settled})
	if err != nil {
		err = fmt.Errorf("no snapshots can be taken: %w", err)
	} else if settled && use == 0 && t.FreeSuffix != t.Suffix {
		g.m.Announce("replica.snapshot-renamed", "replica %s has older snapshots with the label %s here, so the new "+
			"ones are called VOLUME.%s", r, t.Suffix, t.FreeSuffix)
	}
	if err != nil && use != 0 && use != layout.ForVerify && !calls.IsTransient(err) {
		return refused("%v; %s", calls.ForCaller(err), r.withoutSnapshots())
	}
	if err == nil || purpose != replicapb.Purpose_PURPOSE_MESSAGE || ctx.Err() != nil ||
		calls.IsTransient(err) && !calls.IsMarkedTransient(err) {
		return err
	}
	// Replication matters more than a message's snapshots.
	r.work().missed = [2]string{mark, calls.ForCaller(err).Error()}
	g.m.Announce("replica.snapshot-missed", "replica %s goes on beyond message %s: %v",
		r, labelOf(mark), calls.ForCaller(err))
	return nil
}

// revert the volumes to the snapshots with a mark. They read as those at once.
func (r Replica) revert(ctx context.Context, mark string) error {
	g := r.g
	defer g.snapshots.Hold()()
	_ = g.snapshots.Tidy(ctx) // Run reports errors
	kept := r.marked(mark)
	if len(kept) == 0 {
		return refused("the snapshots that kept its last usable state are gone")
	}
	if slices.ContainsFunc(kept, func(s *recordpb.Volume) bool { return layout.Restoring(g.Config(), s) }) {
		return g.Tables.StaleTables()
	}
	return g.snapshots.Revert(ctx, records.ByVold("replica "+r.name+" goes back to its last usable state"), kept)
}

// makeRoom in the caches of the snapshots with a mark.
func (r Replica) makeRoom(ctx context.Context, mark string, room int64, state *iodpb.StateResponse) error {
	return r.g.Upkeep(ctx, "replica "+r.name+" needs room for its kept state", records.EditEach(r.marked(mark),
		func(next *recordpb.Group, s *recordpb.Volume) error {
			cache := layout.CacheOf(next, s)
			live := state.Volume(cache.Id)
			var logged, most int64 // what the logs of its sources have is still to be saved
			for _, v := range layout.Served(next, cache) {
				logged = logged + layout.ByID(next, v.Tracking.Log).Length
				most = most + v.Length
			}
			needed := min(room+logged, most)
			lacks := needed + needed/8 - (live.GetCache().GetSize() - live.GetCache().GetUsed())
			if lacks <= 0 || !live.GetCache().GetReady() || live.Table.Root.Length != cache.Length {
				return nil
			}
			least := cache.Length + lacks + lacks/8 + layout.Unit // the cache's own records
			ample := min(cache.Length+max(cache.Length/2, snapshotting.CacheStep), layout.CacheLimit(next, cache))
			if limit := cache.Cache.Limit; limit != 0 && least > limit ||
				r.g.snapshots.ResizeCache(next, cache, max(least, ample)) != nil &&
					r.g.snapshots.ResizeCache(next, cache, least) != nil {
				return refused("cache %s needs %s to keep the last usable state, and can't grow so far: delete "+
					"other snapshots, or raise its limit if it has one; %s",
					cache.Name, layout.Bytes(least), r.withoutSnapshots())
			}
			return nil
		}))
}

// sweep deletes the snapshots that the replica has kept for itself, and needs no more. A lost branch goes to people.
func (r Replica) sweep(ctx context.Context, live *replicapb.State) error {
	if live.GetRole() == 0 || live.Error != "" {
		return nil
	}
	g := r.g
	work := r.work()
	now := r.g.m.Now()
	var old []*recordpb.Volume
	for _, v := range r.Bound() {
		for _, s := range layout.SnapshotsOf(g.Config(), v) {
			mark := s.Snapshot.Mark
			if _, known := work.asked[mark]; s.Snapshot.Use == layout.ForVerify && !known && live.Role != rolePrimary {
				work.asked[mark] = now
			}
			asked, known := work.asked[mark]
			switch {
			case s.Snapshot.Use == 0 || records.CheckUsable(g.Config(), s) != nil:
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
	defer g.snapshots.Hold()()
	why := records.ByVold("replica " + r.name + " no longer needs " + records.ShortList(records.VolumeNames(old)))
	end := records.EditEach(old, func(next *recordpb.Group, s *recordpb.Volume) error {
		if s.Snapshot.Use != layout.ForBranch {
			return snapshotting.DeleteSnapshot(next, s)
		}
		s.Snapshot.Use, s.ReadOnly = 0, false // a file system has to replay its journal there
		return nil
	})
	evicted := slices.DeleteFunc(slices.Clone(old), func(s *recordpb.Volume) bool {
		return s.Snapshot.Use == layout.ForBranch
	})
	return g.snapshots.ExecutePlan(ctx, snapshotting.Plan{Why: why, Apply: end, Evicted: evicted})
}
