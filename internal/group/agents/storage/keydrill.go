package storage

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// drillVolumeKey is for one volume, GROUP/VOLUME. Other resources report a vold that does not answer.
func (v volumes) drillVolumeKey(ctx context.Context, volume string, d *host.Findings) {
	name, _, _ := strings.Cut(volume, "/")
	all, _ := v.groups.List(ctx, &v1.ListDiskGroupsRequest{})
	for _, g := range all.GetGroups() {
		if g.GetName() == name && g.GetShared() {
			v.drillKeys(ctx, g, volume, d)
		}
	}
}

// drillKeys has the node unlock the encrypted volumes of a disk group, as it would after a boot. If only is not empty,
// just that volume counts.
func (v volumes) drillKeys(ctx context.Context, g *v1.DiskGroupInfo, only string, d *host.Findings) {
	if g.GetLevel() < terms.EncryptionLevel {
		return
	}
	m, err := v.keys.List(ctx, &v1.ListVolumeKeysRequest{Group: g.GetName(), Here: true})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		d.Fails("vold is of a release that can't import disk group %s: run holdfast upgrade", g.GetName())
		return
	}
	if err != nil {
		d.Fails("the keys of disk group %s can't be tried: %v", g.GetName(), PlainError(err))
		return
	}
	for _, volume := range m.GetVolumes() {
		if only != "" && volume.GetVolume() != only {
			continue
		}
		for _, proof := range volume.GetNodes() {
			if proof.GetObstacle() == "" {
				d.OK("volume %s can be unlocked", volume.GetVolume())
			} else {
				d.Fails("volume %s can't be unlocked: %s", volume.GetVolume(), proof.GetObstacle())
			}
		}
	}
}
