package manager

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func (s diskService) List(ctx context.Context, _ *v1.ListDisksRequest) (*v1.ListDisksResponse, error) {
	return &v1.ListDisksResponse{Disks: s.diskInfos(s.set.Scan(ctx))}, nil
}

// diskInfos of all devices, and of disks that imported groups miss.
func (m *Manager) diskInfos(scan *session.Scan) (list []*v1.DiskInfo) {
	seen := map[ondisk.ID]int{}
	for _, d := range scan.Devices {
		if d.Err == nil {
			seen[d.Disk]++
		}
	}
	for _, d := range scan.Devices {
		if d.Own || d.Cluster {
			continue
		}
		x := m.deviceInfo(d, d.Err == nil && seen[d.Disk] > 1)
		h := d.Shrunk()
		if w := d.Withheld(); w != nil {
			h = w.Header
		}
		if h != nil && seen[h.Disk] == 0 {
			x.Id, x.Name, x.Group = h.Disk.String(), h.GetDiskName(), h.GetGroupName()
		}
		list = append(list, x)
	}
	for _, g := range m.imported() {
		c := g.Config()
		free := layout.Free(c)
		for _, d := range c.Disks {
			i := slices.IndexFunc(list, func(x *v1.DiskInfo) bool { return x.Id == ondisk.IDOf(d.Id).String() })
			if i < 0 || m.usedByOther(c, d.Id) {
				list = append(list, &v1.DiskInfo{
					Id: ondisk.IDOf(d.Id).String(), Size: d.Size, BlockSize: d.BlockSize,
					State: v1.DiskState_DISK_STATE_MISSING, Fault: "was " + d.LastPath,
				})
				i = len(list) - 1
			}
			x := list[i]
			x.Group = c.Name
			x.Free = free[d.Name]
			x.Name = d.Name
			x.Domains = d.Domains
			x.Tier = layout.KnownTier(d)
			x.Spare = d.Spare
			x.Reserve = d.Reserve
			x.Failing = d.Failing
			if x.State == v1.DiskState_DISK_STATE_ONLINE {
				x.Grown = growth(d.PublicOffset, d.PublicLength, x.Size)
			}
			if d.Removed {
				x.State = v1.DiskState_DISK_STATE_REMOVED
			}
			if g.full(d) && x.Fault == "" {
				x.Fault = "is full: " + records.FullAdvice
			}
			if d.Leaving && x.Fault == "" {
				x.Fault = "leaves the group as soon as all of it is copied"
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *v1.DiskInfo) int {
		return strings.Compare(a.Group+"/"+a.Name, b.Group+"/"+b.Name)
	})
	return list
}

func (m *Manager) deviceInfo(d *session.Device, double bool) *v1.DiskInfo {
	x := &v1.DiskInfo{
		Path: d.Path, Size: d.Size, BlockSize: uint32(d.BlockSize), State: v1.DiskState_DISK_STATE_FREE,
		Shared: m.cluster.shares(d.Path),
	}
	if d.Err != nil {
		x.Fault = d.Err.Error()
		x.State = v1.DiskState_DISK_STATE_ERROR
		return x
	}
	x.Id = d.Disk.String()
	x.Name = d.GetDiskName()
	x.Group = d.GetGroupName()
	lock := d.GetLock()
	switch {
	case double:
		x.State = v1.DiskState_DISK_STATE_CLONE
		x.Fault = "another device has the same identity; holdfast disk " +
			"identify PATH gives the copy one of its own"
		if d.Clone() {
			x.Fault = "this is the copy of another device; holdfast disk identify " + d.Path + " gives it an " +
				"identity of its own"
		}
	case d.GroupID().IsZero(), lock.GetState() == recordpb.LockState_LOCK_STATE_DESTROYED:
		x.Name = ""
		x.Group = ""
	default:
		x.State = v1.DiskState_DISK_STATE_FOREIGN
		x.Grown = growth(d.Layout.Public.Offset, d.Layout.Public.Length, d.Size)
		if _, err := m.group(d.GroupID().String()); err == nil {
			x.State = v1.DiskState_DISK_STATE_ONLINE
		} else if lock.GetState() == recordpb.LockState_LOCK_STATE_HELD && ondisk.IDOf(lock.GetHost()) != m.Host.ID {
			x.ImportedBy = lock.GetHostName()
		}
	}
	return x
}

func (s diskService) Init(ctx context.Context, q *v1.InitDiskRequest) (*v1.InitDiskResponse, error) {
	defer s.Lock(&s.admin)()
	m := &v1.InitDiskResponse{}
	for _, path := range q.Paths {
		d, err := s.prepare(ctx, path, q.Force, q.CreateSize, 0)
		if err != nil {
			return nil, err
		}
		m.Disks = append(m.Disks, s.deviceInfo(d, false))
	}
	return m, nil
}

// prepare a device as [Tools.Init] does.
func (m *Manager) prepare(
	ctx context.Context, path string, force bool, create, private int64,
) (*session.Device, error) {
	if !filepath.IsAbs(path) && !remote.IsURI(path) {
		return nil, badPath(path)
	}
	d, err := m.cluster.alter(ctx, path, func() (*session.Device, error) {
		if r := rehearsal.Of(ctx); r != nil {
			d, err := m.Tools.RehearseInit(path, private)
			if err != nil {
				return nil, err
			}
			return r.Prepare(path, d), nil
		}
		return m.Tools.Init(path, force, create, private)
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, refused("%s does not exist; holdfast disk init --create SIZE %[1]s creates it as a file", path)
	case err != nil:
		return nil, cmp.Or(KindOf(err), Refused).Errorf("%v", err)
	case rehearsal.Active(ctx):
		return d, nil
	}
	m.cluster.offered = nil // a shared path may have another identity now
	return d, m.Tools.Remember([]string{path}, true)
}

// rememberDisks checks that some paths lead to disks, and has later scans include them.
func (m *Manager) rememberDisks(ctx context.Context, paths []string) error {
	for _, path := range paths {
		if !filepath.IsAbs(path) && !remote.IsURI(path) {
			return badPath(path)
		}
		found := m.set.LookAt(ctx, []string{path})
		if len(found) == 0 {
			return refused("%s is not a Holdfast disk", path)
		}
		if found[0].Err != nil {
			return refused("%s can't be used: %v", path, found[0].Err)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return m.Tools.Remember(paths, true)
}

func badPath(path string) error {
	return invalid("%s: a path must begin with /, and the address of an NBD server with nbd:// or nbd+unix://", path)
}

// canForget reports whether a remembered path is gone, and no imported group waits for it. An NBD server may only be
// down, so forgetting it takes force.
func (s diskService) canForget(ctx context.Context, path string, force bool) bool {
	known := s.Tools.Remembers(path)
	for _, g := range s.imported() {
		known = known && !slices.ContainsFunc(g.Config().Disks, func(d *recordpb.Disk) bool {
			return d.LastPath == path && !d.Removed
		})
	}
	if !known || remote.IsURI(path) && !force {
		return false
	}
	found := s.set.LookAt(ctx, []string{path})
	return len(found) == 1 && found[0].Err != nil && (remote.IsURI(path) || errors.Is(found[0].Err, fs.ErrNotExist))
}

func (s diskService) Clear(ctx context.Context, q *v1.ClearDiskRequest) (*v1.ClearDiskResponse, error) {
	defer s.Lock(&s.admin)()
	if err := s.cluster.checkUnused(ctx, q.Path); err != nil {
		return nil, err
	}
	wipe := func() (*session.Device, error) { return nil, s.Tools.Clear(q.Path, q.Force) }
	_, err := s.cluster.alter(ctx, q.Path, wipe)
	if err == nil && s.cluster.shares(q.Path) {
		err = s.cluster.share(ctx, []string{q.Path}, false)
	}
	if err == nil || s.canForget(ctx, q.Path, q.Force) {
		err = s.Tools.Remember([]string{q.Path}, false)
	} else {
		err = refused("%v", err)
	}
	return &v1.ClearDiskResponse{}, err
}

func (s diskService) Identify(ctx context.Context, q *v1.IdentifyDiskRequest) (*v1.IdentifyDiskResponse, error) {
	defer s.Lock(&s.admin)()
	if err := s.set.Scan(ctx).Copied(q.Path); err != nil {
		return nil, refused("%v", err)
	}
	d, err := s.cluster.alter(ctx, q.Path, func() (*session.Device, error) { return s.Tools.Identify(q.Path) })
	if err != nil {
		return nil, refused("%v", err)
	}
	return &v1.IdentifyDiskResponse{Disk: s.deviceInfo(d, false)}, nil
}

func (s diskService) Share(ctx context.Context, q *v1.ShareDisksRequest) (*v1.ShareDisksResponse, error) {
	defer s.Lock(&s.admin)()
	if s.cluster.ID().IsZero() {
		return nil, errNoCluster
	}
	var paths []string
	for _, path := range q.Paths {
		path = s.Machine.Resolve(path)
		d, err := s.ownDisk(ctx, path)
		if err != nil && q.Stop && slices.Contains(s.Shared, path) { // it has died, or was overwritten
			paths = append(paths, path)
			continue
		}
		if err != nil {
			return nil, err
		}
		if g, err := s.group(d.GroupID().String()); err == nil && !g.Shared() && !q.Stop {
			return nil, refused("%s belongs to disk group %s, which is private to this machine", path, g.Config().Name)
		}
		if q.Stop {
			if err := s.cluster.checkUnused(ctx, path); err != nil {
				return nil, err
			}
		}
		paths = append(paths, path)
	}
	if q.Stop {
		return &v1.ShareDisksResponse{}, s.cluster.unshare(ctx, paths)
	}
	return &v1.ShareDisksResponse{}, s.cluster.shareOrUndo(ctx, paths)
}

// ownDisk returns this machine's disk at a path. Scans find a file only once it was named, and a node that has lost
// its state has lost those names.
func (m *Manager) ownDisk(ctx context.Context, path string) (*session.Device, error) {
	if !filepath.IsAbs(path) && !remote.IsURI(path) {
		return nil, badPath(path)
	}
	found := m.set.LookAt(ctx, []string{path})
	if len(found) == 1 && found[0].Err == nil {
		if err := m.Tools.Remember([]string{path}, true); err != nil {
			return nil, err
		}
	}
	for _, d := range m.set.Scan(ctx).Devices {
		if d.Path == path && d.Err == nil {
			return d, nil
		}
	}
	return nil, m.notScanned(ctx, path, "")
}

// notScanned says why a scan has no usable disk at a path. It advises disk init, or the alternative, only where that
// erases no disk of a group.
func (m *Manager) notScanned(ctx context.Context, path, alternative string) error {
	for _, d := range m.set.LookAt(ctx, []string{path}) {
		switch {
		case d.Err == nil && d.Taken():
			return refused("%s is disk %s of disk group %s: run holdfast dg import %[3]s %[1]s to use its data",
				path, d.GetDiskName(), d.GetGroupName())
		case d.Err != nil && !errors.Is(d.Err, fs.ErrNotExist) && !errors.Is(d.Err, session.ErrNoDevice):
			return refused("%s can't be used: %v; holdfast inspect disk %[1]s shows what it holds", path, d.Err)
		}
	}
	return refused("%s is not prepared: holdfast disk init %[1]s%s", path, alternative)
}
