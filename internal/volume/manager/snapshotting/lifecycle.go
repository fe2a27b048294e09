package snapshotting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/gueststate"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// A snapshotsRequest names snapshots of one group.
type snapshotsRequest interface {
	GetGroup() string
	GetSnapshots() []string
}

// withSnapshots runs a command on the snapshots that a request names.
func (s *Node) withSnapshots(
	ctx context.Context, q snapshotsRequest, verb string, f func(*Group, []*recordpb.Volume, records.Cause) error,
) error {
	return s.exclusively(ctx, q.GetGroup(), func(g *Group) error {
		list, err := namedSnapshots(g.Config(), q.GetSnapshots())
		if err != nil {
			return err
		}
		return f(g, list, records.ByCaller(ctx, "snapshot "+verb+" "+records.ShortList(q.GetSnapshots())))
	})
}

func (s *Node) Delete(
	ctx context.Context, q *v1.DeleteSnapshotsRequest,
) (*v1.DeleteSnapshotsResponse, error) {
	err := s.withSnapshots(ctx, q, "delete", func(g *Group, list []*recordpb.Volume, why records.Cause) error {
		list = gueststate.With(g.Config(), list, gueststate.NamesakeSiblingOf)
		if err := g.Users.CheckNoClusterFS(ctx, list...); err != nil {
			return err
		}
		defer g.reclaimSnapshots(ctx, g.Config())
		state := s.groups.Observe(ctx, g)
		apply := records.EditEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if err := g.checkFallbackKept(v, q); err != nil {
				return err
			}
			source := layout.SourceOf(next, v)
			stuck := g.copyStuck(next, v, state)
			if stuck != "" && layout.Restoring(next, v) && IsReverting(source) {
				return refused("%s goes back to its last usable state, and that can't go on: %s. %s",
					source.Name, stuck, revertAdvice(next, source))
			}
			if stuck != "" && layout.Restoring(next, v) && !q.Force {
				return refused("%s is being restored from %s, and that can't go on: %s; --force gives it up, and "+
					"leaves the volume half restored%s", source.Name, v.Name, stuck, keepAdvice(next, v))
			}
			if q.Force && (stuck != "" || v.Snapshot.Phase == layout.Reattaching) {
				if err := abortCopy(next, v); err != nil {
					return err
				}
			}
			return DeleteSnapshot(next, v)
		})
		return g.ExecutePlan(ctx, Plan{Why: why, Apply: apply, Evicted: list, Force: q.Force})
	})
	return &v1.DeleteSnapshotsResponse{}, err
}

// copyStuck says why a copy between a snapshot and its source could not go on now, or returns "".
func (g *Group) copyStuck(c *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) string {
	source := layout.SourceOf(c, v)
	layer := state.Volume(source.Id).GetSnapshots()
	return cmp.Or(layer.GetFill().GetError(), layer.GetError(), g.unavailable(source, state),
		g.unavailable(v, state))
}

// abortCopy ends the restore from a snapshot, or its reattachment, if one is under way.
func abortCopy(next *recordpb.Group, v *recordpb.Volume) error {
	source := layout.SourceOf(next, v)
	if layout.Restoring(next, v) {
		return abortRestore(next, source)
	}
	if v.Snapshot.Phase == layout.Reattaching { // its plex is untouched until the end
		source.Tracking.Fill = nil
		v.Snapshot.Phase = 0
	}
	return nil
}

// keepAdvice is a clause that names the way to end a stuck copy without the loss of a snapshot, or returns "".
func keepAdvice(c *recordpb.Group, v *recordpb.Volume) string {
	if v.GetSnapshot() == nil || v.Snapshot.Kind == layout.SpaceOptimised {
		return ""
	}
	return fmt.Sprintf(" (holdfast snapshot dissociate %s/%s does the same, and keeps the snapshot as a volume)",
		c.Name, v.Name)
}

// DeleteSnapshot from the records. One that has snapshots of its own only gives up its name and its users.
func DeleteSnapshot(next *recordpb.Group, v *recordpb.Volume) error {
	if err := cmp.Or(records.CheckUsable(next, v), records.CheckNotInSet(next, v)); err != nil {
		return err
	}
	if len(layout.SnapshotsOf(next, v)) == 0 {
		return dropSnapshot(next, v)
	}
	scrub.End(next, v.Name)
	v.Name = layout.FreeName(next, v.Name, "deleted")
	v.Snapshot.Phase = layout.Deleted
	v.Snapshot.Schedule = ""
	v.Attached = false
	v.Listeners = nil
	v.Stopped = false
	return nil
}

func dropSnapshot(next *recordpb.Group, v *recordpb.Volume) error {
	source := layout.SourceOf(next, v)
	if v.Snapshot.Kind == layout.BrokenOff {
		without, err := layout.RemoveMirror(next, source.Name, v.Snapshot.Plex)
		if err != nil {
			return err
		}
		records.Overwrite(source, without)
	}
	records.DropVolume(next, v)
	return nil
}

// checkNoChildren refuses a snapshot whose content other snapshots still need.
func checkNoChildren(c *recordpb.Group, v *recordpb.Volume) error {
	if children := layout.SnapshotsOf(c, v); len(children) > 0 {
		return refused("snapshot %s has snapshots of its own: delete them first (%s)",
			v.Name, records.ShortList(records.VolumeNames(children)))
	}
	return nil
}

func (s *Node) Refresh(
	ctx context.Context, q *v1.RefreshSnapshotsRequest,
) (*v1.RefreshSnapshotsResponse, error) {
	m := &v1.RefreshSnapshotsResponse{}
	return m, s.withSnapshots(ctx, q, "refresh", func(g *Group, list []*recordpb.Volume, why records.Cause) error {
		list = gueststate.With(g.Config(), list, gueststate.NamesakeSiblingOf)
		if err := gueststate.CheckPairsWhole(g.Config(), list); err != nil {
			return err
		}
		g.replicas.AwaitApplied(ctx, sourcesOfSnapshots(g.Config(), list))
		state := s.groups.Observe(ctx, g)
		equip := records.EditEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if err := g.checkRefresh(v, state); err != nil {
				return err
			}
			if v.Snapshot.Kind == layout.BrokenOff {
				return refused("snapshot %s is a mirror: holdfast snapshot reattach %s/%[1]s, and break it off again",
					v.Name, next.Name)
			}
			return g.chooseCache(next, layout.SourceOf(next, v), "")
		})
		var stuck freezing.ThawFaults
		p := Plan{Why: why, Prepare: equip, Apply: records.EditEach(list, g.refresh), Evicted: list,
			stuck: &stuck}
		if !q.NoFreeze {
			p.frozen = sourcesOfSnapshots(g.Config(), list)
		}
		if err := g.ExecutePlan(ctx, p); err != nil {
			return err
		}
		m.Snapshots = g.Infos(ctx, list)
		return stuck.Err(list)
	})
}

// checkRefresh refuses to give up a ready snapshot for content that is known to be bad.
func (g *Group) checkRefresh(v *recordpb.Volume, state *iodpb.StateResponse) error {
	c := g.Config()
	source := layout.SourceOf(c, v)
	var flaw string
	switch {
	case g.Disks.LostToCut(c, v):
		return refused("snapshot %s can't be refreshed: %s", v.Name, records.CutAdvice(c, v))
	case g.JudgeSnapshot(v, state).State != snapshot.Ready:
		return nil
	case records.LostBlocks(source, state) > 0:
		flaw = "has blocks that are damaged on all copies"
	case torn.Now(c, source, state, false):
		flaw = "is torn or half written"
	default:
		return nil
	}
	return refused("volume %s %s, and snapshot %s may be the last good copy: take another snapshot instead",
		source.Name, flaw, v.Name)
}

func (g *Group) refresh(next *recordpb.Group, v *recordpb.Volume) error {
	source := layout.SourceOf(next, v)
	since := divergence(v)
	if err := cmp.Or(records.CheckUsable(next, v), checkNoChildren(next, v), CheckSteady(next, source)); err != nil {
		return err
	}
	g.stamp(v.Snapshot)
	if v.Snapshot.Kind == layout.SpaceOptimised {
		v.Length = source.Length
		if v.Tracking != nil { // its log may still have writes to the old content
			return stale("the last snapshot of %s is still being deleted: try again", v.Name)
		}
		return nil
	}
	if v.Tracking.Fill != nil || v.Length != source.Length {
		since = nil // no map names what it lacks
	}
	if v.Length != source.Length {
		grown, err := layout.Resize(g.Space.Allocatable(next, v), v.Name, source.Length)
		if err != nil {
			return err
		}
		records.Overwrite(v, grown)
	}
	v.Snapshot.Own = g.m.NewMoment()
	from := &recordpb.Point{Volume: source.Id, Moment: v.Snapshot.Moment}
	v.Tracking.Fill = &recordpb.Fill{Id: v.Snapshot.Own, From: from, Since: since}
	return nil
}

// Reattach has the source rewrite, with its own content, the regions that were written on the snapshot. Its mirror
// then knows all that the plex lacks, and Tidy lets the plex return.
func (s *Node) Reattach(
	ctx context.Context, q *v1.ReattachSnapshotsRequest,
) (*v1.ReattachSnapshotsResponse, error) {
	m := &v1.ReattachSnapshotsResponse{}
	return m, s.withSnapshots(ctx, q, "reattach", func(g *Group, list []*recordpb.Volume, why records.Cause) error {
		list = gueststate.With(g.Config(), list, gueststate.NamesakeSiblingOf)
		if err := g.Users.CheckNoClusterFS(ctx, list...); err != nil {
			return err
		}
		for _, v := range list {
			m.Sources = append(m.Sources, layout.SourceOf(g.Config(), v).Name)
		}
		apply := records.EditEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if v.Snapshot.Kind != layout.BrokenOff {
				return refused("snapshot %s never was a mirror: holdfast snapshot refresh updates it", v.Name)
			}
			source := layout.SourceOf(next, v)
			err := cmp.Or(records.CheckUsable(next, v), checkNoChildren(next, v), records.CheckNotInSet(next, v),
				CheckSteady(next, source))
			if err != nil {
				return err
			}
			v.Snapshot.Phase = layout.Reattaching
			v.Attached = false
			v.Listeners = nil
			v.Stopped = false
			source.Tracking.Fill = &recordpb.Fill{
				Id: s.NewMoment(), From: &recordpb.Point{Volume: source.Id}, Since: divergence(v)[1:],
			}
			return nil
		})
		state := s.groups.Observe(ctx, g)
		for _, v := range list {
			if why := g.unavailable(v, state); why != "" {
				return refused("snapshot %s can't be reattached now: %s", v.Name, why)
			}
			if why := g.unavailable(layout.SourceOf(g.Config(), v), state); why != "" {
				return refused("snapshot %s may be the last copy, and is not given back now: %s. If that is "+
					"permanent, holdfast snapshot dissociate %s/%[1]s makes a volume of the snapshot",
					v.Name, why, g.Config().Name)
			}
		}
		return g.ExecutePlan(ctx, Plan{Why: why, Apply: apply, Evicted: list})
	})
}

func (s *Node) Dissociate(
	ctx context.Context, q *v1.DissociateSnapshotsRequest,
) (*v1.DissociateSnapshotsResponse, error) {
	err := s.withSnapshots(ctx, q, "dissociate", func(g *Group, list []*recordpb.Volume, why records.Cause) error {
		state := s.groups.Observe(ctx, g)
		return g.Edit(ctx, why, false, records.EditEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if v.Snapshot.Kind == layout.SpaceOptimised {
				return refused("snapshot %s has no disks of its own: take a snapshot of it with --kind full", v.Name)
			}
			if g.copyStuck(next, v, state) != "" {
				if err := abortCopy(next, v); err != nil {
					return err
				}
			}
			if err := g.abandonIfLost(ctx, layout.SourceOf(next, v)); err != nil {
				return err
			}
			if err := CheckSteady(next, v); err != nil || v.Snapshot.Kind == layout.FullSized {
				v.Snapshot = nil
				return err
			}
			own, source, err := layout.Dissociate(next, v, s.FreshID)
			if err == nil {
				records.Overwrite(layout.SourceOf(next, v), source)
				records.Overwrite(v, own)
			}
			return err
		}))
	})
	return &v1.DissociateSnapshotsResponse{}, err
}

// abandonIfLost has iod end a volume whose disks are missing. It takes no new table while requests wait for them.
func (g *Group) abandonIfLost(ctx context.Context, v *recordpb.Volume) error {
	c := g.Config()
	disk := g.Disks.MissingSoleDisk(c, layout.ByID(c, v.Id))
	if disk == "" {
		return nil
	}
	g.Tables.MarkUnservable(v.Id, errors.New(g.Disks.WhyMissing(disk)))
	return g.Tables.Abandon(ctx, []*recordpb.Volume{v})
}

// checkFallbackKept refuses to delete the state that a takeover goes back to, unless all of it goes by force: a part
// would be restored as if it were whole.
func (g *Group) checkFallbackKept(v *recordpb.Volume, q *v1.DeleteSnapshotsRequest) error {
	if !layout.Fallback(v) {
		return nil
	}
	c := g.Config()
	all := records.VolumeNames(layout.Marked(c, layout.LogOf(c, layout.SourceOf(c, v)), v.Snapshot.Mark))
	if q.Force && !slices.ContainsFunc(all, func(name string) bool { return !slices.Contains(q.Snapshots, name) }) {
		return nil
	}
	return refused("snapshot %s keeps the last usable state of a replica: wait until that is resynchronised, or give "+
		"the state up by deleting all of these with --force: %s", v.Name, strings.Join(all, " "))
}
