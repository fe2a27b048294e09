package records

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// VolumesNamed returns the volumes of a group that have these names. It refuses a name that is unknown or repeated.
func VolumesNamed(c *recordpb.Group, names []string) (list []*recordpb.Volume, _ error) {
	if len(names) == 0 {
		return nil, calls.Invalid.Errorf("no volume is named")
	}
	for _, name := range names {
		switch v := layout.Find(c, name); {
		case v == nil:
			return nil, calls.NotFound.Errorf("group %s has no volume %q; holdfast volume list %[1]s shows them",
				c.Name, name)
		case slices.Contains(list, v):
			return nil, calls.Invalid.Errorf("volume %s is named twice", name)
		default:
			list = append(list, v)
		}
	}
	return list, nil
}

// VolumeNames keeps the order of the volumes.
func VolumeNames(volumes []*recordpb.Volume) (names []string) {
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	return names
}

// ContainsVolume reports whether one of the volumes has this identity.
func ContainsVolume(volumes []*recordpb.Volume, id []byte) bool {
	return slices.ContainsFunc(volumes, func(v *recordpb.Volume) bool { return bytes.Equal(v.Id, id) })
}

// ContainsID reports whether an identity is in a list.
func ContainsID(ids [][]byte, id []byte) bool {
	return slices.ContainsFunc(ids, func(x []byte) bool { return bytes.Equal(x, id) })
}

// UserOf returns a node's use of a volume, or nil.
func UserOf(v *recordpb.Volume, node string) *recordpb.User {
	for _, u := range v.Users {
		if u.Node == node {
			return u
		}
	}
	return nil
}

// RoleOf a volume, as the API has it.
func RoleOf(v *recordpb.Volume) string {
	switch {
	case v.Snapshot != nil:
		return states.VolumeSnapshot
	case v.Cache != nil:
		return states.VolumeCache
	case v.Log, v.Replica != nil:
		return states.VolumeLog
	}
	return ""
}

// FillKind is the kind of the task that copies into a volume.
func FillKind(v *recordpb.Volume) string {
	switch from := v.Tracking.GetFill().GetFrom(); {
	case from == nil || from.Moment != 0:
		return "fill"
	case bytes.Equal(from.Volume, v.Id):
		return "reattach"
	}
	return "restore"
}

// Startable reports whether each part of the volume has a complete copy.
func Startable(v *recordpb.Volume) bool {
	if v.Snapshot.GetPhase() == layout.BreakingOff {
		return false
	}
	return !slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool {
		return !slices.ContainsFunc(part.Plexes, IsComplete)
	})
}

// Overwrite a record in place, so that pointers to it stay valid.
func Overwrite(v, with *recordpb.Volume) {
	proto.Reset(v)
	proto.Merge(v, with)
}

// DropVolume takes a volume and its scrub out of the records.
func DropVolume(next *recordpb.Group, v *recordpb.Volume) {
	scrub.End(next, v.Name)
	next.Volumes = slices.DeleteFunc(next.Volumes, func(x *recordpb.Volume) bool { return x == v })
}

// CheckUsable refuses a volume that users must not have.
func CheckUsable(c *recordpb.Group, v *recordpb.Volume) error {
	if why := layout.Withheld(c, v); why != "" {
		return calls.Refused.Errorf("volume %s can't be used: %s", v.Name, why)
	}
	return nil
}

// RulesOf a request, as records have them.
func RulesOf(r *v1.VolumeRules) *recordpb.Rules {
	return &recordpb.Rules{
		Layout: r.GetLayout(), Mirrors: r.GetMirrors(), Columns: r.GetColumns(), StripeUnit: r.GetStripeUnit(),
		Disks: r.GetDisks(), Apart: r.GetApart(),
	}
}

// MaxAnnotation is the length of a comment or of a tag's value in bytes: they have their place in each copy of the
// configuration, and in its history.
const MaxAnnotation = 500

// CheckAnnotations checks a comment and tags, which go into tables and onto terminals as they are.
func CheckAnnotations(comment string, tags map[string]string) error {
	check := func(what, text string) error {
		if len(text) > MaxAnnotation || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
			return calls.Invalid.Errorf("%s must be one line of printable characters, of at most %d bytes", what,
				MaxAnnotation)
		}
		return nil
	}
	if err := check("comment", comment); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		if err := cmp.Or(layout.CheckName("tag", name), check("tag "+name, tags[name])); err != nil {
			return err
		}
	}
	return nil
}

// FindSet returns the volume set with a name, or nil.
func FindSet(g *recordpb.Group, name string) *recordpb.VolumeSet {
	i := slices.IndexFunc(g.VolumeSets, func(s *recordpb.VolumeSet) bool { return s.Name == name })
	if i < 0 {
		return nil
	}
	return g.VolumeSets[i]
}

// AddSet without volumes.
func AddSet(next *recordpb.Group, name string, id []byte) *recordpb.VolumeSet {
	set := &recordpb.VolumeSet{Name: name, Id: id}
	next.VolumeSets = append(next.VolumeSets, set)
	slices.SortFunc(next.VolumeSets, func(a, b *recordpb.VolumeSet) int { return strings.Compare(a.Name, b.Name) })
	return set
}

// CheckNotInSet refuses a volume that belongs to a set.
func CheckNotInSet(c *recordpb.Group, v *recordpb.Volume) error {
	for _, set := range c.VolumeSets {
		if slices.Contains(set.Volumes, v.Name) {
			return calls.Refused.Errorf("volume %s belongs to volume set %s: take it out first", v.Name, set.Name)
		}
	}
	return nil
}

// IsDeleted reports whether a snapshot is deleted, and stays only for its own snapshots.
func IsDeleted(v *recordpb.Volume) bool { return v.Snapshot.GetPhase() == layout.Deleted }
