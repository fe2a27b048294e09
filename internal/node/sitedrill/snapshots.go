//go:build linux

package sitedrill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
)

// volumeDir has the devices of volumes, as DISKGROUP/VOLUME.
const volumeDir = "/dev/holdfast/"

// Vold is this node's volume manager. It passes each call on to the node that has the disk group.
type Vold struct {
	Replicas  apiclient.ReplicaService
	Snapshots apiclient.SnapshotService
	Volumes   apiclient.VolumeService
}

// markOf a group is the comment of its drills' snapshots. It is on the disks, so each node finds what another has left.
func markOf(group string) string { return "taken by a site drill of " + group }

// labelOf a drill ends the names of its snapshots.
func labelOf(d *v1.SiteDrill) string { return fmt.Sprint("drill-", d.GetNumber()) }

// snapshot takes writable snapshots of a replica's volumes at one moment, and adds their devices to the plan.
func (v Vold) snapshot(ctx context.Context, d *v1.SiteDrill, replica string, p *Plan) error {
	diskGroup, name, _ := strings.Cut(replica, "/")
	shown, err := v.Replicas.Show(ctx, &v1.ShowReplicaRequest{Group: diskGroup, Replica: name})
	if err != nil {
		return storage.PlainError(err)
	}
	info := shown.GetReplica()
	if !info.GetUsable() {
		return fmt.Errorf("replica %s is not usable here: see holdfast replica show %[1]s", replica)
	}
	d.Replicas = append(d.Replicas, describe(info))
	q := &v1.CreateSnapshotsRequest{
		Group: diskGroup, Sources: &v1.SnapshotSources{}, Label: labelOf(d), Comment: markOf(d.GetGroup()),
	}
	for _, volume := range info.GetVolumes() {
		q.Sources.Volumes = append(q.Sources.Volumes, volume.GetName())
	}
	made, err := v.Snapshots.Create(ctx, q)
	if err != nil {
		return storage.PlainError(err)
	}
	for _, s := range made.GetSnapshots() {
		attach := &v1.AttachVolumeRequest{Volume: diskGroup + "/" + s.GetName(), Here: true}
		attached, err := v.Volumes.Attach(ctx, attach)
		if err != nil {
			return storage.PlainError(err)
		}
		var device unix.Stat_t
		if err := unix.Stat(attached.GetDevice(), &device); err != nil {
			return fmt.Errorf("%s: %w", attached.GetDevice(), err)
		}
		p.Devices[volumeDir+diskGroup+"/"+s.GetSource()] = device.Rdev
	}
	return nil
}

func describe(info *v1.ReplicaInfo) *v1.DrilledReplica {
	r := &v1.DrilledReplica{
		Name: info.GetGroup() + "/" + info.GetName(), Position: info.GetApplied(), Link: "not connected",
	}
	if last := info.GetLastWrite(); last != nil {
		r.LastWriteMs = last.AsTime().UnixMilli()
	}
	for _, m := range info.GetMembers() {
		switch {
		case m.GetSite() != info.GetPrimary() || !m.GetConnected():
		case m.GetSynchronous():
			r.Link = "synchronous"
		default:
			r.Link = m.GetState() + ", " + human.Size(m.GetBehindBytes()) + " behind"
		}
	}
	return r
}

// requireIntact fails if a snapshot has broken under the copy, which may not have noticed.
func (v Vold) requireIntact(ctx context.Context, d *v1.SiteDrill, replicas []string) error {
	for _, replica := range replicas {
		diskGroup, _, _ := strings.Cut(replica, "/")
		all, err := v.Snapshots.List(ctx, &v1.ListSnapshotsRequest{Group: diskGroup})
		if err != nil {
			return storage.PlainError(err)
		}
		for _, s := range all.GetSnapshots() {
			if strings.HasSuffix(s.GetName(), "."+labelOf(d)) && s.GetReason() != "" {
				return fmt.Errorf("snapshot %s is %s: %s", s.GetName(), s.GetState(), s.GetReason())
			}
		}
	}
	return nil
}

// sweepAtLast tries until ctx ends: the disk group may be on its way from a lost node to another.
func (v Vold) sweepAtLast(ctx context.Context, group string, replicas []string) error {
	for {
		err := v.sweep(ctx, group, replicas)
		if err == nil {
			return nil
		}
		if retry.Sleep(ctx, time.Second) != nil {
			return fmt.Errorf("%w; delete those that holdfast snapshot list shows later", err)
		}
	}
}

// sweep deletes the snapshots of all of a group's drills.
func (v Vold) sweep(ctx context.Context, group string, replicas []string) (failure error) {
	for _, replica := range replicas {
		diskGroup, _, _ := strings.Cut(replica, "/")
		failure = errors.Join(failure, storage.PlainError(v.sweepDiskGroup(ctx, diskGroup, markOf(group))))
	}
	return failure
}

func (v Vold) sweepDiskGroup(ctx context.Context, diskGroup, mark string) error {
	all, err := v.Volumes.List(ctx, &v1.ListVolumesRequest{Group: diskGroup})
	if err != nil {
		return err
	}
	q := &v1.DeleteSnapshotsRequest{Group: diskGroup, Force: true}
	isOther := func(volume *v1.VolumeInfo) bool { return volume.GetComment() != mark }
	for _, volume := range slices.DeleteFunc(all.GetVolumes(), isOther) {
		q.Snapshots = append(q.Snapshots, volume.GetName())
		detach := &v1.DetachVolumeRequest{Volume: diskGroup + "/" + volume.GetName(), Here: true, Force: true}
		_, _ = v.Volumes.Detach(ctx, detach) // a lost node may have had it
	}
	if len(q.Snapshots) > 0 {
		_, err = v.Snapshots.Delete(ctx, q)
	}
	return err
}
