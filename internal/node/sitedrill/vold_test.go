package sitedrill_test

import (
	"context"
	"path"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// A fakeVold has the replicated volume data/db, and one device for all its snapshots.
type fakeVold struct {
	live, snapshot string
	volumes        []*v1.VolumeInfo
}

type (
	fakeReplicas  struct{ apiclient.ReplicaService }
	fakeSnapshots struct {
		apiclient.SnapshotService
		*fakeVold
	}
	fakeVolumes struct {
		apiclient.VolumeService
		*fakeVold
	}
)

func (f *fakeVold) clients() sitedrill.Vold {
	return sitedrill.Vold{
		Replicas: fakeReplicas{}, Snapshots: fakeSnapshots{fakeVold: f}, Volumes: fakeVolumes{fakeVold: f},
	}
}

func (fakeReplicas) Show(ctx context.Context, _ *v1.ShowReplicaRequest,
) (*v1.ShowReplicaResponse, error) {
	info := &v1.ReplicaInfo{Group: "data", Usable: true, Volumes: []*v1.ReplicaVolume{{Name: "db"}}}
	return &v1.ShowReplicaResponse{Replica: info}, ctx.Err()
}

func (f fakeSnapshots) Create(ctx context.Context, q *v1.CreateSnapshotsRequest,
) (*v1.CreateSnapshotsResponse, error) {
	name := "db." + q.GetLabel()
	f.volumes = append(f.volumes, &v1.VolumeInfo{Name: name, Comment: q.GetComment()})
	return &v1.CreateSnapshotsResponse{Snapshots: []*v1.SnapshotInfo{{Name: name, Source: "db"}}}, ctx.Err()
}

func (fakeSnapshots) List(ctx context.Context, _ *v1.ListSnapshotsRequest,
) (*v1.ListSnapshotsResponse, error) {
	return &v1.ListSnapshotsResponse{}, ctx.Err()
}

func (f fakeSnapshots) Delete(ctx context.Context, q *v1.DeleteSnapshotsRequest,
) (*v1.DeleteSnapshotsResponse, error) {
	isNamed := func(v *v1.VolumeInfo) bool { return slices.Contains(q.GetSnapshots(), v.GetName()) }
	f.volumes = slices.DeleteFunc(f.volumes, isNamed)
	return &v1.DeleteSnapshotsResponse{}, ctx.Err()
}

func (f fakeVolumes) List(ctx context.Context, _ *v1.ListVolumesRequest,
) (*v1.ListVolumesResponse, error) {
	return &v1.ListVolumesResponse{Volumes: slices.Clone(f.volumes)}, ctx.Err()
}

func (f fakeVolumes) Attach(ctx context.Context, q *v1.AttachVolumeRequest,
) (*v1.AttachVolumeResponse, error) {
	device := f.snapshot
	if path.Base(q.GetVolume()) == "db" {
		device = f.live
	}
	return &v1.AttachVolumeResponse{Device: device}, ctx.Err()
}

func (fakeVolumes) Detach(ctx context.Context, _ *v1.DetachVolumeRequest,
) (*v1.DetachVolumeResponse, error) {
	return &v1.DetachVolumeResponse{}, ctx.Err()
}
