// Package fsops has the operations on cluster file systems.
//
// A file system is a volume with XFS or GFS2, and a parallel group that mounts it. The operations make and change these
// two, so all that knows groups and volumes knows file systems too.
package fsops

import (
	"context"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

// The kinds. Those that use a node's block devices or mounts stay on it.
var (
	Create            = operation.Define("fs-create", planCreation).OnItsNode()
	Delete            = operation.Define("fs-delete", planDeletion).OnItsNode()
	Grow              = operation.Define("fs-grow", planGrowth).OnItsNode()
	Mount             = operation.Define("fs-mount", planMount).ForOperators()
	Unmount           = operation.Define("fs-unmount", planUnmount).ForOperators()
	MountCheckpoint   = operation.Define("checkpoint-mount", planCheckpointMount).OnItsNode()
	UnmountCheckpoint = operation.Define("checkpoint-unmount", planCheckpointUnmount).OnItsNode()
)

// patience with what follows a change within moments.
const patience = 30 * time.Second

// run is one operation on one file system.
type run struct {
	*operation.Env
	fs *v1.ClusterFS
}

// open finds the file system of a request. A resumed run keeps to it, whatever has its mount point by then.
func open(ctx context.Context, e *operation.Env, name string) (run, error) {
	if e.Resumed() {
		name = e.Remember("volume", name)
	}
	r := run{Env: e}
	if err := r.find(ctx, name); err != nil {
		return r, err
	}
	e.Remember("volume", r.fs.GetVolume())
	return r, nil
}

func (r *run) find(ctx context.Context, name string) error {
	all, err := operation.Ask[v1.ListClusterFSResponse](ctx, r.Cluster, &v1.ListClusterFSRequest{})
	if err != nil {
		return err
	}
	r.fs, err = fsconfig.Find(all.GetFileSystems(), name)
	return err
}

func (r run) volume(name string) volumeops.Volume {
	return volumeops.Volume{Vold: r.Volumes, Name: name}
}

func (r run) configuration(ctx context.Context) (*v1.Configuration, error) {
	m, err := operation.Ask[v1.ExportResponse](ctx, r.Cluster, &v1.ExportRequest{})
	return m.GetConfiguration(), err
}
