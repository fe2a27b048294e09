package monitoring

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

func isClusterMount(r *v1.ResourceInfo) bool {
	return slices.Contains([]string{clusterfs.MountType, state.GFS2MountType}, r.GetResource().GetType())
}

func isMounted(fs *v1.ClusterFS) bool {
	return slices.ContainsFunc(fs.GetMounts(), (*v1.ClusterFSMount).GetMounted)
}

func (s *survey) clusterFSMetrics(all samples) {
	self := s.status.GetSource().GetNode()
	for _, fs := range s.fileSystems {
		one := all.of(fs.GetVolume())
		one.flag("fs_waiting", s.waits(fs))
		one.flag("fs_served_here", fs.GetServer() == self && fs.GetTrouble() == "")
		var mountedHere, impairedHere bool
		for _, m := range fs.GetMounts() {
			one.flag("fs_mounts", m.GetMounted())
			if m.GetNode() == self && m.GetMounted() {
				mountedHere, impairedHere = true, m.GetMessage() != ""
			}
		}
		one.flag("fs_mounted_here", mountedHere)
		one.flag("fs_impaired_here", impairedHere)
	}
}

// waits says whether programs on all nodes wait for a file system.
func (s *survey) waits(fs *v1.ClusterFS) bool {
	return fs.GetTrouble() != "" || slices.ContainsFunc(s.status.GetConditions(), func(c *v1.Condition) bool {
		return c.GetCode() == health.FSWaits && c.GetArguments()["name"].GetText() == fs.GetVolume()
	})
}

// servers says who serves the file systems.
func (s *survey) servers() string {
	var parts []string
	for _, fs := range s.fileSystems {
		switch {
		case fs.GetServer() != "":
			parts = append(parts, fs.GetServer()+" serves "+fs.GetVolume())
		case isMounted(fs):
			parts = append(parts, fs.GetVolume()+" is mounted")
		default:
			parts = append(parts, fs.GetVolume()+" is unmounted")
		}
	}
	return strings.Join(parts, ", ")
}
