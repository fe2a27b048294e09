package layout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The tiers of disks.
const (
	Fast = "fast"
	Slow = "slow"
)

// KnownTier of a disk; "": nobody has said.
func KnownTier(d *recordpb.Disk) string { return cmp.Or(d.Tier, d.DeviceTier) }

func isFast(d *recordpb.Disk) bool { return KnownTier(d) == Fast }

// TierName is [Fast] or [Slow].
func TierName(fast bool) string {
	if fast {
		return Fast
	}
	return Slow
}

// A Pool is the volumes that share a policy: one volume, or those of a set that have none of their own.
type Pool struct {
	// Name of the volume, or of the set.
	Name    string
	Set     bool
	Volumes []*recordpb.Volume
	// Policy is nil if there is none.
	Policy *recordpb.TierPolicy
}

// Tierable reports whether users' requests reach disks of the volume's own, so that it has a heat.
func Tierable(v *recordpb.Volume) bool {
	return len(v.Plexes) > 0 && !v.Log && v.Cache == nil && v.Replica == nil
}

// PoolOf a volume.
func PoolOf(g *recordpb.Group, v *recordpb.Volume) Pool {
	for _, set := range g.VolumeSets {
		if v.TierPolicy == nil && set.TierPolicy != nil && slices.Contains(set.Volumes, v.Name) {
			return PoolOfSet(g, set)
		}
	}
	return Pool{Name: v.Name, Volumes: []*recordpb.Volume{v}, Policy: v.TierPolicy}
}

// PoolOfSet leaves out the volumes that have a policy of their own.
func PoolOfSet(g *recordpb.Group, set *recordpb.VolumeSet) Pool {
	p := Pool{Name: set.Name, Set: true, Policy: set.TierPolicy}
	for _, name := range set.Volumes {
		if v := Find(g, name); v != nil && v.TierPolicy == nil && Tierable(v) {
			p.Volumes = append(p.Volumes, v)
		}
	}
	return p
}

// Pools of a group that have a policy.
func Pools(g *recordpb.Group) (all []Pool) {
	for _, v := range g.Volumes {
		if v.TierPolicy != nil && Tierable(v) {
			all = append(all, PoolOf(g, v))
		}
	}
	for _, set := range g.VolumeSets {
		if set.TierPolicy != nil {
			all = append(all, PoolOfSet(g, set))
		}
	}
	return all
}

// keptFast are those of some disks that are kept for policies: the fast ones, unless the rules name them or leave no
// other.
func keptFast(g *recordpb.Group, rules []string, disks []*disk) []*disk {
	if len(Pools(g)) == 0 || !slices.ContainsFunc(disks, func(d *disk) bool { return !isFast(d.record) }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(disks), func(d *disk) bool {
		return !isFast(d.record) || slices.Contains(rules, d.record.Name)
	})
}

// eligible disks for new space are the allowed ones that are not kept for policies.
func (s *space) eligible(g *recordpb.Group, rules []string) ([]*disk, error) {
	disks, err := s.allowed(g, rules)
	kept := keptFast(g, rules, disks)
	s.keptFast = s.keptFast || len(kept) > 0
	return slices.DeleteFunc(disks, func(d *disk) bool { return slices.Contains(kept, d) }), err
}

// growSlow keeps a volume with a policy from growing on the fast disks that it has.
func (s *space) growSlow(g *recordpb.Group, v *recordpb.Volume) {
	if PoolOf(g, v).Policy == nil {
		return
	}
	for _, d := range keptFast(g, v.Rules.GetDisks(), s.disks) {
		d.free, s.keptFast = nil, true
	}
}

// explain a refusal that fast disks could have prevented.
func (s *space) explain(err error) error {
	if s.keptFast && errors.Is(err, ErrNoSpace) {
		return fmt.Errorf("%w; fast disks are kept for the group's tier policies, unless a volume's --disks name them",
			err)
	}
	return err
}

// onMainTier are those of some disks that have the tier on which most of a plex lies.
func (s *space) onMainTier(p *recordpb.Plex, disks []*disk) []*disk {
	fast, slow := s.tierBytes(p)
	return slices.DeleteFunc(slices.Clone(disks), func(d *disk) bool { return isFast(d.record) != (fast > slow) })
}

func (s *space) tierBytes(p *recordpb.Plex) (fast, slow int64) {
	walkPlex(p, func(sd *recordpb.Subdisk) {
		if isFast(s.disk(sd.Disk).record) {
			fast += sd.Length
		} else {
			slow += sd.Length
		}
	})
	return fast, slow
}

// disk of a subdisk. Records that have passed [Check] name no other than their group has.
func (s *space) disk(id []byte) *disk {
	return s.disks[slices.IndexFunc(s.disks, func(d *disk) bool { return d.id() == string(id) })]
}
