// Package volumeops has the steps on shared volumes that several operations take.
package volumeops

import (
	"context"
	"fmt"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A Volume of a shared disk group, as one node's vold reaches it.
type Volume struct {
	Vold operation.Daemon
	// Name is GROUP/VOLUME.
	Name string
}

// Group returns the volume's disk group as the cluster knows it.
func (v Volume) Group(ctx context.Context) (*v1.SharedGroup, error) {
	group, _, _ := strings.Cut(v.Name, "/")
	cluster, err := operation.Ask[v1.ShowVolumeClusterResponse](ctx, v.Vold, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return nil, err
	}
	g := named.Find(cluster.GetGroups(), group)
	if g == nil {
		return nil, failure.NotThere("shared disk group", group, named.Names(cluster.GetGroups())).
			Then("holdfast dg create --shared makes one")
	}
	return g, nil
}

// Shared imports the disk group if need be, and returns the volume; nil: its disk group has none of that name.
func (v Volume) Shared(ctx context.Context) (*v1.SharedVolume, error) {
	group, name, _ := strings.Cut(v.Name, "/")
	g, err := v.Group(ctx)
	if err != nil {
		return nil, err
	}
	if g.GetMaster() == "" {
		if err := operation.Tell(ctx, v.Vold, &v1.ImportDiskGroupRequest{Group: group}); err != nil {
			return nil, err
		}
	}
	return named.Find(g.GetVolumes(), name), nil
}

// Info is what its master says of it.
func (v Volume) Info(ctx context.Context) (*v1.VolumeInfo, error) {
	m, err := operation.Ask[v1.ShowVolumeResponse](ctx, v.Vold, &v1.ShowVolumeRequest{Volume: v.Name})
	return m.GetVolume(), err
}

// Zeroing is the progress of a call that gives the volume space.
func (v Volume) Zeroing(ctx context.Context) *v1.RunProgress {
	m, _ := operation.Ask[v1.ListTasksResponse](ctx, v.Vold, &v1.ListTasksRequest{}) // then it is not known
	for _, t := range m.GetTasks() {
		if t.Kind == "zero" && t.Volume == v.Name {
			text := fmt.Sprintf("zeroed %s of %s for %s", human.Size(t.Done), human.Size(t.Total), v.Name)
			return &v1.RunProgress{Text: text, Done: t.Done, Total: t.Total}
		}
	}
	return nil
}
