package snapshotting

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
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

func (s *Node) List(ctx context.Context, q *v1.ListSnapshotsRequest) (*v1.ListSnapshotsResponse, error) {
	groups := s.groups.Imported()
	if q.Group != "" {
		g, err := s.groups.Named(q.Group)
		if err != nil {
			return nil, err
		}
		groups = []*Group{g}
	}
	m := &v1.ListSnapshotsResponse{}
	state := s.groups.Observe(ctx, groups...)
	for _, g := range groups {
		g.listSnapshots(m, state)
	}
	if q.Group != "" || q.Imported {
		return m, nil
	}
	shared, _ := s.Cluster.SharedGroups(ctx) // as far as the other nodes answer
	for _, g := range shared {
		if to := s.Cluster.OtherMaster(g); to != nil {
			r, err := s.Cluster.Forward(ctx, to, &v1.ListSnapshotsRequest{Group: g.Config.Name}, calls.PeerTimeout)
			if err == nil {
				proto.Merge(m, r)
			}
		}
	}
	return m, nil
}

func (g *Group) listSnapshots(m *v1.ListSnapshotsResponse, state *iodpb.StateResponse) {
	c := g.Config()
	for _, v := range layout.Snapshots(c) {
		m.Snapshots = append(m.Snapshots, g.snapshotInfo(v, state))
	}
	for _, v := range c.Volumes {
		if v.Cache == nil {
			continue
		}
		info := &v1.CacheInfo{
			Group: c.Name, Name: v.Name, Size: v.Length, Used: state.Volume(v.Id).GetCache().GetUsed(),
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
			Every: durationpb.New(time.Duration(r.Every) * time.Second), Failure: g.failures[r.Name].why,
			At: r.At, TimeZone: r.TimeZone,
		})
	}
}

// Infos of some snapshots as they are now.
func (g *Group) Infos(ctx context.Context, list []*recordpb.Volume) (infos []*v1.SnapshotInfo) {
	state := g.m.groups.Observe(ctx, g)
	for _, was := range list {
		if v := layout.ByID(g.Config(), was.Id); v != nil {
			infos = append(infos, g.snapshotInfo(v, state))
		}
	}
	return infos
}

func (g *Group) snapshotInfo(v *recordpb.Volume, state *iodpb.StateResponse) *v1.SnapshotInfo {
	c, s := g.Config(), v.Snapshot
	moment := momentState(state, s.Source, s.Moment)
	info := &v1.SnapshotInfo{
		Group: c.Name, Name: v.Name, Source: layout.SourceOf(c, v).GetName(), Kind: KindNames[s.Kind],
		Taken: s.Taken, ReadOnly: v.ReadOnly, Size: v.Length, Used: v.Length, Changed: moment.GetChanged(),
		Written: momentState(state, v.Id, s.Own).GetChanged(), Cache: layout.CacheOf(c, v).GetName(),
		Schedule: s.Schedule,
	}
	if s.Kind == layout.SpaceOptimised {
		info.Used, info.Written = moment.GetSaved()+moment.GetWritten(), moment.GetWritten()
	}
	verdict := g.JudgeSnapshot(v, state)
	info.State = verdict.State
	info.Reason = verdict.Reason
	if verdict.State == snapshot.Filling {
		info.Left, _ = records.FillProgress(v, state.Volume(v.Id))
	}
	return info
}

func momentState(state *iodpb.StateResponse, volume []byte, id uint64) *iodpb.MomentState {
	for _, m := range state.Volume(volume).GetSnapshots().GetMoments() {
		if m.Id == id {
			return m
		}
	}
	return nil
}

// JudgeSnapshot is the one judgement that lists, commands and health share.
func (g *Group) JudgeSnapshot(v *recordpb.Volume, state *iodpb.StateResponse) snapshot.Verdict {
	return snapshot.Judge(g.snapshotFacts(v, state))
}

// snapshotFacts of a volume, and of those that it reads through.
func (g *Group) snapshotFacts(v *recordpb.Volume, state *iodpb.StateResponse) *snapshot.Facts {
	c, live := g.Config(), state.Volume(v.Id)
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
func (g *Group) absence(v *recordpb.Volume, live *iodpb.VolumeState) string {
	c := g.Config()
	switch {
	case v.Stopped:
		return fmt.Sprintf("%s is stopped: holdfast volume start %s/%[1]s", v.Name, c.Name)
	case live == nil && !records.Startable(v) && v.Snapshot.GetPhase() != layout.BreakingOff:
		return fmt.Sprintf("no complete copy of %s is left", v.Name)
	case live == nil || records.ReplacesContent(v, live.Table):
		return fmt.Sprintf("%s is not served: %s", v.Name,
			calls.TextOr(g.Tables.Unservable(v.Id), "the data path is not ready"))
	case live.Leaving:
		return fmt.Sprintf("%s is being taken out of service", v.Name)
	case g.Disks.MissingSoleDisk(c, v) != "":
		return fmt.Sprintf("%s, and with it %s", g.Disks.WhyMissing(g.Disks.MissingSoleDisk(c, v)), v.Name)
	case v.Tracking != nil && g.Disks.MissingSoleDisk(c, layout.ByID(c, v.Tracking.Log)) != "":
		disk := g.Disks.MissingSoleDisk(c, layout.ByID(c, v.Tracking.Log))
		return fmt.Sprintf("%s, and with it the log of %s", g.Disks.WhyMissing(disk), v.Name)
	}
	return ""
}

// BrokenBy says why the content of a snapshot is lost, or returns "".
func (g *Group) BrokenBy(v *recordpb.Volume, state *iodpb.StateResponse) string {
	if v == nil || !layout.Saved(v) {
		return ""
	}
	return g.snapshotFacts(v, state).Lost()
}

// unavailable says why a volume, or one that it reads through, is not served now, or returns "".
func (g *Group) unavailable(v *recordpb.Volume, state *iodpb.StateResponse) string {
	return g.snapshotFacts(v, state).Away()
}

// unfitSnapshot is the refusal of a command that needs a snapshot in another state.
func unfitSnapshot(v *recordpb.Volume, verdict snapshot.Verdict) error {
	return refused("snapshot %s is %s: %s", v.Name, verdict.State,
		cmp.Or(verdict.Reason, "holdfast task watch shows the progress"))
}

// Judge adds what snapshots mean for the health of a volume to j. It returns why they make the volume fail, or "".
func (g *Group) Judge(j *core.Verdict, v *recordpb.Volume, state *iodpb.StateResponse) string {
	c := g.Config()
	live := state.Volume(v.Id).GetSnapshots()
	if why := g.BrokenBy(v, state); why != "" {
		return "the snapshot is broken: " + why
	}
	if v.Cache.GetStuck() {
		j.Say("it is filling up and can't grow, so its snapshots may break: delete some, or give it room, for a " +
			"service with holdfast pool add or holdfast service grow")
	}
	if v.Tracking != nil {
		log := layout.ByID(c, v.Tracking.Log)
		if why := cmp.Or(g.unavailable(log, state), live.GetError()); why != "" {
			return fmt.Sprintf("its log can't be used: %s; if that is permanent, holdfast volume start %s/%s --force "+
				"gives up its last writes and its snapshots", why, c.Name, v.Name)
		}
		if layout.Copies(c, log) < layout.Copies(c, v) {
			j.Degraded = true
			j.Say("its log has fewer complete copies: holdfast volume show %s/%s", c.Name, log.Name)
		}
		if why := live.GetFill().GetError(); why != "" && v.Tracking.Fill != nil {
			j.Degraded = true
			j.Say("its %s can't go on: %s", records.FillKind(v), why)
		}
		j.Syncing = j.Syncing || v.Tracking.Fill.GetFrom() != nil
	}
	if v.Snapshot == nil {
		return ""
	}
	verdict := g.JudgeSnapshot(v, state)
	if verdict.State == snapshot.Damaged {
		j.Degraded = true
		j.Say("the snapshot is damaged: %s", verdict.Reason)
	}
	if verdict.State == snapshot.Unavailable {
		return verdict.Reason
	}
	if v.Snapshot.Kind == layout.SpaceOptimised {
		return g.unavailable(v, state)
	}
	return ""
}
