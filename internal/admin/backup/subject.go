package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A Node is the machine on which a command runs.
type Node struct {
	admin.Session
	// RunDir has the sockets of its daemons.
	RunDir string
}

// A subject is what one backup holds: volumes of one disk group, which may be those of a service.
type subject struct {
	service, group string
	// volumes are sorted by name. The first one has the tags of a schedule.
	volumes []*v1.VolumeInfo
}

// findSubject takes the name of one service, or those of volumes as GROUP/VOLUME.
func findSubject(ctx context.Context, a admin.Session, names []string) (*subject, error) {
	s := &subject{}
	if len(names) == 1 && !strings.Contains(names[0], "/") {
		s.service = names[0]
		return s, s.findService(ctx, a)
	}
	for _, name := range names {
		if !strings.Contains(name, "/") {
			return nil, failure.Usage("name one service, or volumes as GROUP/VOLUME")
		}
		v, err := showVolume(ctx, a, name)
		switch {
		case err != nil:
			return nil, err
		case v.GetRole() != "":
			return nil, failure.Usage("%s is a %s: name an ordinary volume", name, v.GetRole())
		case cmp.Or(s.group, v.GetGroup()) != v.GetGroup():
			return nil, failure.Usage("one backup has the volumes of one disk group: make one for each")
		case named.Find(s.volumes, v.GetName()) != nil:
			return nil, failure.Usage("%s is named twice", name)
		}
		s.group, s.volumes = v.GetGroup(), append(s.volumes, v)
	}
	if len(s.volumes) == 0 {
		return nil, failure.Usage("name a service, or volumes as GROUP/VOLUME")
	}
	slices.SortFunc(s.volumes, func(a, b *v1.VolumeInfo) int { return strings.Compare(a.GetName(), b.GetName()) })
	return s, nil
}

func (s *subject) findService(ctx context.Context, a admin.Session) error {
	s.group = s.service
	list, err := operation.Ask[v1.ListVolumesResponse](ctx, a.Volumes, &v1.ListVolumesRequest{Group: s.group})
	if err != nil {
		return failure.WithNext(err, "a service must run and have a mirror; name a volume as GROUP/VOLUME")
	}
	for _, name := range []string{recipe.VolumeName, recipe.StateVolumeName} {
		if v := named.Find(list.GetVolumes(), name); v.GetTags()[recipe.TagService] == s.service {
			s.volumes = append(s.volumes, v)
		}
	}
	if len(s.volumes) == 0 || s.volumes[0].GetName() != recipe.VolumeName {
		return failure.Usage("%s is a disk group, and no service: name its volumes as GROUP/VOLUME", s.service)
	}
	return nil
}

func showVolume(ctx context.Context, a admin.Session, name string) (*v1.VolumeInfo, error) {
	shown, err := operation.Ask[v1.ShowVolumeResponse](ctx, a.Volumes, &v1.ShowVolumeRequest{Volume: name})
	return shown.GetVolume(), err
}

func hasCode(err error, code string) bool {
	f, is := errors.AsType[*failure.Error](err)
	return is && f.Code == code
}

func (s *subject) volumeNames() (names []string) {
	for _, v := range s.volumes {
		names = append(names, v.GetName())
	}
	return names
}

// name is that of its series.
func (s *subject) name() string {
	return cmp.Or(s.service, s.group+"/"+strings.Join(s.volumeNames(), "+"))
}

func (s *subject) series() string {
	var ids []string
	for _, v := range s.volumes {
		ids = append(ids, v.GetId())
	}
	return schedule.Series(ids...)
}

// follows is the series of the service's other site; empty: it has none.
func (s *subject) follows() string {
	if plan := schedule.Of(s.volumes[0].GetTags()); plan != nil && s.service != "" {
		return plan.Other.Series
	}
	return ""
}

// sharedGroup returns nil unless the cluster has that disk group. It also names this node.
func sharedGroup(ctx context.Context, a admin.Session, group string) (_ *v1.SharedGroup, self string, _ error) {
	m, err := operation.Ask[v1.ShowVolumeClusterResponse](ctx, a.Volumes, &v1.ShowVolumeClusterRequest{})
	return named.Find(m.GetGroups(), group), m.GetNode(), err
}

// requireMaster fails unless this machine has the sockets of a disk group's volumes.
func requireMaster(ctx context.Context, a admin.Session, group string) error {
	g, self, err := sharedGroup(ctx, a, group)
	if master := g.GetMaster(); err == nil && master != "" && master != self {
		return &failure.Error{Code: errcode.Conflict,
			Message: fmt.Sprintf("%s serves the disk group %s", master, group),
			Next:    "run this command there"}
	}
	return err
}
