package layout

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// CheckReplica says what is wrong with a configuration in itself. Other sites send them, so nothing is assumed.
func CheckReplica(config *replicapb.Config) error {
	c := checker{}
	c.config(config)
	return errors.Join(c.faults...)
}

func (c *checker) config(r *replicapb.Config) {
	if err := CheckName("replica", r.GetName()); err != nil {
		c.say(err)
		return
	}
	switch {
	case len(r.Id) != 16 || r.Term == 0 || r.Version == 0 || r.MapPages < minMapPages || r.MapPages > maxMapPages:
		c.errorf("replica %s has no valid identity, version or change map", r.Name)
		return
	case len(r.Volumes) == 0:
		c.errorf("replica %s needs a volume: holdfast replica delete GROUP/%[1]s ends it", r.Name)
	case len(r.Volumes) > MaxReplicated:
		c.errorf("replica %s: the limit is %d volumes", r.Name, MaxReplicated)
	case len(r.Members) > MaxSecondaries+1:
		c.errorf("replica %s: the limit is %d Secondaries", r.Name, MaxSecondaries)
	case r.LogSize < MinLog(r.MapPages):
		c.errorf("the log of replica %s needs at least %s", r.Name, Bytes(MinLog(r.MapPages)))
	}
	names := map[string]bool{}
	for i, v := range r.Volumes {
		c.say(CheckName("volume", v.Name))
		if names[v.Name] || v.Number == 0 || i > 0 && v.Number <= r.Volumes[i-1].Number || v.Length <= 0 ||
			v.BlockSize != 512 && v.BlockSize != 4096 || v.RegionShift < minRegionShift || v.RegionShift > 62 ||
			len(v.KeyCheck) != 0 && len(v.KeyCheck) != keywrap.CheckSize {
			c.errorf("replica %s describes volume %q wrongly, or twice", r.Name, v.Name)
		}
		names[v.Name] = true
	}
	for i, m := range r.Members {
		c.contact(m.Name, m.Key, m.Addresses, 65535)
		twin := func(x *replicapb.Member) bool { return x.Name >= m.Name || bytes.Equal(x.Key, m.Key) }
		if slices.ContainsFunc(r.Members[:i], twin) {
			c.errorf("site %q is a member of replica %s already", m.Name, r.Name)
		}
	}
	for _, set := range r.Sets {
		c.say(CheckName("volume set", set.Name))
	}
	for _, p := range r.Checkpoints {
		c.say(CheckName("checkpoint", p.Name))
	}
}

// replica checks that a log and its volumes have each other.
func (c *checker) replica(v *recordpb.Volume) {
	g, log := c.group, LogOf(c.group, v)
	switch {
	case v.Replica == nil && v.Binding == nil:
		return
	case log.GetReplica() == nil:
		c.errorf("volume %s needs the log of its replica, which goes with holdfast replica delete", v.Name)
		return
	case v.Snapshot != nil || v.Cache != nil || v.Log || v.Replica != nil && (v.Binding != nil || v.Tracking != nil):
		c.errorf("volume %s can't be part of a replica: it is not an ordinary volume", v.Name)
	}
	if v.Replica == nil {
		return
	}
	config := v.Replica.Config
	if c.config(config); g.Site == nil || MemberNamed(config, g.Site.Name) == nil {
		c.errorf("group %s is not a member of replica %s", g.Name, config.GetName())
		return
	}
	for _, other := range ReplicaLogs(g) {
		o := other.Replica.Config
		if other.Name < v.Name && (o.GetName() == config.Name || bytes.Equal(o.GetId(), config.Id)) {
			c.errorf("group %s has a replica %s already", g.Name, o.GetName())
		}
	}
	if IsBunker(config, g.Site.Name) {
		return
	}
	for _, want := range config.Volumes {
		if has := BoundAs(g, v, want.Number); !v.Replica.Leaving && has.GetLength() < want.Length {
			c.errorf("replica %s needs %s of volume %s", config.Name, Bytes(want.Length), want.Name)
		}
	}
}

// tied refuses what would change a replica's volume or log at one site only.
func tied(g *recordpb.Group, v *recordpb.Volume, verb string) error {
	name := LogOf(g, v).Replica.Config.Name
	if v.Replica != nil {
		return fmt.Errorf("%w: volume %s is the log of replica %s, and can't %s: it goes with "+
			"holdfast replica delete %s/%[3]s", ErrInvalid, v.Name, name, verb, g.Name)
	}
	switch config := LogOf(g, v).Replica.Config; {
	case Configured(config, v.Binding.Number) == nil:
		return fmt.Errorf("%w: volume %s is leaving replica %s, and can't %s until this copy has caught up: see "+
			"holdfast replica status %s/%[3]s", ErrInvalid, v.Name, name, verb, g.Name)
	case len(config.Volumes) == 1:
		return fmt.Errorf("%w: volume %s belongs to replica %s, and can't %s: holdfast replica delete %s/%[3]s "+
			"on the Primary frees it", ErrInvalid, v.Name, name, verb, g.Name)
	}
	return fmt.Errorf("%w: volume %s belongs to replica %s, and can't %s: holdfast replica remove %s/%[3]s %[2]s "+
		"on the Primary frees it", ErrInvalid, v.Name, name, verb, g.Name)
}

// Portable refuses volumes that would leave the site which their replica knows.
func Portable(g *recordpb.Group, leaves func(*recordpb.Volume) bool) error {
	for _, v := range g.Volumes {
		if LogOf(g, v) != nil && leaves(v) {
			return tied(g, v, "leave its disk group")
		}
	}
	return nil
}

// changeReplicas checks what a change makes of the volumes of replicas. Every command passes here.
func changeReplicas(old, next *recordpb.Group) error {
	for _, was := range old.Volumes {
		v, log := ByID(next, was.Id), LogOf(old, was)
		if s := was.Snapshot; s.GetMark() != "" && v.GetSnapshot() != nil &&
			(v.Snapshot.Moment != s.Moment || v.Snapshot.Use != 0 && (!v.ReadOnly || v.Stopped && !was.Stopped)) {
			return fmt.Errorf("%w: snapshot %s stays as its replica has taken it: take another one", ErrInvalid, v.Name)
		}
		if log == nil || renewed(next, log) {
			continue
		}
		if verb := misuse(next, was, v, log.Replica); verb != "" {
			return tied(old, was, verb)
		}
	}
	return nil
}

// misuse is what a change must not do to a volume of a replica; "": it does nothing of that kind.
func misuse(next *recordpb.Group, was, v *recordpb.Volume, r *recordpb.Replica) string {
	fill := v.GetTracking().GetFill()
	restored := fill.GetId() != was.Tracking.GetFill().GetId() && !bytes.Equal(fill.GetFrom().GetVolume(), was.Id)
	inSet := func(set *recordpb.VolumeSet) bool { return slices.Contains(set.Volumes, was.Name) }
	switch {
	case v == nil && (was.Replica != nil && r.Leaving || r.Sponsor != ""): // Check sees to it that all go together
	case v == nil:
		return "be deleted"
	case v.Name != was.Name && !followsNames(next, v):
		return "be renamed"
	case v.Stopped && !was.Stopped:
		return "be stopped"
	case v.ReadOnly:
		return "be made read-only"
	case v.Length < was.Length:
		return "shrink"
	case fill != nil && restored && !Rewriting(v) && !Fallback(ByID(next, fill.From.GetVolume())):
		return "be restored"
	case v.Replica != nil && (v.Limits != nil || slices.ContainsFunc(next.VolumeSets, inSet)):
		return "have limits or be in a volume set"
	}
	return ""
}

// renewed: a new log has taken the place of this one. It knows that the volumes may be new, too.
func renewed(next *recordpb.Group, log *recordpb.Volume) bool {
	return ByID(next, log.Id) == nil && slices.ContainsFunc(ReplicaLogs(next), func(v *recordpb.Volume) bool {
		return v.Replica.Renewal != nil && bytes.Equal(v.Replica.Config.Id, log.Replica.Config.Id)
	})
}

// followsNames: a volume has the name that its replica's configuration gives it, or has left that configuration.
func followsNames(g *recordpb.Group, v *recordpb.Volume) bool {
	if v.Binding == nil {
		return false
	}
	want := Configured(LogOf(g, v).GetReplica().GetConfig(), v.Binding.Number)
	return want == nil || want.Name == v.Name
}
