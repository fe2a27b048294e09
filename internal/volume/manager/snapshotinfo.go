package manager

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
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
	m, state := &v1.ListSnapshotsResponse{}, s.look(ctx, groups...).state
	for _, g := range groups {
		g.listSnapshots(m, state)
	}
	if q.Group != "" || q.Imported {
		return m, nil
	}
	shared, _ := s.cluster.sharedGroups(ctx) // as far as the other nodes answer
	for _, g := range shared {
		if to := s.cluster.otherMaster(g); to != nil {
			r, err := s.cluster.ship(ctx, to, &v1.ListSnapshotsRequest{Group: g.Config.Name}, peerPatience)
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
	state := g.m.look(ctx, g).state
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
		Group: c.Name, Name: v.Name, Source: layout.SourceOf(c, v).GetName(), Kind: kindNames[s.Kind], State: "ready",
		Taken: s.Taken, ReadOnly: v.ReadOnly, Size: v.Length, Used: v.Length, Changed: moment.GetChanged(),
		Written: momentState(state, v.Id, s.Own).GetChanged(), Cache: layout.CacheOf(c, v).GetName(),
		Schedule: s.Schedule,
	}
	if s.Kind == layout.SpaceOptimised {
		info.Used, info.Written = moment.GetSaved()+moment.GetWritten(), moment.GetWritten()
	}
	broken, away := g.brokenBy(v, state), g.unavailable(v, state)
	switch {
	case layout.Restoring(c, v):
		info.State, info.Reason = "restoring", away
	case s.Phase == layout.Deleted:
		info.State, info.Reason = "deleted", "its own snapshots still need it"
	case broken != "":
		info.State, info.Reason = "broken", broken
	case s.Phase == layout.Reattaching:
		info.State = "reattaching"
	case v.Tracking.GetFill().GetFrom() != nil:
		info.State, info.Reason = "filling", away
		info.Left, _ = fillProgress(v, volumeState(state, v.Id))
	case away != "":
		info.State, info.Reason = "unavailable", away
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

// brokenBy says why the content of a snapshot is lost; "": it is not, or v is no snapshot.
func (g *group) brokenBy(v *recordpb.Volume, state *iodpb.StateResponse) string {
	if v == nil || !layout.Saved(v) {
		return ""
	}
	s := v.Snapshot
	return cmp.Or(s.Broken, momentState(state, s.Source, s.Moment).GetBroken(),
		g.brokenBy(layout.SourceOf(g.Config(), v), state))
}

// unavailable says why a volume, or one that it reads through, is not served now; "": all are.
func (g *group) unavailable(v *recordpb.Volume, state *iodpb.StateResponse) string {
	c, live := g.Config(), volumeState(state, v.Id)
	layer, cache := live.GetSnapshots(), live.GetCache()
	switch {
	case v.Stopped:
		return fmt.Sprintf("%s is stopped: holdfast volume start %s/%[1]s", v.Name, c.Name)
	case live == nil || replaces(v, live.Table):
		return fmt.Sprintf("%s is not served: %s", v.Name, cmp.Or(g.idle[string(v.Id)], "the data path is not ready"))
	case g.onlyOn(c, v) != "":
		return fmt.Sprintf("%s, and with it %s", missingDisk(g.onlyOn(c, v)), v.Name)
	case v.Tracking != nil && !layer.GetReady():
		return fmt.Sprintf("the log of %s is not ready: %s", v.Name, cmp.Or(layer.GetError(), "it is being read"))
	case v.Cache != nil && (!cache.GetReady() || cache.Error != ""):
		return fmt.Sprintf("cache %s is not ready: %s", v.Name, cmp.Or(cache.GetError(), "it is being read"))
	case layout.Saved(v):
		return cmp.Or(g.unavailable(layout.SourceOf(c, v), state), g.unavailable(layout.CacheOf(c, v), state))
	}
	return ""
}

// judgeSnapshots adds what snapshots mean for the health of a volume, and says why it fails; "": it does not.
func (g *group) judgeSnapshots(j *verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	c, live := g.Config(), volumeState(state, v.Id).GetSnapshots()
	if why := g.brokenBy(v, state); why != "" {
		return "the snapshot is broken: " + why
	}
	if v.Tracking != nil {
		log := volumeByID(c, v.Tracking.Log)
		if why := cmp.Or(g.unavailable(log, state), live.GetError()); why != "" {
			return fmt.Sprintf("its log can't be used: %s; if that is for good, holdfast volume start %s/%s --force "+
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
	if v.Snapshot.GetKind() == layout.SpaceOptimised {
		return g.unavailable(v, state)
	}
	return ""
}

// roleOf a volume, as the API has it.
func roleOf(v *recordpb.Volume) string {
	switch {
	case v.Snapshot != nil:
		return "snapshot"
	case v.Cache != nil:
		return "cache"
	case v.Log, v.Replica != nil:
		return "log"
	}
	return ""
}

// fillKind is the kind of the task that copies into a volume.
func fillKind(v *recordpb.Volume) string {
	switch from := v.Tracking.GetFill().GetFrom(); {
	case from == nil || from.Moment != 0:
		return "fill"
	case bytes.Equal(from.Volume, v.Id):
		return "reattach"
	}
	return "restore"
}

func fillProgress(v *recordpb.Volume, live *iodpb.VolumeState) (left, total int64) {
	if f := live.GetSnapshots().GetFill(); f.GetId() == v.Tracking.Fill.Id {
		return f.Left, f.Total
	}
	return v.Length, v.Length
}
