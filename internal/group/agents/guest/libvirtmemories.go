package guest

import (
	"context"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

// Whether the UEFI variables and the TPM of a domain of libvirt come along at a failover.

// wouldLose says what does not, and what to do.
func wouldLose(what string) string {
	return state.WouldLose + what + ": move that to shared storage, or to a volume with a Mount that the guest requires"
}

// drillMemories notes the UEFI variables and the TPM that a start here would take from this node's own storage.
func drillMemories(ctx context.Context, a map[string]string, memories []virt.Memory, f *host.Findings) {
	if a["OwnDisks"] == "true" {
		return
	}
	mounts := groupMounts(ctx, f)
	var own []virt.Memory
	for _, m := range memories {
		switch path, mount := mounts.locate(m.Path); {
		case mount != nil && staysOnNode(mount):
			own = append(own, m)
		case mount != nil:
		case (virt.Memory{Path: path}).IsLocal():
			own = append(own, m)
			// An agent of another product may mount it first, and the cluster then ignores what is noted below.
			f.Unchecked("%s in %s, which may differ between the nodes", m.What, m.Path)
		default:
			f.Unchecked("whether all nodes share %s in %s", m.What, m.Path)
		}
	}
	if len(own) > 0 {
		f.Disks[state.LeftBehindKey] = wouldLose(virt.Describe(own)) + ", or accept the loss with OwnDisks: true"
	}
}

// staysOnNode says whether each node has other files in a Mount.
func staysOnNode(mount map[string]string) bool {
	return mount["OwnDevice"] == "true" || slices.Contains([]string{"tmpfs", "ramfs"}, mount["FSType"])
}

// A mountTable has the attributes of resources of type Mount, by their mount points without symbolic links.
type mountTable map[string]map[string]string

func (t mountTable) add(attributes map[string]string) {
	t[host.FollowLinks(attributes["MountPoint"])] = attributes
}

// groupMounts are those that a start would make, and those that failover groups have here now. The latter look like the
// node's own, and the drill's result must still be true when they have left.
func groupMounts(ctx context.Context, f *host.Findings) mountTable {
	mounts := mountTable{}
	for _, attributes := range movingMounts(ctx, f.Host) {
		mounts.add(attributes)
	}
	for _, p := range f.Pending {
		if p.Type == "Mount" {
			mounts.add(p.Attributes)
		}
	}
	return mounts
}

// movingMounts are the attributes of the failover groups' Mounts that are online on this node.
func movingMounts(ctx context.Context, h *host.Host) (all []map[string]string) {
	if h.Cluster == nil {
		return nil
	}
	_ = h.Cluster.Read(ctx, func(s *statepb.State) { // else they count as the node's own
		for name, g := range s.GetGroups() {
			here := s.GetGroupStatus()[name].GetNodes()[h.Node].GetResources()
			for _, r := range g.GetResources() {
				isOnline := here[r.GetName()].GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
				if r.GetType() == "Mount" && isOnline && !g.GetParallel() {
					all = append(all, maps.Clone(state.Attributes(r, s.GetTypes()["Mount"], h.Node)))
				}
			}
		}
	})
	return all
}

// locate follows symbolic links and bind mounts. It returns where a path leads, and the Mount that has it; nil: none.
func (t mountTable) locate(path string) (_ string, mount map[string]string) {
	unused := maps.Clone(t)
	for {
		path = host.FollowLinks(path)
		point := unused.innermost(path)
		if mount = unused[point]; mount["FSType"] != "bind" {
			return path, mount
		}
		delete(unused, point)
		path = mount["BlockDevice"] + strings.TrimPrefix(path, point)
	}
}

// innermost mount point above a path; empty: there is none.
func (t mountTable) innermost(path string) (found string) {
	for point := range t {
		if strings.HasPrefix(path+"/", point+"/") && len(point) > len(found) {
			found = point
		}
	}
	return found
}
