//go:build linux

package fsd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
)

// voldLimit is for each call. vold waits out passing causes until a second before it.
const voldLimit = 6 * time.Second

// keysLimit is longer than a key command may take. keysAgain is the pause before the nodes run theirs again.
const keysLimit, keysAgain = 30 * time.Second, 10 * time.Second

// volume is a server's way to its volume. The disk group lets one node write it, and shuts the one before out.
type volume struct {
	name    string
	volumes apiclient.VolumeService
	groups  apiclient.DiskGroupService
	// snapshots reaches the disk group's master.
	snapshots apiclient.SnapshotService
	keys      apiclient.VolumeKeyService
}

func newVolume(d *daemon) *volume {
	const url = "http://vold"
	client := d.local("vold.sock")
	return &volume{
		d.Volume, apiclient.NewVolumeService(client, url, audit.AsAgent),
		apiclient.NewDiskGroupService(client, url, audit.AsAgent), apiclient.NewSnapshotService(client, url),
		apiclient.NewVolumeKeyService(client, url),
	}
}

func (v *volume) attach(ctx context.Context) (device string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, voldLimit)
	defer cancel()
	r, err := v.volumes.Attach(ctx, &v1.AttachVolumeRequest{Volume: v.name, Here: true})
	if e := new(connect.Error); errors.As(err, &e) {
		return "", fmt.Errorf("the volume can't be attached: %s", e.Message())
	} else if err != nil {
		return "", err
	}
	return r.GetDevice(), nil
}

func (v *volume) detach(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, voldLimit)
	defer cancel()
	_, err := v.volumes.Detach(ctx, &v1.DetachVolumeRequest{Volume: v.name, Here: true})
	if connect.CodeOf(err) == connect.CodeNotFound {
		return nil
	}
	return err
}

// snapshot returns what the volume is as a snapshot; nil if it is none, or if that is not known.
func (v *volume) snapshot(ctx context.Context) *v1.SnapshotInfo {
	ctx, cancel := context.WithTimeout(ctx, voldLimit)
	defer cancel()
	group, name, _ := strings.Cut(v.name, "/")
	r, err := v.snapshots.List(ctx, &v1.ListSnapshotsRequest{Group: group})
	if err != nil {
		return nil
	}
	for _, s := range r.GetSnapshots() {
		if s.GetName() == name {
			return s
		}
	}
	return nil
}

// master returns the node that serves the disk group; empty: none is known.
func (v *volume) master(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, voldLimit)
	defer cancel()
	r, err := v.groups.ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return ""
	}
	for _, g := range r.GetGroups() {
		if strings.HasPrefix(v.name, g.GetName()+"/") {
			return g.GetMaster()
		}
	}
	return ""
}

// opensAt reports whether another node is known to need no key for the volume, or to get it.
func (v *volume) opensAt(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, keysLimit)
	defer cancel()
	group, _, _ := strings.Cut(v.name, "/")
	r, err := v.keys.List(ctx, &v1.ListVolumeKeysRequest{Group: group})
	if err != nil {
		return connect.CodeOf(err) == connect.CodeUnimplemented // that release has no encryption
	}
	unlocks := func(p *v1.UnlockProof) bool { return p.GetNode() == node && p.GetObstacle() == "" }
	for _, encrypted := range r.GetVolumes() {
		if encrypted.GetVolume() == v.name {
			return slices.ContainsFunc(encrypted.GetNodes(), unlocks)
		}
	}
	return true
}
