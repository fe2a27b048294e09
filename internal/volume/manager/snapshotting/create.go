package snapshotting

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
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/gueststate"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// KindNames by [recordpb.SnapshotKind].
var KindNames = []string{layout.SpaceOptimised: "space-optimised", layout.FullSized: "full", layout.BrokenOff: "mirror"}

func (s *Node) Create(
	ctx context.Context, q *v1.CreateSnapshotsRequest,
) (*v1.CreateSnapshotsResponse, error) {
	m := &v1.CreateSnapshotsResponse{}
	return m, s.exclusively(ctx, q.Group, func(g *Group) error {
		t, err := g.newSnapshotBatch(q)
		if err != nil {
			return err
		}
		g.replicas.AwaitApplied(ctx, t.Sources)
		why := records.ByCaller(ctx, "volume snapshot "+records.ShortList(records.VolumeNames(t.Sources)))
		p := Plan{Why: why, Prepare: t.Prepare, Apply: t.Apply, stuck: &t.stuck}
		if !q.NoFreeze {
			p.frozen = t.Sources
		}
		if err := g.ExecutePlan(ctx, p); err != nil {
			return err
		}
		if t.Kind == layout.BrokenOff {
			if err := t.confirm(ctx, why); err != nil {
				return err
			}
			if err := g.replayLogs(ctx, why); err != nil {
				return err
			}
		}
		m.Snapshots = g.Infos(ctx, t.Taken)
		return t.stuck.Err(t.Taken)
	})
}

// A Batch is a request for snapshots of some sources at one moment.
type Batch struct {
	*v1.CreateSnapshotsRequest
	g       *Group
	Kind    recordpb.SnapshotKind
	Sources []*recordpb.Volume
	// Suffix ends the names that the request leaves open.
	Suffix string
	// FreeSuffix is suffix as the last apply has used it, with a number if a name was taken.
	FreeSuffix string
	// Taken are the snapshots of the last apply, in the order of the sources.
	Taken []*recordpb.Volume
	stuck freezing.ThawFaults
}

func (g *Group) newSnapshotBatch(q *v1.CreateSnapshotsRequest) (*Batch, error) {
	kind := recordpb.SnapshotKind(slices.Index(KindNames, cmp.Or(q.Kind, KindNames[layout.SpaceOptimised])))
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
	sources, err := SourcesOf(g.Config(), q.Sources)
	if err != nil {
		return nil, err
	}
	sources = gueststate.With(g.Config(), sources, gueststate.Of)
	for _, name := range slices.Sorted(maps.Keys(q.Names)) {
		if !slices.Contains(records.VolumeNames(sources), name) {
			return nil, invalid("a name is given for the snapshot of %q, which is not one of the sources", name)
		}
	}
	t := &Batch{CreateSnapshotsRequest: q, g: g, Kind: kind, Sources: sources, Suffix: g.m.TimeLabel()}
	return t, records.CheckAnnotations(q.Comment, nil)
}

// SourcesOf returns the volumes that a request means.
func SourcesOf(c *recordpb.Group, q *v1.SnapshotSources) ([]*recordpb.Volume, error) {
	switch some, set := len(q.GetVolumes()) > 0, q.GetVolumeSet() != ""; {
	case some && set, q.GetAll() == (some || set):
		return nil, invalid("name either volumes, a volume set, or the whole group")
	case some:
		return records.VolumesNamed(c, q.Volumes)
	case set && records.FindSet(c, q.VolumeSet) == nil:
		return nil, notFound("group %s has no volume set %q; holdfast volset list shows them", c.Name, q.VolumeSet)
	case set:
		return records.VolumesNamed(c, records.FindSet(c, q.VolumeSet).Volumes)
	}
	all := slices.DeleteFunc(slices.Clone(c.Volumes), func(v *recordpb.Volume) bool {
		return v.Stopped || records.RoleOf(v) != ""
	})
	if len(all) == 0 {
		return nil, refused("group %s has no volume that is started", c.Name)
	}
	return all, nil
}

// CheckSteady refuses a volume that can't get a moment now.
func CheckSteady(c *recordpb.Group, v *recordpb.Volume) error {
	name := c.Name + "/" + v.Name
	switch {
	case v.Relayout != nil:
		return refused("volume %s is being relaid: wait for that (holdfast task watch %[1]s)", name)
	case v.Stopped || !records.Startable(v):
		return refused("volume %s is not served: holdfast volume start %[1]s", name)
	case v.Snapshot.GetBroken() != "":
		return refused("snapshot %s is broken: %s", name, v.Snapshot.Broken)
	case v.Tracking.GetFill() != nil:
		return refused("a %s of volume %s is under way: wait for it (holdfast task watch %[2]s)", records.FillKind(v),
			name)
	}
	return records.CheckUsable(c, v)
}

// Prepare gives the sources their logs and caches: see [Plan].
func (t *Batch) Prepare(next *recordpb.Group) error {
	return records.EditEach(t.Sources, func(next *recordpb.Group, v *recordpb.Volume) error {
		if err := CheckSteady(next, v); err != nil {
			return err
		}
		if err := t.g.track(next, v); err != nil || t.Kind == layout.BrokenOff {
			return err
		}
		return t.g.chooseCache(next, v, t.Cache)
	})(next)
}

// track the changes of a volume: it gets a log, unless it has one.
func (g *Group) track(next *recordpb.Group, v *recordpb.Volume) error {
	if v.Tracking != nil {
		return nil
	}
	log, err := layout.NewLog(g.Space.Allocatable(next, nil), v, g.m.FreshID)
	if err == nil {
		next.Volumes = append(next.Volumes, log)
		v.Tracking = &recordpb.Tracking{Log: log.Id}
	}
	return err
}

// Apply adds the snapshots to the records: see [Plan].
func (t *Batch) Apply(next *recordpb.Group) error {
	t.Taken = nil
	t.FreeSuffix = t.numberedSuffix(next)
	return records.EditEach(t.Sources, t.take)(next)
}

// numberedSuffix is free for all sources. If each got a number of its own, the snapshots with one suffix could be of
// different moments, and would be restored together.
func (t *Batch) numberedSuffix(c *recordpb.Group) string {
	suffix := t.Suffix
	inUse := func(v *recordpb.Volume) bool {
		return !strings.HasSuffix(layout.FreeName(c, v.Name, suffix), "."+suffix)
	}
	for n := 2; slices.ContainsFunc(t.Sources, inUse); n++ {
		suffix = fmt.Sprintf("%s-%d", t.Suffix, n)
	}
	return suffix
}

func (t *Batch) take(next *recordpb.Group, source *recordpb.Volume) (err error) {
	g := t.g
	name := layout.FreeName(next, source.Name, t.FreeSuffix)
	if t.Label != "" {
		name = source.Name + "." + t.Label
	}
	for _, disk := range t.Sources {
		if t.Names[disk.Name] != "" && gueststate.Of(g.Config(), disk).GetName() == source.Name {
			name = t.Names[disk.Name] + gueststate.Suffix
		}
	}
	name = cmp.Or(t.Names[source.Name], name)
	if layout.Find(next, name) != nil {
		return refused("group %s has a volume %s already: choose another name", next.Name, name)
	}
	if err := cmp.Or(layout.CheckName("snapshot", name), CheckSteady(next, source)); err != nil {
		return err
	}
	v := &recordpb.Volume{Name: name, Id: g.m.FreshID(), Length: source.Length}
	s := &recordpb.Snapshot{Source: source.Id, Kind: t.Kind}
	g.stamp(s)
	fill := &recordpb.Fill{Id: g.m.NewMoment()}
	switch t.Kind {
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
	v.Encryption = proto.CloneOf(source.Encryption)
	v.Snapshot = s
	v.ReadOnly = t.ReadOnly
	v.Comment = t.Comment
	next.Volumes = append(next.Volumes, v)
	t.Taken = append(t.Taken, v)
	if t.Kind == layout.SpaceOptimised {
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
func (t *Batch) place(next *recordpb.Group, source *recordpb.Volume, name string) (*recordpb.Volume, error) {
	spec := layout.Like(next, source, name, source.Length)
	if proto.Size(t.Rules) > 0 {
		spec.Rules = records.RulesOf(t.Rules)
	}
	v, err := layout.Create(t.g.Space.Allocatable(next, nil), spec, t.g.m.FreshID)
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
func (t *Batch) breakOff(next *recordpb.Group, source *recordpb.Volume) (uint32, error) {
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
		return p.State != records.PlexActive || t.g.Disks.UnopenedDiskOf(next, p) != "" ||
			t.Plex != nil && *t.Plex != p.Number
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
		p.State = records.PlexOffline
		p.Reason = "broken off as a snapshot"
	}
	return best[0].Number, nil
}

// confirm that mirrors have left their sources at the moment. If the hold ran out first, they have taken later
// writes. Mirrors that are not confirmed return to their sources, also after a crash.
func (t *Batch) confirm(ctx context.Context, why records.Cause) error {
	if t.g.Tables.StaleTables() != nil {
		return stale("the data path did not detach the mirror in time, so there is no snapshot: try again")
	}
	return t.g.Edit(ctx, why, false, records.EditEach(t.Taken, func(_ *recordpb.Group, v *recordpb.Volume) error {
		v.Snapshot.Phase = 0
		return nil
	}))
}

// NewBatch binds a batch to this group.
func (g *Group) NewBatch(b Batch) *Batch {
	b.g = g
	return &b
}
