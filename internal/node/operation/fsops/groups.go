package fsops

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// change returns the change of the configuration, which the cluster has checked.
func (k *creation) change(ctx context.Context) (*v1.ApplyRequest, error) {
	config, err := k.configuration(ctx)
	if err != nil {
		return nil, err
	}
	if len(k.Nodes) == 0 {
		k.Nodes = named.Names(config.GetNodes())
	}
	name := "fs-" + strings.Replace(k.Volume, "/", "-", 1)
	if fsconfig.IsDisk(k.Volume) {
		name = "fs-" + fsconfig.ShortName(k.Volume, 40)
	}
	if err := k.checkFree(ctx, config, name); err != nil {
		return nil, err
	}
	mountType := clusterfs.MountType
	if k.Type == gfs2.Type {
		mountType = state.GFS2MountType
		if err := k.countJournals(config); err != nil {
			return nil, err
		}
	}
	attributes := map[string]string{"MountPoint": k.MountPoint, "BlockDevice": gfs2.DeviceOf(k.Volume)}
	if k.Options != "" {
		attributes["MountOpt"] = k.Options
	}
	group := &v1.Group{
		Name: name, Parallel: true, SystemList: k.Nodes, AutoStartList: k.Nodes,
		Resources: []*v1.Resource{{Name: name, Type: mountType, Attributes: attributes}},
	}
	documents := &v1.Configuration{Groups: []*v1.Group{group}}
	if !fsconfig.IsDisk(k.Volume) {
		base := fsconfig.VolumeGroup(config, k.Nodes)
		group.DependsOn = []*v1.GroupDependency{{
			Group: base.GetName(), Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT,
		}}
		documents.Groups = []*v1.Group{base, group}
	}
	err = operation.Tell(ctx, k.Cluster, &v1.ApplyRequest{Documents: documents, DryRun: true})
	return &v1.ApplyRequest{Documents: documents}, err
}

// checkFree refuses names and places that something else has.
func (k *creation) checkFree(ctx context.Context, config *v1.Configuration, group string) error {
	if other := k.run; other.find(ctx, k.Volume) == nil {
		return failure.Conflict("%s is a cluster file system already", k.Volume).
			Then("see holdfast fs show " + k.Volume)
	}
	for _, g := range config.GetGroups() {
		if g.GetName() == group || g.GetName() == fsconfig.VolumeGroupName && !fsconfig.HasVolumes(g) {
			return failure.Conflict("the file system needs a group named %s, and there is another of that name",
				g.GetName())
		}
		for _, r := range g.GetResources() {
			a := r.GetAttributes()
			shared := slices.ContainsFunc(g.GetSystemList(), func(n string) bool { return slices.Contains(k.Nodes, n) })
			if a["BlockDevice"] == gfs2.DeviceOf(k.Volume) {
				return failure.Conflict("resource %s mounts %s as a plain volume: remove that first", r.GetName(),
					k.Volume)
			}
			// Nothing would order the two mounts, and the outer one could hide the inner.
			other := a["MountPoint"]
			if other != "" && shared && (within(other, k.MountPoint) || within(k.MountPoint, other)) {
				return failure.Conflict("resource %s mounts something else at %s: choose a directory outside of it",
					r.GetName(), other)
			}
		}
	}
	return nil
}

func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }
