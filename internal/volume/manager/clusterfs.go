package manager

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The cluster's configuration names the volume of a cluster file system, also while no node mounts it. So that volume
// must keep its name.

// viewLag is how long a change of the configuration may take to show in this node's view.
const viewLag = time.Second

// isClusterFS says whether the cluster's configuration mounts a volume of a shared group.
func (c *cluster) isClusterFS(group string, v *recordpb.Volume) bool {
	return slices.Contains(c.view.GetFileSystems(), group+"/"+v.Name)
}

func (g *group) IsClusterFS(v *recordpb.Volume) bool {
	return g.Shared() && g.m.cluster.isClusterFS(g.Config().Name, v)
}

// checkSetting refuses the settings that a cluster file system's volume can't take.
func (g *group) checkSetting(ctx context.Context, v *recordpb.Volume, q *v1.SetVolumeRequest) error {
	switch {
	case q.NewName != nil:
		return g.CheckNoClusterFS(ctx, v)
	case q.GetReadOnly() && v.Snapshot == nil && g.IsClusterFS(v):
		return refused("volume %s holds a cluster file system, whose programs would wait: run "+
			"holdfast fs mount %s --options ro instead", v.Name, q.Volume)
	}
	return nil
}

// CheckNoClusterFS refuses a command that takes their names from volumes of the group.
func (g *group) CheckNoClusterFS(ctx context.Context, volumes ...*recordpb.Volume) error {
	if !g.Shared() || rehearsal.Active(ctx) && rehearsal.Of(ctx).Unmounted {
		return nil
	}
	return g.m.cluster.checkNoClusterFS(ctx, g.Config().Name, volumes)
}

// checkNoClusterFS waits a moment before it refuses: holdfast fs delete has changed the configuration just before.
func (c *cluster) checkNoClusterFS(ctx context.Context, group string, volumes []*recordpb.Volume) error {
	find := func() int {
		return slices.IndexFunc(volumes, func(v *recordpb.Volume) bool { return c.isClusterFS(group, v) })
	}
	if find() >= 0 {
		c.m.Within(ctx, viewLag, func() bool { return find() < 0 })
	}
	if i := find(); i >= 0 {
		return refused("the cluster mounts %s/%s by this name, as a cluster file system: first run "+
			"holdfast fs delete %[1]s/%[2]s, with --keep-volume if you need the volume", group, volumes[i].Name)
	}
	return nil
}

// OtherUsers are the members of the cluster, aside from this node, that have a block device of a volume.
func (g *group) OtherUsers(v *recordpb.Volume) (nodes []string) {
	c := g.m.cluster
	for _, u := range v.Users {
		if u.Node != c.Node() && core.MemberOf(c.view, u.Node) != nil {
			nodes = append(nodes, u.Node)
		}
	}
	return nodes
}
