// Package contents answers ContentService: it works inside volumes, with this node's block devices, programs and
// mounts. Package api has judged the caller's role.
package contents

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

// A Node answers one call.
type Node struct {
	// Cluster and Volumes are its daemons.
	Cluster, Volumes operation.Daemon
	// RunDir has the sockets of its mounts.
	RunDir string
}

// A fileSystem is one as the cluster has just described it.
type fileSystem struct {
	Node
	fs *v1.ClusterFS
}

func (n Node) find(ctx context.Context, name string) (fileSystem, error) {
	all, err := operation.Ask[v1.ListClusterFSResponse](ctx, n.Cluster, &v1.ListClusterFSRequest{})
	if err != nil {
		return fileSystem{}, err
	}
	found, err := fsconfig.Find(all.GetFileSystems(), name)
	return fileSystem{n, found}, err
}

func (n Node) volume(name string) volumeops.Volume {
	return volumeops.Volume{Vold: n.Volumes, Name: name}
}
