package diskgroup

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// MaxLevel of the format that this release knows. docs/formats/volume-disk.md lists the levels.
const MaxLevel = terms.MaxDiskGroupLevel

const maxAction = 500

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,62}$`)

// CheckName of a disk, group, volume or volume set.
func CheckName(what, name string) error {
	if !namePattern.MatchString(name) {
		return fmt.Errorf("%s %q: a name has 1 to 63 letters, digits, '_', '-' and '.', and begins with a letter, a digit or '_'", what, name)
	}
	return nil
}

// Check says everything that is wrong with a configuration in itself: names and identities
// that are there twice, pieces on disks that are not in the group, outside of them, or on top of each other.
func Check(g *recordpb.Group) error {
	var errs []error
	add := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	add(CheckName("group", g.GetName()))
	if ondisk.IDOf(g.GetId()).IsZero() || ondisk.IDOf(g.GetLineage()).IsZero() {
		add(errors.New("the group has no identity"))
	}
	names, disks := map[string]bool{}, map[ondisk.ID]*recordpb.Disk{}
	for _, d := range g.GetDisks() {
		add(CheckName("disk", d.GetName()))
		id := ondisk.IDOf(d.GetId())
		switch {
		case names[d.GetName()]:
			add(fmt.Errorf("disk %s is there twice", d.GetName()))
		case id.IsZero():
			add(fmt.Errorf("disk %s has no identity", d.GetName()))
		case disks[id] != nil:
			add(fmt.Errorf("disks %s and %s have one identity", disks[id].GetName(), d.GetName()))
		}
		if d.GetPublicOffset() < ondisk.MinPrivate || d.GetPublicLength() < 0 || d.GetPublicOffset() > d.GetSize() || d.GetPublicLength() > d.GetSize()-d.GetPublicOffset() {
			add(fmt.Errorf("disk %s: a public region of %d bytes at %d of %d", d.GetName(), d.GetPublicLength(), d.GetPublicOffset(), d.GetSize()))
		}
		names[d.GetName()], disks[id] = true, d
	}
	s := &space{disks: disks}
	names, ids := map[string]bool{}, map[ondisk.ID]string{}
	for _, v := range g.GetVolumes() {
		add(CheckName("volume", v.GetName()))
		if names[v.GetName()] {
			add(fmt.Errorf("volume %s is there twice", v.GetName()))
		}
		names[v.GetName()] = true
		s.volume(v, ids, 0)
	}
	sets := map[string]bool{}
	for _, set := range g.GetVolumeSets() {
		add(CheckName("volume set", set.GetName()))
		if sets[set.GetName()] {
			add(fmt.Errorf("volume set %s is there twice", set.GetName()))
		}
		sets[set.GetName()] = true
		for _, v := range set.GetVolumes() {
			if !names[v] {
				add(fmt.Errorf("volume set %s: there is no volume %s", set.GetName(), v))
			}
		}
	}
	s.overlaps()
	return errors.Join(append(errs, s.errs...)...)
}
