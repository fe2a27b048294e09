package fscmd

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// This file lends the checks and groups of holdfast fs create to the commands of other products.

// Adoption makes the checks of holdfast fs create --adopt. It returns the two groups that this would apply: that of the
// volume daemons, and that of the file system.
func Adoption(ctx context.Context, a *kit.App, cluster *kit.Client, volume, point string, nodes []string) (
	base, own *v1.Group, _ error,
) {
	k := creation{run: run{App: a, cluster: cluster}, volume: volume, point: point, nodes: nodes, adopt: true}
	if err := k.checkFlags(); err != nil {
		return nil, nil, err
	}
	change, err := k.plan(ctx)
	if err != nil {
		return nil, nil, err
	}
	v, err := k.openVolume(volume)
	if err != nil {
		return nil, nil, err
	}
	groups := change.GetDocuments().GetGroups()
	return groups[0], groups[1], v.use(ctx, requireXFS)
}

// VolumeGroup returns the group that runs the volume daemons, as it has to be for these nodes. It changes the one that
// config has.
func VolumeGroup(config *v1.Configuration, nodes []string) (*v1.Group, error) {
	g := volumeGroup(config, nodes)
	if other := kit.ByName(config.GetGroups(), g.GetName()); other != nil && other != g {
		return nil, conflict("the volume daemons need a group named %s, and there is another of that name", g.GetName())
	}
	return g, nil
}
