package manager

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func disksOf(g *recordpb.Group) (ids [][]byte) {
	for _, d := range g.Disks {
		ids = append(ids, d.Id)
	}
	return ids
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

// departed reports whether users of a group are out of the view.
func departed(g *recordpb.Group, view *v1.ClusterView) bool {
	return view != nil && slices.ContainsFunc(g.Volumes, func(v *recordpb.Volume) bool {
		return slices.ContainsFunc(v.Users, func(u *recordpb.User) bool { return core.MemberOf(view, u.Node) == nil })
	})
}

// removedDisks are the disks that a change has taken out of the group.
func removedDisks(old, next *recordpb.Group) (ids [][]byte) {
	for _, d := range old.Disks {
		if now := layout.DiskByID(next, d.Id); !d.Removed && (now == nil || now.Removed) {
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
		if v.Stopped || !records.Startable(v) {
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
