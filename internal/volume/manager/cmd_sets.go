package manager

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s volumeService) ListSets(_ context.Context, q *v1.ListVolumeSetsRequest) (*v1.ListVolumeSetsResponse, error) {
	m := &v1.ListVolumeSetsResponse{}
	for _, g := range s.imported() {
		if c := g.Config(); q.Group == "" || q.Group == c.Name {
			for _, set := range c.VolumeSets {
				m.Sets = append(m.Sets, setInfo(c, set))
			}
		}
	}
	return m, nil
}

func setInfo(g *recordpb.Group, set *recordpb.VolumeSet) *v1.VolumeSetInfo {
	return &v1.VolumeSetInfo{Group: g.Name, Name: set.GetName(), Volumes: set.GetVolumes()}
}

// groupOfSet splits GROUP/SET.
func (m *Manager) groupOfSet(set string) (*group, string, error) {
	group, name, ok := strings.Cut(set, "/")
	if !ok {
		return nil, "", invalid("%q lacks its group: write GROUP/%s", set, set)
	}
	g, err := m.group(group)
	return g, name, err
}

func (s volumeService) ChangeSet(
	ctx context.Context, q *v1.ChangeVolumeSetRequest,
) (*v1.ChangeVolumeSetResponse, error) {
	g, name, err := s.groupOfSet(q.Set)
	if err != nil {
		return nil, err
	}
	info := &v1.VolumeSetInfo{}
	why := records.ByCaller(ctx, "volume set "+name)
	err = g.replicas.ChangeSet(ctx, why, name, q.Add, func(next *recordpb.Group) error {
		set := records.FindSet(next, name)
		if set == nil {
			if err := layout.CheckName("volume set", name); err != nil {
				return err
			}
			if len(q.Add) == 0 {
				return notFound("group %s has no volume set %s; holdfast volset list shows them", next.Name, name)
			}
			set = records.AddSet(next, name, s.newID())
		}
		for _, v := range q.Add {
			if layout.Find(next, v) == nil {
				return notFound("group %s has no volume %s; holdfast volume list %s shows them", next.Name, v,
					next.Name)
			}
			for _, other := range next.VolumeSets {
				if slices.Contains(other.Volumes, v) {
					return refused("volume %s belongs to volume set %s already", v, other.Name)
				}
			}
			set.Volumes = append(set.Volumes, v)
		}
		for _, v := range q.Remove {
			i := slices.Index(set.Volumes, v)
			if i < 0 {
				return notFound("volume set %s has no volume %s", name, v)
			}
			set.Volumes = slices.Delete(set.Volumes, i, i+1)
		}
		if len(set.Volumes) == 0 {
			next.VolumeSets = slices.DeleteFunc(next.VolumeSets, func(s *recordpb.VolumeSet) bool { return s == set })
		}
		info = setInfo(next, set)
		return nil
	})
	return &v1.ChangeVolumeSetResponse{Set: info}, err
}

func (s volumeService) RunSet(ctx context.Context, q *v1.RunVolumeSetRequest) (*v1.RunVolumeSetResponse, error) {
	g, name, err := s.groupOfSet(q.Set)
	if err != nil {
		return nil, err
	}
	action := "volume set start "
	if q.Stop {
		action = "volume set stop "
	}
	err = g.Edit(ctx, records.ByCaller(ctx, action+name), q.Force, func(next *recordpb.Group) error {
		set := records.FindSet(next, name)
		if set == nil {
			return notFound("group %s has no volume set %s; holdfast volset list shows them", next.Name, name)
		}
		for _, v := range set.Volumes {
			x := layout.Find(next, v)
			if q.Stop {
				x.Stopped = true
			} else if err := g.StartVolume(next, x, false); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	m := &v1.RunVolumeSetResponse{}
	for _, v := range records.FindSet(g.Config(), name).GetVolumes() {
		m.Volumes = append(m.Volumes, s.info(ctx, g, v))
	}
	return m, nil
}
