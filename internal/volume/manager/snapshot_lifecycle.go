package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// A snapshotsRequest names snapshots of one group.
type snapshotsRequest interface {
	GetGroup() string
	GetSnapshots() []string
}

// withSnapshots runs a command on the snapshots that a request names.
func (s snapshotService) withSnapshots(
	ctx context.Context, q snapshotsRequest, verb string, f func(*group, []*recordpb.Volume, cause) error,
) error {
	return s.exclusively(ctx, q.GetGroup(), func(g *group) error {
		list, err := namedSnapshots(g.Config(), q.GetSnapshots())
		if err != nil {
			return err
		}
		return f(g, list, byCaller(ctx, "snapshot "+verb+" "+shortList(q.GetSnapshots())))
	})
}

func (s snapshotService) Delete(
	ctx context.Context, q *v1.DeleteSnapshotsRequest,
) (*v1.DeleteSnapshotsResponse, error) {
	err := s.withSnapshots(ctx, q, "delete", func(g *group, list []*recordpb.Volume, why cause) error {
		list = withGuestStates(g.Config(), list, namesakeSiblingOf)
		if err := g.checkNoClusterFS(ctx, list...); err != nil {
			return err
		}
		defer g.reclaimSnapshots(ctx, g.Config())
		state := s.observe(ctx, g).state
		apply := editEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if err := g.checkFallbackKept(v, q); err != nil {
				return err
			}
			source := layout.SourceOf(next, v)
			stuck := g.copyStuck(next, v, state)
			if stuck != "" && layout.Restoring(next, v) && isReverting(source) {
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
			return deleteSnapshot(next, v)
		})
		return g.executePlan(ctx, snapshotPlan{why: why, apply: apply, evicted: list, force: q.Force})
	})
	return &v1.DeleteSnapshotsResponse{}, err
}

// copyStuck says why a copy between a snapshot and its source could not go on now, or returns "".
func (g *group) copyStuck(c *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) string {
	source := layout.SourceOf(c, v)
	layer := volumeState(state, source.Id).GetSnapshots()
	return cmp.Or(layer.GetFill().GetError(), layer.GetError(), g.unavailable(source, state), g.unavailable(v, state))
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

// deleteSnapshot from the records. One that has snapshots of its own only gives up its name and its users.
func deleteSnapshot(next *recordpb.Group, v *recordpb.Volume) error {
	if err := cmp.Or(checkUsable(next, v), checkNotInSet(next, v)); err != nil {
		return err
	}
	if len(layout.SnapshotsOf(next, v)) == 0 {
		return dropSnapshot(next, v)
	}
	endScrub(next, v.Name)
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
		overwrite(source, without)
	}
	dropVolume(next, v)
	return nil
}

// checkNoChildren refuses a snapshot whose content other snapshots still need.
func checkNoChildren(c *recordpb.Group, v *recordpb.Volume) error {
	if children := layout.SnapshotsOf(c, v); len(children) > 0 {
		return refused("snapshot %s has snapshots of its own: delete them first (%s)",
			v.Name, shortList(volumeNames(children)))
	}
	return nil
}

func (s snapshotService) Refresh(
	ctx context.Context, q *v1.RefreshSnapshotsRequest,
) (*v1.RefreshSnapshotsResponse, error) {
	m := &v1.RefreshSnapshotsResponse{}
	return m, s.withSnapshots(ctx, q, "refresh", func(g *group, list []*recordpb.Volume, why cause) error {
		list = withGuestStates(g.Config(), list, namesakeSiblingOf)
		if err := checkPairsWhole(g.Config(), list); err != nil {
			return err
		}
		g.replicas.awaitApplied(ctx, sourcesOfSnapshots(g.Config(), list))
		state := s.observe(ctx, g).state
		equip := editEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if err := g.checkRefresh(v, state); err != nil {
				return err
			}
			if v.Snapshot.Kind == layout.BrokenOff {
				return refused("snapshot %s is a mirror: holdfast snapshot reattach %s/%[1]s, and break it off again",
					v.Name, next.Name)
			}
			return g.chooseCache(next, layout.SourceOf(next, v), "")
		})
		var stuck thawFaults
		p := snapshotPlan{why: why, prepare: equip, apply: editEach(list, g.refresh), evicted: list, stuck: &stuck}
		if !q.NoFreeze {
			p.frozen = sourcesOfSnapshots(g.Config(), list)
		}
		if err := g.executePlan(ctx, p); err != nil {
			return err
		}
		m.Snapshots = g.snapshotInfos(ctx, list)
		return stuck.err(list)
	})
}

// checkRefresh refuses to give up a ready snapshot for content that is known to be bad.
func (g *group) checkRefresh(v *recordpb.Volume, state *iodpb.StateResponse) error {
	c := g.Config()
	source := layout.SourceOf(c, v)
	var flaw string
	switch {
	case g.lostToCut(c, v):
		return refused("snapshot %s can't be refreshed: %s", v.Name, cutAdvice(c, v))
	case g.judgeSnapshot(v, state).State != snapshot.Ready:
		return nil
	case lostBlocks(source, state) > 0:
		flaw = "has blocks that are damaged on all copies"
	case tornNow(c, source, state, false):
		flaw = "is torn or half written"
	default:
		return nil
	}
	return refused("volume %s %s, and snapshot %s may be the last good copy: take another snapshot instead",
		source.Name, flaw, v.Name)
}

func (g *group) refresh(next *recordpb.Group, v *recordpb.Volume) error {
	source := layout.SourceOf(next, v)
	since := divergence(v)
	if err := cmp.Or(checkUsable(next, v), checkNoChildren(next, v), checkSteady(next, source)); err != nil {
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
		grown, err := layout.Resize(g.allocatable(next, v), v.Name, source.Length)
		if err != nil {
			return err
		}
		overwrite(v, grown)
	}
	v.Snapshot.Own = g.m.newMoment()
	from := &recordpb.Point{Volume: source.Id, Moment: v.Snapshot.Moment}
	v.Tracking.Fill = &recordpb.Fill{Id: v.Snapshot.Own, From: from, Since: since}
	return nil
}

// Reattach has the source rewrite, with its own content, the regions that were written on the snapshot. Its mirror
// then knows all that the plex lacks, and tidySnapshots lets the plex return.
func (s snapshotService) Reattach(
	ctx context.Context, q *v1.ReattachSnapshotsRequest,
) (*v1.ReattachSnapshotsResponse, error) {
	m := &v1.ReattachSnapshotsResponse{}
	return m, s.withSnapshots(ctx, q, "reattach", func(g *group, list []*recordpb.Volume, why cause) error {
		list = withGuestStates(g.Config(), list, namesakeSiblingOf)
		if err := g.checkNoClusterFS(ctx, list...); err != nil {
			return err
		}
		for _, v := range list {
			m.Sources = append(m.Sources, layout.SourceOf(g.Config(), v).Name)
		}
		apply := editEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
			if v.Snapshot.Kind != layout.BrokenOff {
				return refused("snapshot %s never was a mirror: holdfast snapshot refresh updates it", v.Name)
			}
			source := layout.SourceOf(next, v)
			err := cmp.Or(checkUsable(next, v), checkNoChildren(next, v), checkNotInSet(next, v),
				checkSteady(next, source))
			if err != nil {
				return err
			}
			v.Snapshot.Phase = layout.Reattaching
			v.Attached = false
			v.Listeners = nil
			v.Stopped = false
			source.Tracking.Fill = &recordpb.Fill{
				Id: s.newMoment(), From: &recordpb.Point{Volume: source.Id}, Since: divergence(v)[1:],
			}
			return nil
		})
		state := s.observe(ctx, g).state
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
		return g.executePlan(ctx, snapshotPlan{why: why, apply: apply, evicted: list})
	})
}

func (s snapshotService) Dissociate(
	ctx context.Context, q *v1.DissociateSnapshotsRequest,
) (*v1.DissociateSnapshotsResponse, error) {
	err := s.withSnapshots(ctx, q, "dissociate", func(g *group, list []*recordpb.Volume, why cause) error {
		state := s.observe(ctx, g).state
		return g.edit(ctx, why, false, editEach(list, func(next *recordpb.Group, v *recordpb.Volume) error {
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
			if err := checkSteady(next, v); err != nil || v.Snapshot.Kind == layout.FullSized {
				v.Snapshot = nil
				return err
			}
			own, source, err := layout.Dissociate(next, v, s.newID)
			if err == nil {
				overwrite(layout.SourceOf(next, v), source)
				overwrite(v, own)
			}
			return err
		}))
	})
	return &v1.DissociateSnapshotsResponse{}, err
}

// abandonIfLost has iod end a volume whose disks are missing. It takes no new table while requests wait for them.
func (g *group) abandonIfLost(ctx context.Context, v *recordpb.Volume) error {
	c := g.Config()
	disk := g.missingSoleDisk(c, volumeByID(c, v.Id))
	if disk == "" {
		return nil
	}
	g.unservable[string(v.Id)] = g.whyMissing(disk)
	return g.abandon(ctx, []*recordpb.Volume{v})
}

// checkFallbackKept refuses to delete the state that a takeover goes back to, unless all of it goes by force: a part
// would be restored as if it were whole.
func (g *group) checkFallbackKept(v *recordpb.Volume, q *v1.DeleteSnapshotsRequest) error {
	if !layout.Fallback(v) {
		return nil
	}
	c := g.Config()
	all := volumeNames(layout.Marked(c, layout.LogOf(c, layout.SourceOf(c, v)), v.Snapshot.Mark))
	if q.Force && !slices.ContainsFunc(all, func(name string) bool { return !slices.Contains(q.Snapshots, name) }) {
		return nil
	}
	return refused("snapshot %s keeps the last usable state of a replica: wait until that is resynchronised, or give "+
		"the state up by deleting all of these with --force: %s", v.Name, strings.Join(all, " "))
}
