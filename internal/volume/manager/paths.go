package manager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

const (
	// DeviceMapper is the policy of disks whose paths the kernel manages.
	DeviceMapper = "device-mapper"
	// surveyEvery is how often iod learns of new paths and their ranks. It fails over and back without vold.
	surveyEvery = 2 * time.Second
)

// Paths are the devices through which this machine reaches its disks.
type Paths interface {
	// Survey returns the disks that have several, as the machine sees them. Only a thorough one reads them all, and
	// has those of device-mapper. The list is valid even with an error, which is one of saving it.
	Survey(thorough bool) ([]*v1.MultipathDisk, error)
	// Of a disk; nil: it has one.
	Of(disk []byte) *iodpb.Paths
	// Device that a name or link means.
	Device(name string) string
	Disable(device string, disabled bool) error
	SetPolicy(disk, policy string) error
}

// withPaths completes a disk for iod.
func (m *Manager) withPaths(d *iodpb.Disk) *iodpb.Disk {
	if m.Paths != nil {
		d.Paths = m.Paths.Of(d.Id)
	}
	return d
}

// syncPaths gives iod the paths of all disks, and returns how they stand. retry is a path to be checked at once.
func (m *Manager) syncPaths(ctx context.Context, thorough bool, retry string) ([]*v1.MultipathDisk, error) {
	defer m.Lock(&m.routing)() // older settings must not overtake newer ones
	all, err := m.Paths.Survey(thorough)
	_ = m.warnOnce(err, "the names of disks with several paths can't be saved")
	if len(all) == 0 {
		return nil, nil
	}
	q := &iodpb.SetPathsRequest{Retry: retry}
	for _, d := range all {
		id, _ := ondisk.ParseID(d.Id)
		q.Disks = append(q.Disks, m.withPaths(&iodpb.Disk{Id: id[:]}))
		for _, g := range m.groups {
			if r := layout.DiskByID(g.Config(), id[:]); r != nil {
				d.Group, d.Name = g.Config().Name, r.Name
			}
		}
	}
	answer, err := calls.Ask[*iodpb.SetPathsResponse](ctx, m.iod, q)
	for _, s := range answer.GetPaths() {
		if d, p := findPath(all, s.Device); d.GetId() == ondisk.IDOf(s.Disk).String() {
			c := s.Counters
			p.State = s.State
			p.Reason = s.Reason
			p.Failures = s.Failures
			p.Errors = c.Errors
			p.InFlight = c.InFlight
			p.Reads = c.Reads
			p.ReadBytes = c.ReadBytes
			p.Writes = c.Writes
			p.WriteBytes = c.WriteBytes
			p.ReadTime = durationpb.New(time.Duration(c.ReadTime) * time.Microsecond)
			p.WriteTime = durationpb.New(time.Duration(c.WriteTime) * time.Microsecond)
			p.Latency = durationpb.New(time.Duration(s.Latency))
		}
	}
	slices.SortFunc(all, func(a, b *v1.MultipathDisk) int { return cmp.Compare(diskLabel(a), diskLabel(b)) })
	return all, err
}

func diskLabel(d *v1.MultipathDisk) string {
	if d.Group == "" {
		return d.Device
	}
	return d.Group + "/" + d.Name
}

func findPath(all []*v1.MultipathDisk, device string) (*v1.MultipathDisk, *v1.PathInfo) {
	for _, d := range all {
		i := slices.IndexFunc(d.Paths, func(p *v1.PathInfo) bool { return p.Device == device })
		if i >= 0 {
			return d, d.Paths[i]
		}
	}
	return nil, nil
}

// keepRouting keeps iod's paths current, and reports those that fail and return.
func (m *Manager) keepRouting() {
	var good map[string]bool
	calls.Keep(m.life, m.Scheduler, surveyEvery, func() uint64 { return m.iod.incarnation }, func() error {
		all, err := m.syncPaths(m.life, false, "")
		if err == nil {
			good = m.announcePaths(good, all)
		}
		if len(all) == 0 { // most machines never have a second path
			m.Sleep(m.life, calls.LookEvery)
		}
		return m.warnOnce(err, "the data path does not know the current paths yet")
	})
}

// announcePaths that have changed. before and the result say whether each path in use is good.
func (m *Manager) announcePaths(before map[string]bool, all []*v1.MultipathDisk) map[string]bool {
	now := map[string]bool{}
	for _, d := range all {
		for _, p := range d.Paths {
			good, known := before[p.Device]
			switch multipath.State(p.State) {
			case multipath.Active, multipath.Standby:
				now[p.Device] = true
				if known && !good {
					m.announce("volume.path-restored", "path %s to disk %s works again", p.Device, diskLabel(d))
				}
			case multipath.Failed, multipath.WrongDisk, multipath.Unstable:
				now[p.Device] = false
				if (good || !known) && p.Access != "standby" {
					m.announce("volume.path-failed", "path %s to disk %s has failed: %s",
						p.Device, diskLabel(d), p.Reason)
				}
			case multipath.Checking:
				now[p.Device] = good || !known
			}
		}
	}
	for _, device := range slices.Sorted(maps.Keys(before)) {
		if d, _ := findPath(all, device); d == nil && before[device] {
			m.announce("volume.path-failed", "path %s has left the machine", device)
		}
	}
	return now
}
