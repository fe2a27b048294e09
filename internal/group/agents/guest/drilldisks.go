package guest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// drillDisks notes what stands at the paths that a guest writes. The cluster compares that between the nodes.
func drillDisks(ctx context.Context, a map[string]string, paths []string, d *host.Findings) {
	d.Disks = map[string]string{}
	if a["OwnDisks"] == "true" {
		return
	}
	for _, path := range paths {
		origin := d.Origin(path)
		if d.Provider(origin) != "" {
			continue
		}
		if identity := diskIdentity(ctx, d.Host, origin); identity != "" {
			d.Disks[path] = identity
		} else if qemu.IsNameless(origin) {
			d.Unchecked("whether %s is one disk on all nodes: it has no WWID or serial number", path)
		}
	}
}

// checkNoOwnDisk refuses the migration of a guest that writes a disk of which each node is meant to have its own.
func checkNoOwnDisk(a map[string]string, written []string) error {
	if a["OwnDisks"] != "true" {
		return nil
	}
	for _, path := range written {
		_, isVolume := clusterfs.VolumeOf(path)
		if !isVolume && qemu.MayBeOwn(path) {
			return fmt.Errorf("OwnDisks says that each node has its own %s: use holdfast group switch", path)
		}
	}
	return nil
}

// diskIdentity knows a volume by its disk group, since each node may have a group of that name.
func diskIdentity(ctx context.Context, h *host.Host, path string) string {
	volume, isVolume := clusterfs.VolumeOf(path)
	if !isVolume {
		return qemu.DiskIdentity(path)
	}
	group, _, _ := strings.Cut(volume, "/")
	if h.Vold.Process == nil || storage.KeptVold(ctx, h) == 0 {
		return ""
	}
	return storage.VolumeManager(h).GroupID(ctx, group)
}

// drillBackingFiles notes which of the images' backing files this node has. A standby may not see the images before a
// failover, so it also looks for the files that other nodes have noted.
func drillBackingFiles(ctx context.Context, a map[string]string, images []string, d *host.Findings) {
	if a["OwnDisks"] == "true" {
		return // each node's copy may have another base
	}
	var paths []string
	for _, image := range images {
		if d.Provider(image) == "" {
			paths = append(paths, qemu.BackingFiles(image)...)
		}
	}
	noteFiles(ctx, d, state.BackingKey, paths)
}

// noteFiles lists which files this node has: of its own, and of those that the guest's node has noted under a key.
func noteFiles(ctx context.Context, d *host.Findings, key string, own []string) {
	status, _ := runningElsewhere(ctx, d)
	paths := slices.Concat(own, strings.Split(status.GetDisks()[key], "\n"))
	slices.Sort(paths)
	paths = slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil && d.Provider(path) == ""
	})
	d.Disks[key] = strings.Join(paths, "\n")
}

// runningElsewhere returns the guest's status and its attributes in force, if it runs on another node.
func runningElsewhere(ctx context.Context, d *host.Findings) (status *v1.ResourceStatus, attributes map[string]string) {
	if d.Host.Cluster == nil {
		return nil, nil
	}
	_ = d.Host.Cluster.Read(ctx, func(s *statepb.State) { // else the cluster finds files lacking
		resources := s.GetGroups()[d.Key.Group].GetResources()
		i := slices.IndexFunc(resources, func(r *v1.Resource) bool { return r.GetName() == d.Key.Resource })
		for node, group := range s.GetGroupStatus()[d.Key.Group].GetNodes() {
			there := group.GetResources()[d.Key.Resource]
			if node == d.Host.Node || there.GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
				continue
			}
			status = proto.CloneOf(there)
			if attributes = status.GetAttributes(); len(attributes) == 0 && i >= 0 {
				attributes = state.Attributes(resources[i], s.GetTypes()[resources[i].GetType()], node)
			}
		}
	})
	return status, attributes
}
