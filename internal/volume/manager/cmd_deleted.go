package manager

import (
	"cmp"
	"context"
	"encoding/hex"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// deletedInfo is nil if d is.
func deletedInfo(c *recordpb.Group, d *recordpb.DeletedVolume) *v1.DeletedVolumeInfo {
	if d == nil {
		return nil
	}
	return &v1.DeletedVolumeInfo{
		Group: c.Name, Name: d.Volume.Name, Id: hex.EncodeToString(d.Volume.Id), Size: d.Volume.Length,
		Deleted: d.Cause.GetTime(), By: d.Cause.GetActor(), Until: timestamppb.New(keptUntil(d)),
	}
}

func (s volumeService) ListDeleted(
	ctx context.Context, q *v1.ListDeletedVolumesRequest,
) (*v1.ListDeletedVolumesResponse, error) {
	r := &v1.ListDeletedVolumesResponse{}
	groups := s.imported()
	if q.Group != "" {
		g, err := s.group(q.Group)
		if err != nil {
			return nil, err
		}
		groups = []*group{g}
	}
	for _, g := range groups {
		for _, d := range g.Config().Deleted {
			r.Volumes = append(r.Volumes, deletedInfo(g.Config(), d))
		}
	}
	if q.Group == "" {
		r.Volumes = append(r.Volumes, s.cluster.deletedElsewhere(ctx)...)
	}
	return r, nil
}

// deletedElsewhere are those of shared groups that other nodes have, as far as these answer.
func (c *cluster) deletedElsewhere(ctx context.Context) (list []*v1.DeletedVolumeInfo) {
	groups, _ := c.SharedGroups(ctx)
	for _, g := range groups {
		if to := c.OtherMaster(g); to != nil {
			q := &v1.ListDeletedVolumesRequest{Group: g.Config.Name}
			if r, err := c.Forward(ctx, to, q, calls.PeerTimeout); err == nil {
				list = append(list, r.(*v1.ListDeletedVolumesResponse).Volumes...)
			}
		}
	}
	return list
}

// findDeleted returns all that "GROUP/VOLUME" or "GROUP/IDENTITY" stands for.
func (m *Manager) findDeleted(full string) (*group, []*recordpb.DeletedVolume, error) {
	groupName, name, ok := strings.Cut(full, "/")
	if !ok {
		return nil, nil, invalid("%q lacks its group: write GROUP/%[1]s", full)
	}
	g, err := m.group(groupName)
	if err != nil {
		return nil, nil, err
	}
	found := records.DeletedWhere(g.Config(), func(d *recordpb.DeletedVolume) bool {
		return d.Volume.Name == name || hex.EncodeToString(d.Volume.Id) == name
	})
	if len(found) == 0 {
		return nil, nil, notKept(g.Config(), name)
	}
	return g, found, nil
}

func notKept(c *recordpb.Group, name string) error {
	return notFound("disk group %s keeps no deleted volume %s: holdfast volume list --deleted shows those that it "+
		"keeps, and holdfast dg history %[1]s what has happened", c.Name, name)
}

// Undelete returns a volume as stopped, and then starts it. So it is safe even if it can't be served now.
func (s volumeService) Undelete(ctx context.Context, q *v1.UndeleteVolumeRequest) (*v1.UndeleteVolumeResponse, error) {
	g, found, err := s.findDeleted(q.Volume)
	if err != nil {
		return nil, err
	}
	if len(found) > 1 {
		return nil, refused("%d deleted volumes had the name %s: write %s/IDENTITY; holdfast volume list --deleted "+
			"shows them", len(found), q.Volume, g.Config().Name)
	}
	was := found[0].Volume
	name := cmp.Or(q.NewName, was.Name)
	if err := layout.CheckName("volume", name); err != nil {
		return nil, err
	}
	err = g.Edit(ctx, records.ByCaller(ctx, "volume undelete "+name), false, func(next *recordpb.Group) error {
		d := deletedByID(g.stillDeleted(next), was.Id)
		if d == nil {
			return notKept(next, was.Name)
		}
		if layout.Find(next, name) != nil {
			return refused("group %s has a volume %s already: choose another name with --as", next.Name, name)
		}
		d.Volume.Name = name
		d.Volume.Stopped = true
		next.Volumes = append(next.Volumes, d.Volume)
		next.Deleted = records.DeletedWhere(next, func(other *recordpb.DeletedVolume) bool { return other != d })
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !was.Stopped {
		full := g.Config().Name + "/" + name
		err = calls.RetryTransient(ctx, s.Scheduler, func() error {
			_, err := s.Start(ctx, &v1.StartVolumeRequest{Volume: full})
			return err
		})
		if err != nil {
			return nil, refused("volume %s is back, and needs holdfast volume start %[1]s: %v", full,
				calls.ForCaller(err))
		}
	}
	return &v1.UndeleteVolumeResponse{Volume: s.info(ctx, g, name)}, nil
}

func (s volumeService) Purge(ctx context.Context, q *v1.PurgeVolumeRequest) (*v1.PurgeVolumeResponse, error) {
	g, found, err := s.findDeleted(q.Volume)
	if err != nil {
		return nil, err
	}
	if err := g.purge(ctx, "volume purge "+found[0].Volume.Name, found); err != nil {
		return nil, err
	}
	for _, d := range found {
		g.ReclaimFreed(ctx, d.Volume)
	}
	return &v1.PurgeVolumeResponse{}, nil
}

// purge deleted volumes for a command.
func (g *group) purge(ctx context.Context, action string, list []*recordpb.DeletedVolume) error {
	defer g.m.Lock(&g.change)()
	return g.giveUp(ctx, records.ByCaller(ctx, action), list)
}
