package storage

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// Groups that run on several nodes at once, and what must be on one node only.

// manyMayMount are file systems on block devices that several nodes may mount at once: they are made for it, or never
// written.
var manyMayMount = []string{"gfs2", "ocfs2", "gpfs", "lustre", "cvfs", "squashfs", "erofs", "iso9660", "cramfs",
	"romfs"}

// leavesLog are options by which a file system that is mounted read-only does not write its log back either.
var leavesLog = []string{"noload", "norecovery", "nologreplay", "rescue=nologreplay", "rescue=all"}

// mountsApart says why a file system on a block device must be mounted by one node at a time; empty: it need not.
func mountsApart(a map[string]string) string {
	options := strings.Split(a["MountOpt"], ",")
	unwritten := slices.Contains(options, "ro") &&
		slices.ContainsFunc(options, func(o string) bool { return slices.Contains(leavesLog, o) })
	if a["OwnDevice"] == "true" || slices.Contains(manyMayMount, a["FSType"]) || unwritten || a["FSType"] == "vxfs" &&
		slices.Contains(options, "cluster") {
		return ""
	}
	return fmt.Sprintf("%s on %s is not made to be mounted by several nodes at once, and would be destroyed: "+
		"if each node has a device of its own there, write OwnDevice: true; else use a cluster file system (gfs2, "+
		"ocfs2), or a failover group", a["FSType"], a["BlockDevice"])
}

// Together returns what is to be thought of before a resource is in a group that runs on several nodes at once.
func Together(r *v1.Resource) []error {
	if r.GetType() != mountKind.Type.GetName() {
		return nil
	}
	for _, node := range append([]string{""}, slices.Sorted(maps.Keys(r.GetNodeAttributes()))...) {
		a := state.Attributes(r, mountKind.Type, node)
		device := deviceFile(a["BlockDevice"])
		if why := mountsApart(a); strings.HasPrefix(device, "/dev/") && why != "" {
			return []error{attr.FaultOf("FSType", "%s", why)}
		}
	}
	return nil
}
