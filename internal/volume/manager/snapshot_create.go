package manager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// kindNames by [recordpb.SnapshotKind].
var kindNames = []string{layout.SpaceOptimised: "space-optimised", layout.FullSized: "full", layout.BrokenOff: "mirror"}

func (m *Manager) timeLabel() string { return m.Date().UTC().Format("20060102T150405Z") }

func (s snapshotService) Create(
	ctx context.Context, q *v1.CreateSnapshotsRequest,
) (*v1.CreateSnapshotsResponse, error) {
	m := &v1.CreateSnapshotsResponse{}
	return m, s.exclusively(ctx, q.Group, func(g *group) error {
		t, err := g.newSnapshotBatch(q)
		if err != nil {
			return err
		}
		g.replicas.awaitApplied(ctx, t.sources)
		why := byCaller(ctx, "volume snapshot "+shortList(volumeNames(t.sources)))
		p := snapshotPlan{why: why, prepare: t.prepare, apply: t.apply, stuck: &t.stuck}
		if !q.NoFreeze {
			p.frozen = t.sources
		}
		if err := g.executePlan(ctx, p); err != nil {
			return err
		}
		if t.kind == layout.BrokenOff {
			if err := t.confirm(ctx, why); err != nil {
				return err
			}
			if err := g.replayLogs(ctx, why); err != nil {
				return err
			}
		}
		m.Snapshots = g.snapshotInfos(ctx, t.taken)
		return t.stuck.err(t.taken)
	})
}

// A snapshotBatch is a request for snapshots of some sources at one moment.
type snapshotBatch struct {
	*v1.CreateSnapshotsRequest
	g       *group
	kind    recordpb.SnapshotKind
	sources []*recordpb.Volume
	// suffix ends the names that the request leaves open.
	suffix string
	// freeSuffix is suffix as the last apply has used it, with a number if a name was taken.
	freeSuffix string
	// taken are the snapshots of the last apply, in the order of the sources.
	taken []*recordpb.Volume
	stuck thawFaults
}

func (g *group) newSnapshotBatch(q *v1.CreateSnapshotsRequest) (*snapshotBatch, error) {
	kind := recordpb.SnapshotKind(slices.Index(kindNames, cmp.Or(q.Kind, kindNames[layout.SpaceOptimised])))
	switch {
	case kind < 0:
		return nil, invalid("kind %q: choose space-optimised, full or mirror", q.Kind)
	case kind != layout.FullSized && proto.Size(q.Rules) > 0:
		return nil, invalid("only a snapshot of --kind full has a layout and disks of its own")
	case kind != layout.BrokenOff && q.Plex != nil:
		return nil, invalid("only a snapshot of --kind mirror takes a plex")
	case kind == layout.BrokenOff && q.Cache != "":
		return nil, invalid("a snapshot of --kind mirror needs no cache")
	}
	sources, err := sourcesOf(g.Config(), q.Sources)
	if err != nil {
		return nil, err
	}
	sources = withGuestStates(g.Config(), sources, guestStateOf)
	for _, name := range slices.Sorted(maps.Keys(q.Names)) {
		if !slices.Contains(volumeNames(sources), name) {
			return nil, invalid("a name is given for the snapshot of %q, which is not one of the sources", name)
		}
	}
	t := &snapshotBatch{CreateSnapshotsRequest: q, g: g, kind: kind, sources: sources, suffix: g.m.timeLabel()}
	return t, checkAnnotations(q.Comment, nil)
}

func sourcesOf(c *recordpb.Group, q *v1.SnapshotSources) ([]*recordpb.Volume, error) {
	switch some, set := len(q.GetVolumes()) > 0, q.GetVolumeSet() != ""; {
	case some && set, q.GetAll() == (some || set):
		return nil, invalid("name either volumes, a volume set, or the whole group")
	case some:
		return volumesNamed(c, q.Volumes)
	case set && findSet(c, q.VolumeSet) == nil:
		return nil, notFound("group %s has no volume set %q; holdfast volset list shows them", c.Name, q.VolumeSet)
	case set:
		return volumesNamed(c, findSet(c, q.VolumeSet).Volumes)
	}
	all := slices.DeleteFunc(slices.Clone(c.Volumes), func(v *recordpb.Volume) bool {
		return v.Stopped || roleOf(v) != ""
	})
	if len(all) == 0 {
		return nil, refused("group %s has no volume that is started", c.Name)
	}
	return all, nil
}

// checkSteady refuses a volume that can't get a moment now.
func checkSteady(c *recordpb.Group, v *recordpb.Volume) error {
	name := c.Name + "/" + v.Name
	switch {
	case v.Relayout != nil:
		return refused("volume %s is being relaid: wait for that (holdfast task watch %[1]s)", name)
	case v.Stopped || !startable(v):
		return refused("volume %s is not served: holdfast volume start %[1]s", name)
	case v.Snapshot.GetBroken() != "":
		return refused("snapshot %s is broken: %s", name, v.Snapshot.Broken)
	case v.Tracking.GetFill() != nil:
		return refused("a %s of volume %s is under way: wait for it (holdfast task watch %[2]s)", fillKind(v), name)
	}
	return checkUsable(c, v)
}

func (t *snapshotBatch) prepare(next *recordpb.Group) error {
	return editEach(t.sources, func(next *recordpb.Group, v *recordpb.Volume) error {
		if err := checkSteady(next, v); err != nil {
			return err
		}
		if err := t.g.track(next, v); err != nil || t.kind == layout.BrokenOff {
			return err
		}
		return t.g.chooseCache(next, v, t.Cache)
	})(next)
}

// track the changes of a volume: it gets a log, unless it has one.
func (g *group) track(next *recordpb.Group, v *recordpb.Volume) error {
	if v.Tracking != nil {
		return nil
	}
	log, err := layout.NewLog(g.allocatable(next, nil), v, g.m.newID)
	if err == nil {
		next.Volumes = append(next.Volumes, log)
		v.Tracking = &recordpb.Tracking{Log: log.Id}
	}
	return err
}

func (t *snapshotBatch) apply(next *recordpb.Group) error {
	t.taken = nil
	t.freeSuffix = t.numberedSuffix(next)
	return editEach(t.sources, t.take)(next)
}

// numberedSuffix is free for all sources. If each got a number of its own, the snapshots with one suffix could be of
// different moments, and would be restored together.
func (t *snapshotBatch) numberedSuffix(c *recordpb.Group) string {
	suffix := t.suffix
	inUse := func(v *recordpb.Volume) bool {
		return !strings.HasSuffix(layout.FreeName(c, v.Name, suffix), "."+suffix)
	}
	for n := 2; slices.ContainsFunc(t.sources, inUse); n++ {
		suffix = fmt.Sprintf("%s-%d", t.suffix, n)
	}
	return suffix
}

func (t *snapshotBatch) take(next *recordpb.Group, source *recordpb.Volume) (err error) {
	g := t.g
	name := layout.FreeName(next, source.Name, t.freeSuffix)
	if t.Label != "" {
		name = source.Name + "." + t.Label
	}
	for _, disk := range t.sources {
		if t.Names[disk.Name] != "" && guestStateOf(g.Config(), disk).GetName() == source.Name {
			name = t.Names[disk.Name] + guestStateSuffix
		}
	}
	name = cmp.Or(t.Names[source.Name], name)
	if layout.Find(next, name) != nil {
		return refused("group %s has a volume %s already: choose another name", next.Name, name)
	}
	if err := cmp.Or(layout.CheckName("snapshot", name), checkSteady(next, source)); err != nil {
		return err
	}
	v := &recordpb.Volume{Name: name, Id: g.m.newID(), Length: source.Length}
	s := &recordpb.Snapshot{Source: source.Id, Kind: t.kind}
	g.stamp(s)
	fill := &recordpb.Fill{Id: g.m.newMoment()}
	switch t.kind {
	case layout.FullSized:
		fill.From = &recordpb.Point{Volume: source.Id, Moment: s.Moment}
		v, err = t.place(next, source, name)
	case layout.BrokenOff:
		s.Phase = layout.BreakingOff
		s.Plex, err = t.breakOff(next, source)
	}
	if err != nil {
		return err
	}
	v.BlockSize = layout.BlockSize(next, source)
	v.Snapshot = s
	v.ReadOnly = t.ReadOnly
	v.Comment = t.Comment
	next.Volumes = append(next.Volumes, v)
	t.taken = append(t.taken, v)
	if t.kind == layout.SpaceOptimised {
		return nil
	}
	if err := g.track(next, v); err != nil {
		return err
	}
	s.Own = fill.Id
	v.Tracking.Fill = fill
	return nil
}

// place a full-sized snapshot.
func (t *snapshotBatch) place(next *recordpb.Group, source *recordpb.Volume, name string) (*recordpb.Volume, error) {
	spec := layout.Like(next, source, name, source.Length)
	if proto.Size(t.Rules) > 0 {
		spec.Rules = rulesOf(t.Rules)
	}
	v, err := layout.Create(t.g.allocatable(next, nil), spec, t.g.m.newID)
	switch {
	case err != nil:
		return nil, fmt.Errorf("a full-sized snapshot of %s: %w", source.Name, err)
	case v.Length != source.Length:
		return nil, invalid("the %s of %s can't be divided evenly among these columns: choose others",
			layout.Bytes(source.Length), source.Name)
	case v.BlockSize > layout.BlockSize(next, source):
		return nil, refused("the free disks have larger blocks than %s: name others with --disk", source.Name)
	}
	return v, nil
}

// breakOff takes a complete copy of the source out of service, and returns its number.
func (t *snapshotBatch) breakOff(next *recordpb.Group, source *recordpb.Volume) (uint32, error) {
	parts := layout.Parts(source)
	switch copies := layout.Copies(next, source); {
	case len(parts) == 0 || copies < 2:
		return 0, refused("volume %s has no second complete copy: holdfast plex add %s/%[1]s, and wait for it",
			source.Name, next.Name)
	case copies == 2 && !t.Force:
		return 0, refused("volume %s would keep only one copy: holdfast plex add %s/%[1]s first, or use --force",
			source.Name, next.Name)
	case layout.Moving(&recordpb.Group{Volumes: []*recordpb.Volume{source}}):
		return 0, refused("volume %s is being moved: wait for that (holdfast task watch)", source.Name)
	}
	unfit := func(p *recordpb.Plex) bool {
		return p.State != plexActive || t.g.unopenedDiskOf(next, p) != "" || t.Plex != nil && *t.Plex != p.Number
	}
	var best []*recordpb.Plex
	for _, p := range parts[0].Plexes {
		all := layout.Numbered(source, p.Number)
		if len(all) == len(parts) && !slices.ContainsFunc(all, unfit) && (best == nil || p.Number > best[0].Number) {
			best = all
		}
	}
	if best == nil {
		return 0, refused("volume %s has no complete plex that fits the request: "+
			"holdfast volume show %s/%[1]s lists them", source.Name, next.Name)
	}
	for _, p := range best {
		p.State = plexOffline
		p.Reason = "broken off as a snapshot"
	}
	return best[0].Number, nil
}

// confirm that mirrors have left their sources at the moment. If the hold ran out first, they have taken later
// writes. Mirrors that are not confirmed return to their sources, also after a crash.
func (t *snapshotBatch) confirm(ctx context.Context, why cause) error {
	if t.g.staleTables != nil {
		return stale("the data path did not detach the mirror in time, so there is no snapshot: try again")
	}
	return t.g.edit(ctx, why, false, editEach(t.taken, func(_ *recordpb.Group, v *recordpb.Volume) error {
		v.Snapshot.Phase = 0
		return nil
	}))
}
