package manager

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// partsOf yields the parts that have plexes, each with its volume.
func partsOf(g *recordpb.Group) iter.Seq2[*recordpb.Volume, *recordpb.Volume] {
	return func(yield func(v, part *recordpb.Volume) bool) {
		for _, v := range g.Volumes {
			for _, part := range layout.Parts(v) {
				if !yield(v, part) {
					return
				}
			}
		}
	}
}

// findPlex returns the part with an identity and its plex with a number, or nil for both.
func findPlex(g *recordpb.Group, mirror []byte, number uint32) (*recordpb.Volume, *recordpb.Plex) {
	for _, part := range partsOf(g) {
		for _, p := range part.Plexes {
			if p.Number == number && bytes.Equal(part.Id, mirror) {
				return part, p
			}
		}
	}
	return nil, nil
}

func volumeByID(g *recordpb.Group, id []byte) *recordpb.Volume { return layout.ByID(g, id) }

func disksOf(g *recordpb.Group) (ids [][]byte) {
	for _, d := range g.Disks {
		ids = append(ids, d.Id)
	}
	return ids
}

func diskByID(g *recordpb.Group, id []byte) *recordpb.Disk {
	for _, d := range g.Disks {
		if bytes.Equal(d.Id, id) {
			return d
		}
	}
	return nil
}

// diskNamed so in a group.
func diskNamed(g *recordpb.Group, name string) (*recordpb.Disk, error) {
	for _, d := range g.Disks {
		if d.Name == name {
			return d, nil
		}
	}
	return nil, notFound("group %s has no disk %s; holdfast dg show %s lists them", g.Name, name, g.Name)
}

func userOf(v *recordpb.Volume, node string) *recordpb.User {
	for _, u := range v.Users {
		if u.Node == node {
			return u
		}
	}
	return nil
}

// departed reports whether users of a group are out of the view.
func departed(g *recordpb.Group, view *v1.ClusterView) bool {
	return view != nil && slices.ContainsFunc(g.Volumes, func(v *recordpb.Volume) bool {
		return slices.ContainsFunc(v.Users, func(u *recordpb.User) bool { return memberOf(view, u.Node) == nil })
	})
}

// removedDisks are the disks that a change has taken out of the group.
func removedDisks(old, next *recordpb.Group) (ids [][]byte) {
	for _, d := range old.Disks {
		if now := diskByID(next, d.Id); !d.Removed && (now == nil || now.Removed) {
			ids = append(ids, d.Id)
		}
	}
	return ids
}

// difference between two configurations as iod sees it: tables that are new or others, and volumes that are no longer
// served.
func difference(old, next *recordpb.Group) (tables []*tablepb.Table, gone [][]byte, err error) {
	before, err := servedTables(old)
	if err != nil {
		return nil, nil, err
	}
	after, err := servedTables(next)
	if err != nil {
		return nil, nil, err
	}
	for _, t := range after {
		i := slices.IndexFunc(before, func(b *tablepb.Table) bool { return bytes.Equal(b.Volume, t.Volume) })
		if i < 0 || !sameTable(before[i], t) {
			tables = append(tables, t)
		}
	}
	for _, b := range before {
		if !slices.ContainsFunc(after, func(t *tablepb.Table) bool { return bytes.Equal(b.Volume, t.Volume) }) {
			gone = append(gone, b.Volume)
		}
	}
	return tables, gone, nil
}

// servedTables are the tables of all volumes that are not stopped and have a copy that can be read.
func servedTables(g *recordpb.Group) ([]*tablepb.Table, error) {
	var tables []*tablepb.Table
	for _, v := range g.Volumes {
		if v.Stopped || !startable(v) {
			continue
		}
		t, err := layout.Table(g, v)
		if err != nil {
			return nil, fmt.Errorf("group %s: %w", g.Name, err)
		}
		tables = append(tables, t)
	}
	return tables, nil
}

// startable reports whether each part of the volume has a complete copy.
func startable(v *recordpb.Volume) bool {
	if v.Snapshot.GetPhase() == layout.BreakingOff {
		return false
	}
	return !slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool {
		return !slices.ContainsFunc(part.Plexes, isComplete)
	})
}

// sameTable compares two tables without their generations. It also ignores the site's key, which iod does not show and
// which never changes.
func sameTable(a, b *tablepb.Table) bool {
	b = proto.CloneOf(b)
	b.Generation = a.GetGeneration()
	if b.Replica != nil {
		b.Replica.Key = a.GetReplica().GetKey()
	}
	return proto.Equal(a, b)
}

func volumesOf(tables []*tablepb.Table) (ids [][]byte) {
	for _, t := range tables {
		ids = append(ids, t.Volume)
	}
	return ids
}

func containsID(ids [][]byte, id []byte) bool {
	return slices.ContainsFunc(ids, func(x []byte) bool { return bytes.Equal(x, id) })
}

// volumesNamed returns the volumes of a group that have these names. It refuses a name that is unknown or repeated.
func volumesNamed(c *recordpb.Group, names []string) (list []*recordpb.Volume, _ error) {
	if len(names) == 0 {
		return nil, invalid("no volume is named")
	}
	for _, name := range names {
		switch v := layout.Find(c, name); {
		case v == nil:
			return nil, notFound("group %s has no volume %q; holdfast volume list %[1]s shows them", c.Name, name)
		case slices.Contains(list, v):
			return nil, invalid("volume %s is named twice", name)
		default:
			list = append(list, v)
		}
	}
	return list, nil
}

// overwrite a record in place, so that pointers to it stay valid.
func overwrite(v, with *recordpb.Volume) {
	proto.Reset(v)
	proto.Merge(v, with)
}

func dropVolume(next *recordpb.Group, v *recordpb.Volume) {
	endScrub(next, v.Name)
	next.Volumes = slices.DeleteFunc(next.Volumes, func(x *recordpb.Volume) bool { return x == v })
}

func volumeNames(volumes []*recordpb.Volume) (names []string) {
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	return names
}

// roleOf a volume, as the API has it.
func roleOf(v *recordpb.Volume) string {
	switch {
	case v.Snapshot != nil:
		return "snapshot"
	case v.Cache != nil:
		return "cache"
	case v.Log, v.Replica != nil:
		return "log"
	}
	return ""
}

// fillKind is the kind of the task that copies into a volume.
func fillKind(v *recordpb.Volume) string {
	switch from := v.Tracking.GetFill().GetFrom(); {
	case from == nil || from.Moment != 0:
		return "fill"
	case bytes.Equal(from.Volume, v.Id):
		return "reattach"
	}
	return "restore"
}

func containsVolume(volumes []*recordpb.Volume, id []byte) bool {
	return slices.ContainsFunc(volumes, func(v *recordpb.Volume) bool { return bytes.Equal(v.Id, id) })
}
