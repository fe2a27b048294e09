package guest

import (
	"context"
	"os"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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
	paths := notedBackingFiles(ctx, d)
	for _, image := range images {
		if d.Provider(image) == "" {
			paths = append(paths, qemu.BackingFiles(image)...)
		}
	}
	slices.Sort(paths)
	paths = slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil && d.Provider(path) == ""
	})
	d.Disks[state.BackingKey] = strings.Join(paths, "\n")
}

// notedBackingFiles are those of the guest where it runs, if that is on another node.
func notedBackingFiles(ctx context.Context, d *host.Findings) (paths []string) {
	if d.Host.Cluster == nil {
		return nil
	}
	_ = d.Host.Cluster.Read(ctx, func(s *statepb.State) { // else the cluster finds them lacking
		for node, group := range s.GetGroupStatus()[d.Key.Group].GetNodes() {
			r := group.GetResources()[d.Key.Resource]
			if node != d.Host.Node && r.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
				paths = slices.AppendSeq(paths, strings.SplitSeq(r.GetDisks()[state.BackingKey], "\n"))
			}
		}
	})
	return paths
}
