package recipe

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A recipe for a directory of a cluster file system lets a group depend on the value CFSGroup.
const (
	// CFSPath is its parameter for the directory.
	CFSPath = "path"
	// CFSGroup mounts the file system, and CFSVolume has it. The plan finds both.
	CFSGroup  = "cfs_group"
	CFSVolume = "cfs_volume"
)

// OnClusterFS says whether a recipe is one of those.
func OnClusterFS(r *v1.Recipe) bool {
	mounts := func(d *v1.GroupDependency) bool { return d.GetGroup() == "${"+CFSGroup+"}" }
	return slices.ContainsFunc(r.GetGroups(), func(g *v1.Group) bool {
		return slices.ContainsFunc(g.GetDependsOn(), mounts)
	})
}
