//go:build linux

package sitedrill

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// RunRestored starts a copy of a group on the volumes of a backup, and returns the verdict. devices has the path of
// each one's block device, by DISKGROUP/VOLUME. The state needs only groups and types.
func RunRestored(ctx context.Context, s *statepb.State, group, node string, devices map[string]string) (string, error) {
	p := &Plan{
		Node: node, Stubs: map[string]string{}, Notes: map[string]string{}, Units: map[string]string{},
		Foreign: mountPoints(s, node), Devices: map[string]uint64{}, Restored: true,
	}
	if err := p.copyGroup(s, group); err != nil {
		return "", err
	}
	for volume, path := range devices {
		var device unix.Stat_t
		if err := unix.Stat(path, &device); err != nil {
			return "", fmt.Errorf("%s: %w", path, err)
		}
		p.Devices[volumeDir+volume] = device.Rdev
	}
	d := &v1.SiteDrill{Group: group}
	if err := runCopy(ctx, d, p); err != nil {
		return "", err
	}
	return verdict(d), nil
}

// cgroupName keeps the drills of backups apart from each other, and from that of a site.
func (p *Plan) cgroupName(group string) string {
	if p.Restored {
		return p.Node + "-backup-" + group
	}
	return p.Node
}
