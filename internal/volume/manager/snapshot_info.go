package manager

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

func (s snapshotService) List(ctx context.Context, q *v1.ListSnapshotsRequest) (*v1.ListSnapshotsResponse, error) {
	groups := s.imported()
	if q.Group != "" {
		g, err := s.group(q.Group)
		if err != nil {
			return nil, err
		}
		groups = []*group{g}
	}
	m := &v1.ListSnapshotsResponse{}
	state := s.observe(ctx, groups...).state
	for _, g := range groups {
		g.listSnapshots(m, state)
	}
	if q.Group != "" || q.Imported {
		return m, nil
	}
	shared, _ := s.cluster.sharedGroups(ctx) // as far as the other nodes answer
	for _, g := range shared {
		if to := s.cluster.otherMaster(g); to != nil {
			r, err := s.cluster.forward(ctx, to, &v1.ListSnapshotsRequest{Group: g.Config.Name}, peerTimeout)
			if err == nil {
				proto.Merge(m, r)
			}
		}
	}
	return m, nil
}

func (g *group) listSnapshots(m *v1.ListSnapshotsResponse, state *iodpb.StateResponse) {
	c := g.Config()
	for _, v := range layout.Snapshots(c) {
		m.Snapshots = append(m.Snapshots, g.snapshotInfo(v, state))
	}
	for _, v := range c.Volumes {
		if v.Cache == nil {
			continue
		}
		info := &v1.CacheInfo{
			Group: c.Name, Name: v.Name, Size: v.Length, Used: volumeState(state, v.Id).GetCache().GetUsed(),
			Limit: layout.CacheLimit(c, v), Snapshots: int32(len(layout.Cached(c, v))), Automatic: v.Cache.Automatic,
		}
		if why := g.unavailable(v, state); why != "" {
			info.Conditions = append(info.Conditions, why)
		}
		if v.Cache.Stuck {
			info.Conditions = append(info.Conditions,
				"it is filling up and can't grow: delete snapshots, raise its limit, or add a disk")
		}
		if v.Cache.Goal != 0 {
			info.Conditions = append(info.Conditions, "it is shrinking to "+layout.Bytes(v.Cache.Goal))
		}
		m.Caches = append(m.Caches, info)
	}
	for _, r := range c.Schedules {
		m.Schedules = append(m.Schedules, &v1.ScheduleInfo{
			Group: c.Name, Name: r.Name, Sources: scheduled(c, r), Keep: r.Keep, Last: r.Last,
			Every: durationpb.New(time.Duration(r.Every) * time.Second), Failure: g.snapshots.failures[r.Name].why,
		})
	}
}

// snapshotInfos of some snapshots as they are now.
func (g *group) snapshotInfos(ctx context.Context, list []*recordpb.Volume) (infos []*v1.SnapshotInfo) {
	state := g.m.observe(ctx, g).state
	for _, was := range list {
		if v := volumeByID(g.Config(), was.Id); v != nil {
			infos = append(infos, g.snapshotInfo(v, state))
		}
	}
	return infos
}

func (g *group) snapshotInfo(v *recordpb.Volume, state *iodpb.StateResponse) *v1.SnapshotInfo {
	c, s := g.Config(), v.Snapshot
	moment := momentState(state, s.Source, s.Moment)
	info := &v1.SnapshotInfo{
		Group: c.Name, Name: v.Name, Source: layout.SourceOf(c, v).GetName(), Kind: kindNames[s.Kind],
		Taken: s.Taken, ReadOnly: v.ReadOnly, Size: v.Length, Used: v.Length, Changed: moment.GetChanged(),
		Written: momentState(state, v.Id, s.Own).GetChanged(), Cache: layout.CacheOf(c, v).GetName(),
		Schedule: s.Schedule,
	}
	if s.Kind == layout.SpaceOptimised {
		info.Used, info.Written = moment.GetSaved()+moment.GetWritten(), moment.GetWritten()
	}
	verdict := g.judgeSnapshot(v, state)
	info.State = verdict.State
	info.Reason = verdict.Reason
	if verdict.State == snapshot.Filling {
		info.Left, _ = fillProgress(v, volumeState(state, v.Id))
	}
	return info
}

func momentState(state *iodpb.StateResponse, volume []byte, id uint64) *iodpb.MomentState {
	for _, m := range volumeState(state, volume).GetSnapshots().GetMoments() {
		if m.Id == id {
			return m
		}
	}
	return nil
}

// judgeSnapshot is the one judgement that lists, commands and health share.
func (g *group) judgeSnapshot(v *recordpb.Volume, state *iodpb.StateResponse) snapshot.Verdict {
	return snapshot.Judge(g.snapshotFacts(v, state))
}

// snapshotFacts of a volume, and of those that it reads through.
func (g *group) snapshotFacts(v *recordpb.Volume, state *iodpb.StateResponse) *snapshot.Facts {
	c, live := g.Config(), volumeState(state, v.Id)
	f := &snapshot.Facts{
		Name: v.Name, Absent: g.absence(v, live), Live: live, HasLog: v.Tracking != nil, IsCache: v.Cache != nil,
		Broken: v.Snapshot.GetBroken(), Moment: v.Snapshot.GetMoment(), Own: v.Snapshot.GetOwn(), Torn: v.Torn,
	}
	switch phase := v.Snapshot.GetPhase(); {
	case layout.Restoring(c, v):
		f.Phase = snapshot.Restoring
	case phase == layout.Deleted:
		f.Phase = snapshot.Deleted
	case phase == layout.Reattaching:
		f.Phase = snapshot.Reattaching
	case v.Tracking.GetFill().GetFrom() != nil:
		f.Phase = snapshot.Filling
	}
	if layout.Saved(v) {
		f.Source = g.snapshotFacts(layout.SourceOf(c, v), state)
		f.Cache = &snapshot.Facts{Absent: "its source has no cache"}
		if cache := layout.CacheOf(c, v); cache != nil {
			f.Cache = g.snapshotFacts(cache, state)
		}
	}
	return f
}

// absence says why a volume itself is not served with complete data, or returns "".
func (g *group) absence(v *recordpb.Volume, live *iodpb.VolumeState) string {
	c := g.Config()
	switch {
	case v.Stopped:
		return fmt.Sprintf("%s is stopped: holdfast volume start %s/%[1]s", v.Name, c.Name)
	case live == nil && !startable(v) && v.Snapshot.GetPhase() != layout.BreakingOff:
		return fmt.Sprintf("no complete copy of %s is left", v.Name)
	case live == nil || replacesContent(v, live.Table):
		return fmt.Sprintf("%s is not served: %s", v.Name,
			cmp.Or(g.unservable[string(v.Id)], "the data path is not ready"))
	case live.Leaving:
		return fmt.Sprintf("%s is being taken out of service", v.Name)
	case g.missingSoleDisk(c, v) != "":
		return fmt.Sprintf("%s, and with it %s", g.whyMissing(g.missingSoleDisk(c, v)), v.Name)
	case v.Tracking != nil && g.missingSoleDisk(c, volumeByID(c, v.Tracking.Log)) != "":
		disk := g.missingSoleDisk(c, volumeByID(c, v.Tracking.Log))
		return fmt.Sprintf("%s, and with it the log of %s", g.whyMissing(disk), v.Name)
	}
	return ""
}

// brokenBy says why the content of a snapshot is lost, or returns "".
func (g *group) brokenBy(v *recordpb.Volume, state *iodpb.StateResponse) string {
	if v == nil || !layout.Saved(v) {
		return ""
	}
	return g.snapshotFacts(v, state).Lost()
}

// unavailable says why a volume, or one that it reads through, is not served now, or returns "".
func (g *group) unavailable(v *recordpb.Volume, state *iodpb.StateResponse) string {
	return g.snapshotFacts(v, state).Away()
}

// unfitSnapshot is the refusal of a command that needs a snapshot in another state.
func unfitSnapshot(v *recordpb.Volume, verdict snapshot.Verdict) error {
	return refused("snapshot %s is %s: %s", v.Name, verdict.State,
		cmp.Or(verdict.Reason, "holdfast task watch shows the progress"))
}

// judgeSnapshots adds what snapshots mean for the health of a volume, and says why it fails, or returns "".
func (g *group) judgeSnapshots(j *verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	c := g.Config()
	live := volumeState(state, v.Id).GetSnapshots()
	if why := g.brokenBy(v, state); why != "" {
		return "the snapshot is broken: " + why
	}
	if v.Tracking != nil {
		log := volumeByID(c, v.Tracking.Log)
		if why := cmp.Or(g.unavailable(log, state), live.GetError()); why != "" {
			return fmt.Sprintf("its log can't be used: %s; if that is permanent, holdfast volume start %s/%s --force "+
				"gives up its last writes and its snapshots", why, c.Name, v.Name)
		}
		if layout.Copies(c, log) < layout.Copies(c, v) {
			j.degraded = true
			j.say("its log has fewer complete copies: holdfast volume show %s/%s", c.Name, log.Name)
		}
		if why := live.GetFill().GetError(); why != "" && v.Tracking.Fill != nil {
			j.degraded = true
			j.say("its %s can't go on: %s", fillKind(v), why)
		}
		j.syncing = j.syncing || v.Tracking.Fill.GetFrom() != nil
	}
	if v.Snapshot == nil {
		return ""
	}
	verdict := g.judgeSnapshot(v, state)
	if verdict.State == snapshot.Damaged {
		j.degraded = true
		j.say("the snapshot is damaged: %s", verdict.Reason)
	}
	if verdict.State == snapshot.Unavailable {
		return verdict.Reason
	}
	if v.Snapshot.Kind == layout.SpaceOptimised {
		return g.unavailable(v, state)
	}
	return ""
}
