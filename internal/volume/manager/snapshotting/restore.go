package snapshotting

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/gueststate"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

func (s *Node) Restore(
	ctx context.Context, q *v1.RestoreSnapshotsRequest,
) (*v1.RestoreSnapshotsResponse, error) {
	m := &v1.RestoreSnapshotsResponse{}
	return m, s.withSnapshots(ctx, q, "restore", func(g *Group, list []*recordpb.Volume, why records.Cause) error {
		r := &restorePlan{g: g, snapshots: list, state: s.groups.Observe(ctx, g)}
		if err := r.assess(m); err != nil {
			return err
		}
		for i, v := range list { // the change maps of a large volume name far more than differs
			differ := min(r.differ[i], s.DifferingBytes(ctx, q.Group, v))
			m.Bytes -= r.differ[i] - differ
			r.differ[i] = differ
		}
		if name := g.replicas.LackingBlocks(r.sources, r.state); name != "" && !q.NoUndo {
			return refused("replica %s lacks blocks, so no snapshot can keep the state before: use --no-undo", name)
		}
		if uses := g.Users.OpenUses(ctx, list); len(uses) > 0 {
			return refused("%s, and must not change during the restore; unmount and detach first",
				records.ShortList(uses))
		}
		for _, use := range g.Users.OpenUses(ctx, r.sources) {
			m.Risks = append(m.Risks, use+", where all reads and writes would fail (a node with GFS2 then resets)")
		}
		m.Risks = append(m.Risks, gueststate.RestoreRisks(g.Config(), list)...)
		r.undo = &Batch{
			CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{ReadOnly: true, Comment: "the state before a restore"},
			g:                      g, Kind: layout.SpaceOptimised, Suffix: "undo-" + s.TimeLabel(),
		}
		if !q.NoUndo {
			r.undo.Sources = r.sources
		}
		p := Plan{
			Why: why, Prepare: r.prepare, Apply: r.apply, Evicted: slices.Concat(list, r.sources), Force: q.Force,
		}
		if _, err := g.dryRun(p); err != nil || q.DryRun {
			return err
		}
		if len(m.Risks) > 0 && !q.Force {
			return refused("%s. Change that first, or accept it with --force", strings.Join(m.Risks, "; "))
		}
		err := g.ExecutePlan(ctx, p)
		m.Undo = records.VolumeNames(r.undo.Taken)
		return err
	})
}

// A restorePlan gives sources the content of snapshots, all in one change.
type restorePlan struct {
	g     *Group
	state *iodpb.StateResponse
	// sources and differ, the bytes to copy, are in the order of the snapshots.
	snapshots, sources []*recordpb.Volume
	differ             []int64
	undo               *Batch
	// reverting is true if a replica goes back to its own last usable state, which its log must not have.
	reverting bool
}

// logged reports whether a source is restored through its replica's log.
func (r *restorePlan) logged(source *recordpb.Volume) bool {
	return source.Binding != nil && !r.reverting
}

func (r *restorePlan) assess(m *v1.RestoreSnapshotsResponse) error {
	c := r.g.Config()
	for _, v := range r.snapshots {
		info := r.g.snapshotInfo(v, r.state)
		source := layout.SourceOf(c, v)
		verdict := r.g.JudgeSnapshot(v, r.state)
		obstacle := FillObstacle(c, source, r.state.Volume(source.Id))
		switch {
		case obstacle != "":
			return refused("the %s of volume %s can't go on: %s", records.FillKind(source), source.Name, obstacle)
		case !slices.Contains([]string{snapshot.Ready, snapshot.Torn, snapshot.Damaged}, verdict.State):
			return unfitSnapshot(v, verdict)
		case r.logged(source) && r.g.roleAt(source, r.state) != replicapb.Role_ROLE_PRIMARY:
			return refused("volume %s belongs to replica %s, and this site is not its Primary: restore it there",
				source.Name, r.g.replicas.Name(layout.LogOf(c, source)))
		case r.g.unavailable(source, r.state) != "":
			return refused("%s", r.g.unavailable(source, r.state))
		case slices.Contains(m.Sources, source.Name) || slices.Contains(records.VolumeNames(r.snapshots), source.Name):
			return invalid("volume %s takes part in two of these restores: do one after the other", source.Name)
		case source.ReadOnly:
			return refused("volume %s is read-only: holdfast volume set changes that", source.Name)
		}
		if verdict.State == snapshot.Damaged {
			m.Risks = append(m.Risks, fmt.Sprintf("snapshot %s is damaged, so the restore may stop halfway: %s",
				v.Name, verdict.Reason))
		}
		if v.Torn && !torn.Now(c, source, r.state, false) {
			m.Risks = append(m.Risks, fmt.Sprintf("snapshot %s is torn, so %s would become a mix of older and newer "+
				"blocks", v.Name, source.Name))
		}
		if r.logged(source) {
			m.Replicated = append(m.Replicated, source.Name)
		}
		if has, had := layout.Copies(c, v), layout.Copies(c, source); has < had {
			m.Risks = append(m.Risks, fmt.Sprintf("%s has %d copies, and until the restore ends it would depend on "+
				"%s, which has %d", source.Name, had, v.Name, has))
		}
		grown := source.Length - v.Length // counts as changed, and stays as it is
		differ := min(v.Length, max(info.Changed-grown, 0)+info.Written)
		r.sources = append(r.sources, source)
		r.differ = append(r.differ, differ)
		m.Sources = append(m.Sources, source.Name)
		m.Bytes = m.Bytes + differ
	}
	return nil
}

// prepare makes room for all that the restore overwrites and other snapshots need.
func (r *restorePlan) prepare(next *recordpb.Group) error {
	if err := r.undo.Prepare(next); err != nil {
		return err
	}
	needs := map[string]int64{}
	for i, v := range r.snapshots {
		source := layout.SourceOf(next, v)
		other := func(s *recordpb.Volume) bool { return s.Name != v.Name && layout.Saved(s) && s.Snapshot.Broken == "" }
		if len(r.undo.Sources) > 0 || slices.ContainsFunc(layout.SnapshotsOf(next, source), other) {
			needs[string(source.Tracking.Cache)] += r.differ[i]
		}
	}
	for _, cache := range next.Volumes {
		if needs[string(cache.Id)] == 0 {
			continue
		}
		need := needs[string(cache.Id)] + r.state.Volume(cache.Id).GetCache().GetUsed()
		need += need/8 + layout.Unit // the cache's own records
		limited := need > layout.CacheLimit(next, cache)
		cache.Cache.Goal = 0
		cramped := limited || need > cache.Length && r.g.ResizeCache(next, cache, need) != nil
		if cramped && !r.reverting { // a takeover matters more than other snapshots, and its own is pinned
			return refused("cache %s needs %s to keep what the restore overwrites, and can't grow so far: raise its "+
				"limit (holdfast snapshot cache set), add a disk, or delete the other snapshots and use --no-undo",
				cache.Name, layout.Bytes(need))
		}
	}
	return nil
}

func (r *restorePlan) apply(next *recordpb.Group) error {
	if err := r.undo.Apply(next); err != nil {
		return err
	}
	return records.EditEach(r.snapshots, func(next *recordpb.Group, v *recordpb.Volume) error {
		source := layout.SourceOf(next, v)
		if err := cmp.Or(CheckSteady(next, source), CheckSteady(next, v)); err != nil {
			return err
		}
		fill := &recordpb.Fill{Id: r.g.m.NewMoment(), From: &recordpb.Point{Volume: v.Id}, Since: divergence(v)}
		if r.logged(source) {
			fill.From = &recordpb.Point{}
			fill.Logged = v.Id
		}
		for _, undo := range r.undo.Taken {
			if layout.SourceOf(next, undo) == source {
				fill.Undo = undo.Snapshot.Moment
			}
		}
		source.Tracking.Fill = fill
		source.Torn = source.Torn || v.Torn // it reads as the snapshot from now on
		if r.logged(source) {
			return r.g.replicas.AnnounceRestore(next, source, r.state)
		}
		return nil
	})(next)
}

// FillObstacle says why the copy into a volume can't go on, and the way out of a restore, or returns "".
func FillObstacle(c *recordpb.Group, v *recordpb.Volume, live *iodpb.VolumeState) string {
	fill := v.Tracking.GetFill()
	state := live.GetSnapshots().GetFill()
	if fill == nil || state.GetId() != fill.Id || state.GetError() == "" {
		return ""
	}
	if records.FillKind(v) != "restore" {
		return state.Error
	}
	if IsReverting(v) {
		return state.Error + ". " + revertAdvice(c, v)
	}
	original := layout.ByID(c, layout.Original(fill))
	command := fmt.Sprintf("delete %s/%s --force", c.Name, original.GetName())
	if original.GetSnapshot().GetKind() != layout.SpaceOptimised { // it may be the only good copy
		command = fmt.Sprintf("dissociate %s/%s", c.Name, original.GetName())
	}
	text := fmt.Sprintf("%s. If that is permanent, give the restore up, which leaves %s half restored: "+
		"holdfast snapshot %s", state.Error, v.Name, command)
	if v.Binding == nil {
		text += fmt.Sprintf("; then holdfast volume start %s/%s", c.Name, v.Name)
	}
	for _, s := range layout.SnapshotsOf(c, v) {
		if fill.Undo != 0 && s.Snapshot.Moment == fill.Undo {
			return text + fmt.Sprintf("; for the state before, holdfast snapshot restore %s/%s", c.Name, s.Name)
		}
	}
	return text + "; then restore another snapshot or a backup"
}

// RestoreEnded refuses what would leave other sites with a volume that is half restored.
func RestoreEnded(c *recordpb.Group, volumes []*recordpb.Volume) error {
	for _, v := range volumes {
		if layout.Rewriting(v) {
			return refused("volume %s is being restored: wait for that (holdfast task watch %s/%[1]s)", v.Name, c.Name)
		}
	}
	return nil
}

// IsReverting reports whether a replicated volume is being restored to its last usable state, below its replica.
func IsReverting(v *recordpb.Volume) bool {
	return v.GetBinding() != nil && v.Tracking.GetFill() != nil && records.FillKind(v) == "restore" &&
		!layout.Rewriting(v)
}

// revertAdvice is for a revert that can't end. A revert is never simply given up: the replica would go on with blocks
// that its history does not have.
func revertAdvice(c *recordpb.Group, v *recordpb.Volume) string {
	r := c.Name + "/" + layout.LogOf(c, v).Replica.Config.Name
	return fmt.Sprintf("If that is permanent, holdfast replica repair %s %s fills the volume from another site. If no "+
		"site has a usable copy, run holdfast replica delete %[1]s --force --abandon and holdfast snapshot delete "+
		"%[3]s/%[4]s --force, which leaves %[2]s torn", r, v.Name, c.Name,
		layout.ByID(c, layout.Original(v.Tracking.Fill)).GetName())
}

// roleAt is this site's role in the replica of a volume; 0: it is not known.
func (g *Group) roleAt(v *recordpb.Volume, state *iodpb.StateResponse) replicapb.Role {
	return state.Volume(v.Binding.GetLog()).GetReplica().GetRole()
}

// Revert the volumes of a replica to snapshots, past its log. The caller has [Group.Hold].
func (g *Group) Revert(ctx context.Context, why records.Cause, kept []*recordpb.Volume) error {
	plan := &restorePlan{reverting: true, g: g, snapshots: kept, state: g.m.groups.Observe(ctx, g)}
	plan.undo = &Batch{CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{}, g: g}
	if err := plan.assess(&v1.RestoreSnapshotsResponse{}); err != nil {
		return err
	}
	err := g.ExecutePlan(ctx, Plan{
		Why: why, Prepare: plan.prepare, Apply: plan.apply, Evicted: slices.Concat(kept, plan.sources), Force: true,
	})
	return cmp.Or(err, g.Tables.StaleTables())
}
