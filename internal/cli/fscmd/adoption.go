package fscmd

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
)

// This file lends the checks and groups of holdfast fs create to the commands of other products.

// Adoption makes the checks of holdfast fs create --adopt. It returns the two groups that this would apply: that of the
// volume daemons, and that of the file system.
func Adoption(ctx context.Context, cluster *kit.Client, volume, point string, nodes []string) (
	base, own *v1.Group, _ error,
) {
	q := &v1.CreateFSRequest{Volume: volume, MountPoint: point, Nodes: nodes, Adopt: true}
	documents := &v1.Configuration{}
	if _, err := kit.Plan(ctx, cluster, q, documents); err != nil {
		return nil, nil, err
	}
	_, err := kit.Call(ctx, cluster, cluster.Contents.ExamineFS, &v1.ExamineFSRequest{Volume: volume})
	return documents.Groups[0], documents.Groups[1], err
}

// VolumeGroup returns the group that runs the volume daemons, as it has to be for these nodes. It changes the one that
// config has.
func VolumeGroup(config *v1.Configuration, nodes []string) (*v1.Group, error) {
	g := fsconfig.VolumeGroup(config, nodes)
	if other := kit.ByName(config.GetGroups(), g.GetName()); other != nil && other != g {
		return nil, failure.Conflict("the volume daemons need a group named %s, and there is another of that name",
			g.GetName())
	}
	return g, nil
}
