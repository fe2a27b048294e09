package manager

import (
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
)

type pathService struct{ *Manager }

func (s pathService) List(ctx context.Context, q *v1.ListPathsRequest) (*v1.ListPathsResponse, error) {
	if q.Disk == "" {
		all, err := s.syncPaths(ctx, true, "")
		return &v1.ListPathsResponse{Disks: all}, err
	}
	d, err := s.disk(ctx, q.Disk, "")
	return &v1.ListPathsResponse{Disks: []*v1.MultipathDisk{d}}, err
}

// disk by any of its names.
func (s pathService) disk(ctx context.Context, name, retry string) (*v1.MultipathDisk, error) {
	all, err := s.syncPaths(ctx, true, retry)
	if err != nil {
		return nil, err
	}
	device := s.Paths.Device(name)
	if d, _ := findPath(all, device); d != nil {
		return d, nil
	}
	all = slices.DeleteFunc(all, func(d *v1.MultipathDisk) bool {
		return name == "" || d.Device != device && !slices.Contains([]string{d.Id, d.Name, diskLabel(d)}, name)
	})
	switch len(all) {
	case 0:
		return nil, notFound("%q names no disk with several paths on this machine; holdfast path list shows them", name)
	case 1:
		return all[0], nil
	}
	return nil, refused("%d groups have a disk %s: write GROUP/%[2]s", len(all), name)
}

// managed is disk for commands that change something.
func (s pathService) managed(ctx context.Context, name string) (*v1.MultipathDisk, error) {
	d, err := s.disk(ctx, name, "")
	if d.GetPolicy() == DeviceMapper {
		return nil, refused("device-mapper manages the paths of %s: use multipathd", d.Device)
	}
	return d, err
}

func (s pathService) SetPolicy(ctx context.Context, q *v1.SetPathPolicyRequest) (*v1.SetPathPolicyResponse, error) {
	if !slices.Contains(multipath.Policies, multipath.Policy(q.Policy)) {
		return nil, invalid("%q is not a policy; choose one of %v", q.Policy, multipath.Policies)
	}
	d, err := s.managed(ctx, q.Disk)
	if err == nil {
		err = s.Paths.SetPolicy(d.Id, q.Policy)
	}
	if err == nil {
		d, err = s.disk(ctx, d.Id, "")
	}
	return &v1.SetPathPolicyResponse{Disk: d}, err
}

func (s pathService) SetPath(ctx context.Context, q *v1.SetPathRequest) (*v1.SetPathResponse, error) {
	defer s.Lock(&s.disabling)() // two commands must not each rely on the other's path
	d, err := s.managed(ctx, q.Device)
	if err != nil {
		return nil, err
	}
	device := s.Paths.Device(q.Device)
	path := func() *v1.PathInfo { _, p := findPath([]*v1.MultipathDisk{d}, device); return p }
	other := func(p *v1.PathInfo) bool { return p.Device != device && multipath.State(p.State).Works() }
	switch {
	case path() == nil:
		return nil, invalid("%s is a disk: name one of its paths, such as %s", q.Device, d.Paths[0].Device)
	case q.Disabled && !q.Force && !slices.ContainsFunc(d.Paths, other):
		return nil, refused("no other path to disk %s works: enable or repair one first; with --force the disk fails",
			diskLabel(d))
	}
	if err := s.Paths.Disable(device, q.Disabled); err != nil {
		return nil, err
	}
	// The caller is about to pull this cable, or the next one.
	unsettled := func() bool {
		return path().GetState() == string(multipath.Checking) || q.Disabled && path().GetInFlight() > 0
	}
	d, err = s.disk(ctx, d.Id, device)
	for end := s.Now() + calls.DefaultTimeout; err == nil && unsettled() && s.Now() < end &&
		s.Sleep(ctx, calls.RetryCalm); {
		d, err = s.disk(ctx, d.Id, "")
	}
	return &v1.SetPathResponse{Disk: d}, err
}
