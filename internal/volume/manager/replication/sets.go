package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// The Primary's volume sets go into the configuration, as far as the replica has their volumes. Secondaries take them
// from there: V17.

// describeSets of a group for a configuration.
func describeSets(g *recordpb.Group, c *replicapb.Config) (sets []*replicapb.VolumeSet) {
	for _, set := range g.VolumeSets {
		described := &replicapb.VolumeSet{Name: set.Name}
		for _, name := range set.Volumes {
			i := slices.IndexFunc(c.Volumes, func(v *replicapb.Volume) bool { return v.Name == name })
			if i >= 0 {
				described.Volumes = append(described.Volumes, c.Volumes[i].Number)
			}
		}
		if len(described.Volumes) > 0 {
			sets = append(sets, described)
		}
	}
	return sets
}

// membersOf a set of a configuration, by their names here.
func membersOf(next *recordpb.Group, log *recordpb.Volume, set *replicapb.VolumeSet) (names []string) {
	for _, number := range set.Volumes {
		if v := layout.BoundAs(next, log, number); v != nil && !slices.Contains(names, v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// adoptSets of a configuration, in place of those of the former one. Volumes that neither names stay where they are.
func (g *Group) adoptSets(next *recordpb.Group, log *recordpb.Volume, former, want *replicapb.Config) {
	var governed []string
	for _, set := range slices.Concat(former.Sets, want.Sets) {
		governed = append(governed, membersOf(next, log, set)...)
	}
	if len(governed) == 0 {
		return
	}
	for _, set := range next.VolumeSets {
		set.Volumes = slices.DeleteFunc(set.Volumes, func(name string) bool { return slices.Contains(governed, name) })
	}
	for _, described := range want.Sets {
		set := records.FindSet(next, described.Name)
		if set == nil {
			set = records.AddSet(next, described.Name, g.m.FreshID())
		}
		set.Volumes = append(membersOf(next, log, described), set.Volumes...)
	}
	next.VolumeSets = slices.DeleteFunc(next.VolumeSets, func(s *recordpb.VolumeSet) bool {
		return len(s.Volumes) == 0
	})
}

// tendSets gives a Secondary the sets that it lacks, as after it was enlisted.
func (r Replica) tendSets(ctx context.Context, live *replicapb.State) error {
	if live.GetRole() != roleSecondary || len(r.Config().GetSets()) == 0 || r.Record().Leaving {
		return nil
	}
	return r.g.Upkeep(ctx, "replica "+r.name+" gets the Primary's volume sets", r.editing(
		func(next *recordpb.Group, log *recordpb.Volume) error {
			r.g.adoptSets(next, log, log.Replica.Config, log.Replica.Config)
			return nil
		}))
}

// replicaOfSet is the replica that has all volumes of a set.
func (g *Group) replicaOfSet(set *recordpb.VolumeSet) (_ Replica, found bool) {
	c := g.Config()
	if len(set.GetVolumes()) == 0 {
		return Replica{}, false
	}
	log := layout.LogOf(c, layout.Find(c, set.Volumes[0]))
	outside := func(name string) bool { return layout.LogOf(c, layout.Find(c, name)) != log }
	if log == nil || log.Replica.Leaving || slices.ContainsFunc(set.Volumes, outside) {
		return Replica{}, false
	}
	return g.replicaOf(log), true
}

// ChangeSet makes an edit of a volume set. The added volumes join the set's replica, if it has one. The caller must not
// hold the lock for changes. These join the set's replica in the same change.
func (g *Group) ChangeSet(
	ctx context.Context, why records.Cause, name string, added []string, change records.Edit,
) error {
	if len(g.AllReplicas()) == 0 {
		return g.Edit(ctx, why, false, change)
	}
	defer g.m.Lock(&g.busy)()
	for _, r := range g.AllReplicas() {
		has := slices.ContainsFunc(r.Config().GetSets(), func(s *replicapb.VolumeSet) bool { return s.Name == name })
		if live := r.peek(ctx); has && live.GetRole() == roleSecondary && !r.Record().GetLeaving() {
			return r.checkPrimary(live)
		}
	}
	if _, err := g.Draft(change); err != nil {
		return err
	}
	var joining []*recordpb.Volume
	for _, name := range added {
		if v := layout.Find(g.Config(), name); v.Binding == nil {
			joining = append(joining, v)
		}
	}
	if r, found := g.replicaOfSet(records.FindSet(g.Config(), name)); found && len(joining) > 0 {
		return r.joinSet(ctx, why, name, joining, change)
	}
	if err := g.Edit(ctx, why, false, change); err != nil {
		return err
	}
	for _, r := range g.AllReplicas() {
		if r.checkPrimary(r.peek(ctx)) == nil { // if this fails, updateRecord makes up for it
			_ = r.reconfigure(ctx, why, func(*recordpb.Group, *recordpb.Volume) error { return nil })
		}
	}
	return nil
}

// joinSet replicates the volumes that a change adds to a set. A Secondary that is away creates them when it is back.
func (r Replica) joinSet(
	ctx context.Context, why records.Cause, set string, joining []*recordpb.Volume, change records.Edit,
) error {
	described := r.g.describeAll(r.Config(), joining)
	names := records.VolumeNames(joining)
	add := func(next *recordpb.Group, log *recordpb.Volume) error {
		if err := change(next); err != nil {
			return err
		}
		layout.Configure(log.Replica.Config, proto.CloneOf(&replicapb.Config{Volumes: described}).Volumes...)
		return bind(next, log, described)
	}
	err := r.proposeChange(ctx, why, &sitepb.FitRequest{Added: names}, true, add, add)
	if err == nil {
		return nil
	}
	group := r.g.Config().Name
	return refused("volume set %s is replicated, and %s can't be: %v. holdfast replica add %s %s/%s has more options; "+
		"repeat this command after it", set, records.ShortList(names), calls.ForCaller(err), r, group,
		strings.Join(names, " "+group+"/"))
}

// unreplicatedMembers says which volumes of the replica's sets no replica has.
func (r Replica) unreplicatedMembers() (conditions []string) {
	c := r.g.Config()
	for _, set := range describeSets(c, r.Config()) {
		for _, name := range records.FindSet(c, set.Name).Volumes {
			if layout.Find(c, name).GetBinding() == nil {
				conditions = append(conditions, fmt.Sprintf("volume %s of volume set %s is not replicated: holdfast "+
					"replica add %s %s/%[1]s", name, set.Name, r, c.Name))
			}
		}
	}
	return conditions
}
