package layout

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A selection is a part of a group.
type selection struct {
	g              *recordpb.Group
	disks, volumes map[string]bool // by name
}

// Unload takes volumes, volume sets and disks out of g, and returns them. A volume brings its disks, and a disk its
// volumes. What else would have to go along is refused, unless expand.
func Unload(g *recordpb.Group, objects []string, expand bool) (cargo *recordpb.Group, err error) {
	s := selection{g, map[string]bool{}, map[string]bool{}}
	for _, name := range objects {
		if err := s.add(name); err != nil {
			return nil, err
		}
	}
	for why := s.widen(); why != ""; why = s.widen() {
		if !expand {
			return nil, fmt.Errorf("%w: %s. Name that too, or take all of it with --expand; holdfast volume move "+
				"separates volumes that share a disk", ErrInvalid, why)
		}
	}
	if err := Portable(g, func(v *recordpb.Volume) bool { return s.volumes[v.Name] }); err != nil {
		return nil, err
	}
	switch len(s.disks) {
	case 0:
		return nil, fmt.Errorf("%w: name the volumes or disks that leave group %s", ErrInvalid, g.Name)
	case len(g.Disks):
		return nil, fmt.Errorf("%w: group %s would have no disk left: use holdfast dg join or holdfast dg rename",
			ErrInvalid, g.Name)
	}
	return s.unload(), nil
}

// UnloadAll returns all of g, and leaves it only its disks: a group can't record anything without them.
func UnloadAll(g *recordpb.Group) (cargo *recordpb.Group) {
	cargo = emptyCargo(g)
	cargo.Disks = proto.CloneOf(g).Disks
	cargo.Volumes, cargo.VolumeSets, cargo.Tasks = g.Volumes, g.VolumeSets, g.Tasks
	g.Volumes, g.VolumeSets, g.Tasks = nil, nil, nil
	divideSchedules(g, cargo)
	return cargo
}

func emptyCargo(g *recordpb.Group) *recordpb.Group {
	return &recordpb.Group{
		Level: g.Level, Generation: g.Generation, NoAutoimport: g.NoAutoimport, EvacuateFailing: g.EvacuateFailing,
		SiteConsistent: g.SiteConsistent,
	}
}

func (s selection) add(name string) error {
	g := s.g
	v := Find(g, name)
	d, _ := find(g, name)
	set := slices.IndexFunc(g.VolumeSets, func(x *recordpb.VolumeSet) bool { return x.Name == name })
	switch {
	case d != nil && (v != nil || set >= 0):
		return fmt.Errorf("%w: %s names a disk and something else: rename the disk with holdfast dg set-disk",
			ErrInvalid, name)
	case d != nil:
		s.disks[name] = true
		for _, v := range g.Volumes {
			if UsesDisk(v, d.Id) {
				s.volumes[v.Name] = true
			}
		}
	case v != nil:
		s.addVolume(v)
	case set >= 0:
		for _, name := range g.VolumeSets[set].Volumes {
			s.addVolume(Find(g, name))
		}
	default:
		return fmt.Errorf("%w: group %s has no volume, volume set or disk %q; holdfast dg show %[2]s lists them",
			ErrInvalid, g.Name, name)
	}
	return nil
}

func (s selection) addVolume(v *recordpb.Volume) {
	s.volumes[v.Name] = true
	walk(v, func(sd *recordpb.Subdisk) { s.disks[nameOf(s.g, sd.Disk)] = true })
	if log := ByID(s.g, v.Tracking.GetLog()); log != nil {
		s.addVolume(log)
	}
}

// widen the selection by one object that can't stay behind, and say why; "": there is none.
func (s selection) widen() string {
	if why := s.widenBySnapshots(); why != "" {
		return why
	}
	for _, v := range s.g.Volumes {
		for _, d := range s.g.Disks {
			switch {
			case s.volumes[v.Name] == s.disks[d.Name] || !UsesDisk(v, d.Id):
			case v.Log && len(Served(s.g, v)) == 0 && !s.volumes[v.Name]: // it is about to go by itself
				s.volumes[v.Name] = true
				return s.widen()
			case s.volumes[v.Name]:
				s.disks[d.Name] = true
				return fmt.Sprintf("volume %s would be torn apart: it also lies on disk %s", v.Name, d.Name)
			default:
				s.volumes[v.Name] = true
				return fmt.Sprintf("disk %s also holds volume %s", d.Name, v.Name)
			}
		}
	}
	for _, set := range s.g.VolumeSets {
		for _, name := range set.Volumes {
			if s.hasSet(set) && !s.volumes[name] {
				s.volumes[name] = true
				return fmt.Sprintf("volume set %s also has volume %s", set.Name, name)
			}
		}
	}
	return ""
}

func (s selection) hasSet(set *recordpb.VolumeSet) bool {
	return slices.ContainsFunc(set.Volumes, func(name string) bool { return s.volumes[name] })
}

func (s selection) unload() *recordpb.Group {
	g, cargo := s.g, emptyCargo(s.g)
	cargo.Disks = extract(&g.Disks, func(d *recordpb.Disk) bool { return s.disks[d.Name] })
	cargo.Volumes = extract(&g.Volumes, func(v *recordpb.Volume) bool { return s.volumes[v.Name] })
	cargo.VolumeSets = extract(&g.VolumeSets, s.hasSet)
	cargo.Tasks = extract(&g.Tasks, func(t *recordpb.Task) bool { return s.volumes[t.Volume] })
	divideSchedules(g, cargo)
	pruneRules(g)
	pruneRules(cargo)
	return cargo
}

// extract from a list what goes.
func extract[T any](list *[]T, goes func(T) bool) []T {
	gone := slices.DeleteFunc(slices.Clone(*list), func(x T) bool { return !goes(x) })
	*list = slices.DeleteFunc(*list, goes)
	return gone
}

// Load a cargo into g.
func Load(g, cargo *recordpb.Group) {
	cargo = proto.CloneOf(cargo)
	g.Disks = merge(g.Disks, cargo.Disks, (*recordpb.Disk).GetName)
	g.Volumes = merge(g.Volumes, cargo.Volumes, (*recordpb.Volume).GetName)
	g.VolumeSets = merge(g.VolumeSets, cargo.VolumeSets, (*recordpb.VolumeSet).GetName)
	g.Tasks = merge(g.Tasks, cargo.Tasks, (*recordpb.Task).GetVolume)
	g.Schedules = merge(g.Schedules, uniteSchedules(g, cargo), (*recordpb.Schedule).GetName)
}

func merge[T any](a, b []T, name func(T) string) []T {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(x, y T) int { return strings.Compare(name(x), name(y)) })
	return all
}

// Fits says why a group can't take a cargo.
func Fits(g, cargo *recordpb.Group) error {
	g = proto.CloneOf(g)
	g.Transfer = nil
	Load(g, cargo)
	if err := errors.Join(Check(g), distinctSchedules(g)); err != nil {
		return fmt.Errorf("group %s with what moves there: %w; rename one of the two", g.Name, err)
	}
	return nil
}

// transfer: nothing may get in the way of one that has begun.
func (c *checker) transfer() {
	switch g, t := c.group, c.group.Transfer; {
	case t == nil:
	case t.Cargo == nil:
		c.errorf("the transfer of group %s names nothing to move", g.Name)
	case bytes.Equal(t.Target, g.Id):
		c.say(Fits(g, t.Cargo))
	case t.Join && (len(g.Volumes) > 0 || len(g.Disks) != len(t.Cargo.Disks)):
		c.errorf("group %s is joining group %s: holdfast dg recover %[1]s completes that", g.Name, t.TargetName)
	}
}
