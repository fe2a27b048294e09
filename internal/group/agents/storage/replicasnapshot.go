package storage

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var replicaSnapshotKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "ReplicaSnapshot", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "Writable snapshots of all volumes of a replica, at one position. Each online takes new ones.",
		Attributes: replicaAttributes(&v1.Attribute{
			Name: "Label", Kind: attr.Text, Default: "drill", Description: "The snapshots are called VOLUME.LABEL.",
		}, &v1.Attribute{
			Name: "Cache", Kind: attr.Text,
			Description: "Name of their cache. Empty: one of the disk group's, or a new one.",
		}, &v1.Attribute{
			Name: "DestroyOnOffline", Kind: attr.Boolean, Default: "true",
			Description: "Offline deletes the snapshots. Otherwise the next online does.",
		}),
		Limits: replicaLimits(),
	},
	Notes: "It is like RVGSnapshot of VCS. It takes the place of ReplicaPrimary in a copy of the application's " +
		"group, which then runs on the snapshots while replication goes on. It deletes only snapshots that it has " +
		"taken, with all that was written to them. It faults when one of them breaks.",
	Run:   runReplicaSnapshot,
	Drill: drillVolumes,
}

// replicaSnapshots are those of one resource.
type replicaSnapshots struct {
	volumes
	replica replica
	// mark is their comment. It is on the disks, so another node knows them after a failover.
	mark string
}

func runReplicaSnapshot(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	place := h.PlaceOf(c)
	if c.Entry == agent.Monitor && place.Record().Stage != host.Started {
		return host.Found(false, false, "") // they may be left over, or another node's
	}
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	v := VolumeManager(h)
	s := replicaSnapshots{
		volumes: v, mark: "taken by resource " + c.Resource,
		replica: replicaOf(v.replicas, c.Attributes),
	}
	var err error
	var record host.Record
	switch {
	case c.Entry == agent.Monitor:
		return s.monitor(ctx)
	case c.Entry == agent.Online:
		record.Stage = host.Started
		err = s.renew(ctx, c.Attributes["Label"], c.Attributes["Cache"])
	case c.Attributes["DestroyOnOffline"] == "true":
		err = s.delete(ctx, c.Entry == agent.Clean)
	}
	if err == nil {
		err = place.Save(record)
	}
	if err != nil {
		return host.Failed(PlainError(err))
	}
	return agent.Result{}
}

// own lists the snapshots that have the resource's mark. A disk group that is not here has none.
func (s replicaSnapshots) own(ctx context.Context) ([]*v1.SnapshotInfo, error) {
	group := s.replica.group
	if here, err := s.imported(ctx, group); here == nil {
		return nil, err
	}
	all, err := s.volumes.volumes.List(ctx, &v1.ListVolumesRequest{Group: group})
	if err != nil {
		return nil, err
	}
	snapshots, err := s.snapshots.List(ctx, &v1.ListSnapshotsRequest{Group: group})
	if err != nil {
		return nil, err
	}
	marked := map[string]bool{}
	for _, volume := range all.GetVolumes() {
		marked[volume.GetName()] = volume.GetComment() == s.mark
	}
	return slices.DeleteFunc(snapshots.GetSnapshots(), func(x *v1.SnapshotInfo) bool {
		return !marked[x.GetName()] || x.GetState() == states.SnapshotDeleted
	}), nil
}

func (s replicaSnapshots) delete(ctx context.Context, force bool) error {
	own, err := s.own(ctx)
	if len(own) == 0 {
		return err
	}
	q := &v1.DeleteSnapshotsRequest{Group: s.replica.group, Force: force}
	for _, x := range own {
		q.Snapshots = append(q.Snapshots, x.GetName())
	}
	_, err = s.snapshots.Delete(ctx, q)
	return err
}

// renew replaces the snapshots. The old ones stay if the replica could give no new ones.
func (s replicaSnapshots) renew(ctx context.Context, label, cache string) error {
	info, err := s.replica.awaitRole(ctx, false)
	if err != nil {
		return err
	}
	if !info.GetUsable() {
		return fmt.Errorf("replica %s/%s is not usable here: see holdfast replica show %[1]s/%[2]s",
			info.GetGroup(), info.GetName())
	}
	if err := s.delete(ctx, false); err != nil {
		return err
	}
	q := &v1.CreateSnapshotsRequest{
		Group: info.GetGroup(), Sources: &v1.SnapshotSources{}, Label: label, Cache: cache, Comment: s.mark,
	}
	for _, volume := range info.GetVolumes() {
		q.Sources.Volumes = append(q.Sources.Volumes, volume.GetName())
	}
	_, err = s.snapshots.Create(ctx, q)
	return err
}

func (s replicaSnapshots) monitor(ctx context.Context) agent.Result {
	own, err := s.own(ctx)
	if err != nil {
		return host.Failed(PlainError(err))
	}
	if len(own) == 0 {
		return host.Found(false, false, "its snapshots are gone")
	}
	for _, x := range own {
		// One that is only unavailable returns with the data path.
		if slices.Contains([]string{"broken", "damaged", "torn"}, x.GetState()) {
			why := fmt.Sprintf("snapshot %s is %s: %s", x.GetName(), x.GetState(), x.GetReason())
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: why}
		}
	}
	return host.Found(true, false, "")
}
