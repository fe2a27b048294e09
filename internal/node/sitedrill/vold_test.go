package sitedrill_test

import (
	"context"
	"path"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// A fakeVold has the replicated volume data/db, and one device for all its snapshots.
type fakeVold struct {
	live, snapshot string
	volumes        []*v1.VolumeInfo
}

type (
	fakeReplicas  struct{ v1.ReplicaServiceClient }
	fakeSnapshots struct {
		v1.SnapshotServiceClient
		*fakeVold
	}
	fakeVolumes struct {
		v1.VolumeServiceClient
		*fakeVold
	}
)

func (f *fakeVold) clients() sitedrill.Vold {
	return sitedrill.Vold{
		Replicas: fakeReplicas{}, Snapshots: fakeSnapshots{fakeVold: f}, Volumes: fakeVolumes{fakeVold: f},
	}
}

func (fakeReplicas) Show(ctx context.Context, _ *connect.Request[v1.ShowReplicaRequest],
) (*connect.Response[v1.ShowReplicaResponse], error) {
	info := &v1.ReplicaInfo{Group: "data", Usable: true, Volumes: []*v1.ReplicaVolume{{Name: "db"}}}
	return connect.NewResponse(&v1.ShowReplicaResponse{Replica: info}), ctx.Err()
}

func (f fakeSnapshots) Create(ctx context.Context, q *connect.Request[v1.CreateSnapshotsRequest],
) (*connect.Response[v1.CreateSnapshotsResponse], error) {
	name := "db." + q.Msg.GetLabel()
	f.volumes = append(f.volumes, &v1.VolumeInfo{Name: name, Comment: q.Msg.GetComment()})
	return connect.NewResponse(&v1.CreateSnapshotsResponse{
		Snapshots: []*v1.SnapshotInfo{{Name: name, Source: "db"}},
	}), ctx.Err()
}

func (fakeSnapshots) List(ctx context.Context, _ *connect.Request[v1.ListSnapshotsRequest],
) (*connect.Response[v1.ListSnapshotsResponse], error) {
	return connect.NewResponse(&v1.ListSnapshotsResponse{}), ctx.Err()
}

func (f fakeSnapshots) Delete(ctx context.Context, q *connect.Request[v1.DeleteSnapshotsRequest],
) (*connect.Response[v1.DeleteSnapshotsResponse], error) {
	isNamed := func(v *v1.VolumeInfo) bool { return slices.Contains(q.Msg.GetSnapshots(), v.GetName()) }
	f.volumes = slices.DeleteFunc(f.volumes, isNamed)
	return connect.NewResponse(&v1.DeleteSnapshotsResponse{}), ctx.Err()
}

func (f fakeVolumes) List(ctx context.Context, _ *connect.Request[v1.ListVolumesRequest],
) (*connect.Response[v1.ListVolumesResponse], error) {
	return connect.NewResponse(&v1.ListVolumesResponse{Volumes: slices.Clone(f.volumes)}), ctx.Err()
}

func (f fakeVolumes) Attach(ctx context.Context, q *connect.Request[v1.AttachVolumeRequest],
) (*connect.Response[v1.AttachVolumeResponse], error) {
	device := f.snapshot
	if path.Base(q.Msg.GetVolume()) == "db" {
		device = f.live
	}
	return connect.NewResponse(&v1.AttachVolumeResponse{Device: device}), ctx.Err()
}

func (fakeVolumes) Detach(ctx context.Context, _ *connect.Request[v1.DetachVolumeRequest],
) (*connect.Response[v1.DetachVolumeResponse], error) {
	return connect.NewResponse(&v1.DetachVolumeResponse{}), ctx.Err()
}
