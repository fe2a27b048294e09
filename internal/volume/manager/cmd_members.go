package manager

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// newDiskRecords makes records of "PATH" or "NAME=PATH" for a group that has some already. Names that are not given are
// group01, group02 ….
func (m *Manager) newDiskRecords(
	ctx context.Context, group *recordpb.Group, have []*recordpb.Disk, args []string, init bool,
) ([]*recordpb.Disk, error) {
	var out []*recordpb.Disk
	taken := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(have, out), func(d *recordpb.Disk) bool { return d.Name == name })
	}
	scan := m.set.Scan(ctx)
	for _, arg := range args {
		name, path, named := strings.Cut(arg, "=")
		if !named || strings.Contains(name, "/") {
			name = ""
			path = arg
		}
		if node := nodeOf(path); node != "" && node == m.cluster.Node() { // as another node's disk list names it
			path = strings.TrimPrefix(path, node+":")
		}
		path = m.Machine.Resolve(path)
		i := slices.IndexFunc(scan.Devices, func(d *session.Device) bool { return d.Path == path })
		var device *session.Device
		record := rehearsal.Of(ctx).DiskAt(path)
		switch {
		case record != nil:
		case i >= 0 && scan.Devices[i].Err == nil:
			device = scan.Devices[i]
		case session.Remote(path):
			return nil, m.cluster.notShared(path)
		case init:
			d, err := m.prepare(ctx, path, false, 0, 0)
			if err != nil {
				return nil, err
			}
			device = d
		default:
			return nil, m.notScanned(ctx, path, ", or --init here")
		}
		if record == nil && device.Taken() && device.GroupID() != ondisk.IDOf(group.Id) {
			return nil, refused("%s: %v, %s", path, session.ErrMember, device.GetGroupName())
		}
		for n := 1; name == ""; n++ {
			if next := fmt.Sprintf("%.60s%02d", group.Name, n); !taken(next) {
				name = next
			}
		}
		if taken(name) {
			return nil, refused("the group has a disk %s already", name)
		}
		if record == nil {
			record = m.cluster.diskRecord(device, name)
		}
		record.Name = name
		out = append(out, record)
	}
	return out, nil
}

// checkNewDisks refuses disks that the group has already. The disk called place may take its own place.
func checkNewDisks(g *recordpb.Group, place string, members []*recordpb.Disk) error {
	for _, m := range members {
		for _, d := range g.Disks {
			if bytes.Equal(d.Id, m.Id) && d.Name != place {
				return refused("%s is disk %s of group %s already", m.LastPath, d.Name, g.Name)
			}
		}
	}
	return nil
}

func (s groupService) AddDisk(ctx context.Context, q *v1.AddDiskRequest) (*v1.AddDiskResponse, error) {
	defer s.Lock(&s.admin)()
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	if err := checkDomains(q.Domains); err != nil {
		return nil, err
	}
	members, err := s.newDiskRecords(ctx, g.Config(), g.Config().Disks, q.Disks, q.Init)
	if err == nil {
		err = checkNewDisks(g.Config(), "", members)
	}
	if err != nil {
		return nil, err
	}
	why := records.ByCaller(ctx, "dg add-disk")
	if g, err = g.admitNewDisks(ctx, members, why); err != nil {
		return nil, err
	}
	err = g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		for _, d := range members {
			d.Domains = slices.Compact(slices.Sorted(slices.Values(append(d.Domains, q.Domains...))))
		}
		next.Disks = append(next.Disks, members...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	m := &v1.AddDiskResponse{}
	for _, d := range members {
		m.Disks = append(m.Disks, s.diskInfo(ctx, g, d.Name))
	}
	return m, nil
}

func (m *Manager) diskInfo(ctx context.Context, g *group, name string) *v1.DiskInfo {
	scan := m.set.Scan(ctx)
	g.applyScan(ctx, scan, g.Config())
	for _, d := range m.diskInfos(scan) {
		if d.Group == g.Config().Name && d.Name == name {
			return d
		}
	}
	return nil
}

// checkDomains are "KIND=NAME"; "" is none.
func checkDomains(list []string) error {
	for _, d := range list {
		kind, name, _ := strings.Cut(d, "=")
		if d != "" && cmp.Or(layout.CheckName("domain", kind), layout.CheckName("domain", name)) != nil {
			return invalid("domain %q: write KIND=NAME, such as host=n1 or rack=7", d)
		}
	}
	return nil
}

func (s groupService) SetDisk(ctx context.Context, q *v1.SetDiskRequest) (*v1.SetDiskResponse, error) {
	if err := checkDomains(q.Domains); err != nil {
		return nil, err
	}
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	name := q.Disk
	err = g.Edit(ctx, records.ByCaller(ctx, "dg set-disk "+name), false, func(next *recordpb.Group) error {
		d, err := diskNamed(next, name)
		if err != nil {
			return err
		}
		if q.Spare != nil {
			d.Spare = *q.Spare
		}
		if q.Reserve != nil {
			d.Reserve = *q.Reserve
		}
		if q.Failing != nil {
			if *q.Failing {
				return invalid("a disk can't be marked as failing by hand; Holdfast detects that itself")
			}
			d.Failing, g.disk(d.Id).suspicion = false, suspicion{}
		}
		if q.NewName != nil {
			name = *q.NewName
			layout.RenameDisk(next, d, name)
		}
		if len(q.Domains) > 0 {
			d.Domains = slices.Sorted(slices.Values(slices.DeleteFunc(q.Domains,
				func(s string) bool { return s == "" })))
		}
		if q.Tier != nil {
			if err := g.setTier(ctx, d, *q.Tier); err != nil {
				return err
			}
		}
		if q.TakeBack {
			return adoptLayout(next)(layout.GoHome(next, d.Name))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &v1.SetDiskResponse{Disk: s.diskInfo(ctx, g, name)}, nil
}

func (s groupService) RemoveDisk(ctx context.Context, q *v1.RemoveDiskRequest) (*v1.RemoveDiskResponse, error) {
	defer s.Lock(&s.admin)()
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	err = g.Edit(ctx, records.ByCaller(ctx, "dg remove-disk "+q.Disk), false, func(next *recordpb.Group) error {
		d, err := diskNamed(next, q.Disk)
		if err != nil {
			return err
		}
		if q.Evacuate && slices.ContainsFunc(next.Volumes,
			func(v *recordpb.Volume) bool { return layout.UsesDisk(v, d.Id) }) {
			return adoptLayout(next)(layout.Evacuate(g.withZones(next), d.Name, g.isOpen))
		}
		var users []string
		for _, v := range next.Volumes {
			if !layout.UsesDisk(v, d.Id) {
				continue
			}
			users = append(users, v.Name)
			for _, part := range layout.Parts(v) {
				g.detachPlexes(next, part, func(x *recordpb.Disk) bool { return x == d || !g.isPresent(x) })
			}
			if q.KeepName && slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool {
				return slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool {
					return p.State == records.PlexActive && layout.PlexUses(p, d.Id)
				})
			}) {
				return refused("volume %s has its last complete copy on disk %s", v.Name, d.Name)
			}
		}
		if len(users) > 0 && !q.KeepName {
			return refused("volumes use disk %s: %s. With --evacuate they are copied to other disks first; with "+
				"--keep-name the disk is removed anyway, and another device can take its place", d.Name,
				strings.Join(users, ", "))
		}
		if len(users) > 0 {
			d.Removed = true
			return nil
		}
		if len(next.Disks) == 1 {
			return refused("disk %s is the last one: holdfast dg destroy %s", d.Name, next.Name)
		}
		next.Disks = slices.DeleteFunc(next.Disks, func(x *recordpb.Disk) bool { return x == d })
		return nil
	})
	g.applyScan(ctx, s.set.Scan(ctx), g.Config())
	return &v1.RemoveDiskResponse{}, err
}

// fitToReplace prepares a disk again if it keeps more for records than the old one, as a larger device does. old may be
// nil.
func (m *Manager) fitToReplace(ctx context.Context, d, old *recordpb.Disk) (*recordpb.Disk, error) {
	if old == nil || d.PublicOffset <= old.PublicOffset {
		return d, nil
	}
	if node, path, _ := strings.Cut(d.LastPath, ":"); session.Remote(d.LastPath) {
		return nil, refused("%s is larger than disk %s, and must be prepared again: repeat the command on node %s, "+
			"with the path %s", d.LastPath, old.Name, node, path)
	}
	device, err := m.prepare(ctx, d.LastPath, false, 0, old.PublicOffset)
	if err != nil {
		return nil, err
	}
	return m.cluster.diskRecord(device, d.Name), nil
}

func (s groupService) ReplaceDisk(ctx context.Context, q *v1.ReplaceDiskRequest) (*v1.ReplaceDiskResponse, error) {
	defer s.Lock(&s.admin)()
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	old, err := diskNamed(g.Config(), q.Disk)
	if err != nil {
		return nil, err
	}
	members, err := s.newDiskRecords(ctx, g.Config(), nil, []string{q.Path}, q.Init)
	if err == nil {
		err = checkNewDisks(g.Config(), q.Disk, members)
	}
	if err != nil {
		return nil, err
	}
	if members[0], err = s.fitToReplace(ctx, members[0], old); err != nil {
		return nil, err
	}
	why := records.ByCaller(ctx, "dg replace-disk "+q.Disk)
	if g, err = g.admitNewDisks(ctx, members, why); err != nil {
		return nil, err
	}
	var lost []string
	before := g.Config()
	exchange := func(next *recordpb.Group) error {
		old, err := diskNamed(next, q.Disk)
		if err != nil {
			return err
		}
		if g.isPresent(old) {
			err := adoptLayout(next)(layout.Exchange(g.withZones(next), old.Name, members[0], g.isOpen))
			if !errors.Is(err, layout.ErrNoSpace) {
				return err
			}
		}
		changed, gone, err := layout.ReplaceDisk(next, q.Disk, members[0])
		if err != nil {
			return err
		}
		if len(gone) > 0 && !q.Force {
			return refused("these volumes have no other complete copy: %s. Bring the old disk back, or give them up "+
				"with --force%s", strings.Join(gone, ", "), g.replicas.RepairAdvice(old))
		}
		lost = gone
		next.Disks = changed.Disks
		next.Volumes = changed.Volumes
		return nil
	}
	notes, err := g.replicas.ReplaceDisk(ctx, why, old, exchange)
	if err != nil {
		return nil, err
	}
	notes = append(notes, rehearsal.CopiesBroughtTogether(before, g.Config(), "has")...)
	notes = append(notes, g.zoneWarnings(before, g.Config())...)
	m := &v1.ReplaceDiskResponse{Disk: s.diskInfo(ctx, g, q.Disk), Lost: lost, Notes: notes}
	if d := layout.DiskByID(g.Config(), old.Id); d.GetLeaving() {
		m.Former = d.Name
	}
	return m, nil
}
