package fsconfig

import (
	"path/filepath"
	"regexp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// VolumeGroupName is the usual name of the group that runs the volume daemons.
const VolumeGroupName = "cvm"

func HasVolumes(g *v1.Group) bool {
	isCluster := func(r *v1.Resource) bool { return r.GetType() == "CVMCluster" }
	return g.GetParallel() && slices.ContainsFunc(g.GetResources(), isCluster)
}

// VolumeGroup returns the group that runs the volume daemons, as it has to be for these nodes.
func VolumeGroup(config *v1.Configuration, nodes []string) *v1.Group {
	g := &v1.Group{Name: VolumeGroupName, Parallel: true, Resources: []*v1.Resource{
		{Name: "vold", Type: "VolumeDaemon"}, {Name: "cluster", Type: "CVMCluster", Requires: []string{"vold"}},
	}}
	if i := slices.IndexFunc(config.GetGroups(), HasVolumes); i >= 0 {
		g = config.Groups[i]
	}
	AddNodes(g, nodes)
	return g
}

func AddNodes(g *v1.Group, nodes []string) {
	// A group on a replica must not start by itself.
	autoStarts := len(g.GetAutoStartList()) > 0 || len(g.GetSystemList()) == 0
	for _, node := range nodes {
		if slices.Contains(g.GetSystemList(), node) {
			continue
		}
		g.SystemList = append(g.SystemList, node)
		if autoStarts {
			g.AutoStartList = append(g.AutoStartList, node)
		}
	}
}

var notInNames = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// ShortName returns at most so many bytes of the end of a path, as a name. Disks differ in the ends of their names.
func ShortName(path string, most int) string {
	name := notInNames.ReplaceAllString(filepath.Base(path), "-")
	return name[max(0, len(name)-most):]
}
