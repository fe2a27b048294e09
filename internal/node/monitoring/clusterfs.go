package monitoring

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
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
		one.flag("fs_waiting", s.whyWaiting(fs) != "")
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

// whyWaiting says why programs on all nodes wait; empty: they do not. A server without I/O has not noticed that its
// volume has failed, but the disk group's master has.
func (s *survey) whyWaiting(fs *v1.ClusterFS) string {
	failed := func(v *v1.VolumeInfo) bool {
		return v.GetGroup()+"/"+v.GetName() == fs.GetVolume() && v.GetState() == v1.VolumeState_VOLUME_STATE_FAILED
	}
	if isMounted(fs) && slices.ContainsFunc(s.volumes, failed) {
		return "its volume has failed"
	}
	return fs.GetTrouble()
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

func (s *survey) checkFileSystems(e *examination) {
	for _, fs := range s.fileSystems {
		name := fs.GetVolume()
		if why := s.whyWaiting(fs); why != "" {
			e.found(Failed, "holdfast fs show "+name, "programs wait for file system %s: %s", name, why)
			continue
		}
		for _, m := range fs.GetMounts() {
			s.checkMount(e, name, m)
		}
		if node := s.soleCopyOf(name); node != "" && len(s.cluster.GetMembers()) > 1 {
			e.found(Warning, "add a mirror, or repair the other copy; holdfast volume show "+name,
				"file system %s waits on all nodes if %s fails, which has its only complete copy", name, node)
		}
	}
}

func (s *survey) checkMount(e *examination, name string, m *v1.ClusterFSMount) {
	explain := "holdfast explain resource " + m.GetResource()
	switch {
	case m.GetState() == "faulted":
		e.found(Failed, explain+", then holdfast fs mount "+name, "%s has lost its mount of %s: %s", m.GetNode(), name,
			m.GetMessage())
	case !m.GetMounted():
	case m.GetMessage() != "":
		e.found(Warning, explain, "the mount of %s on %s is impaired: %s", name, m.GetNode(), m.GetMessage())
	case s.statusOf(m).GetRestarts() > 0:
		e.found(Warning, explain, "%s has lately lost its mount of %s, which ended its programs there", m.GetNode(),
			name)
	}
}

func (s *survey) statusOf(m *v1.ClusterFSMount) *v1.ResourceStatus {
	for _, r := range s.resources {
		for _, on := range r.GetNodes() {
			if r.GetResource().GetName() == m.GetResource() && on.GetNode() == m.GetNode() {
				return on.GetStatus()
			}
		}
	}
	return nil
}

// soleCopyOf returns the node that has the only complete copy of a volume; empty: none has.
func (s *survey) soleCopyOf(volume string) string {
	for _, r := range s.resources {
		for _, on := range r.GetNodes() {
			if slices.Contains(strings.Split(on.GetStatus().GetSoleCopies(), ", "), volume) {
				return on.GetNode()
			}
		}
	}
	return ""
}
