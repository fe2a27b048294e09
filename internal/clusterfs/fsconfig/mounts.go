// Package fsconfig reads what the API says of cluster file systems, and makes the groups that they need.
package fsconfig

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

// Served is the type of a file system that is no GFS2.
const Served = "served"

// Find a file system by its volume, or by its mount point.
func Find(all []*v1.ClusterFS, name string) (*v1.ClusterFS, error) {
	var names []string
	var found []*v1.ClusterFS
	for _, fs := range all {
		at := func(m *v1.ClusterFSMount) bool {
			return slices.Contains([]string{m.GetMountPoint(), m.GetNextMountPoint()}, filepath.Clean(name))
		}
		if fs.GetVolume() == name || slices.ContainsFunc(fs.GetMounts(), at) {
			found = append(found, fs)
		}
		names = append(names, fs.GetVolume())
	}
	switch len(found) {
	case 0:
		return nil, failure.NotThere("cluster file system", name, names)
	case 1:
		return found[0], nil
	}
	return nil, failure.Usage("%s and %s are both mounted at %s: name the volume",
		found[0].Volume, found[1].Volume, name)
}

// Nodes returns the nodes of some of the mounts.
func Nodes(fs *v1.ClusterFS, wanted func(*v1.ClusterFSMount) bool) (names []string) {
	for _, m := range fs.GetMounts() {
		if wanted(m) && !slices.Contains(names, m.GetNode()) {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// RequireUnmounted refuses while any node has a session.
func RequireUnmounted(fs *v1.ClusterFS) error {
	if err := RequireNoLostMount(fs, nil); err != nil {
		return err
	}
	using := Nodes(fs, func(m *v1.ClusterFSMount) bool { return m.GetSession() != 0 })
	if len(using) > 0 {
		return failure.Conflict("%s is mounted on %s", fs.GetVolume(), strings.Join(using, ", ")).
			Then("unmount it first: holdfast fs unmount " + fs.GetVolume())
	}
	return nil
}

// Chosen returns the mounts on some nodes; all if there are none.
func Chosen(fs *v1.ClusterFS, only []string) []*v1.ClusterFSMount {
	return slices.DeleteFunc(slices.Clone(fs.GetMounts()), func(m *v1.ClusterFSMount) bool {
		return len(only) > 0 && !slices.Contains(only, m.GetNode())
	})
}

// RequireNoLostMount fails while a chosen node that is away may still write to a GFS2.
func RequireNoLostMount(fs *v1.ClusterFS, only []string) error {
	for _, m := range Chosen(fs, only) {
		if IsGFS2(fs) && m.GetState() == states.MountAway && m.GetSession() != 0 {
			return failure.Conflict("%s is away, and may still have %s mounted", m.GetNode(), fs.GetVolume()).
				Then(cmp.Or(fs.GetTrouble(), "wait until it is fenced or back"))
		}
	}
	return nil
}

func IsGFS2(fs *v1.ClusterFS) bool { return fs.GetType() == gfs2.Type }

// IsDisk says whether a file system is named by the path of a disk, and not as GROUP/VOLUME.
func IsDisk(name string) bool { return filepath.IsAbs(name) }

// RefuseForGFS2 refuses a command that only the served form has.
func RefuseForGFS2(fs *v1.ClusterFS, what, instead string) error {
	if IsGFS2(fs) {
		return failure.Conflict("%s is a GFS2, and Holdfast does not %s", fs.GetVolume(), what).Then(instead)
	}
	return nil
}

// Checkpoints of a volume among the snapshots of its disk group.
func Checkpoints(all []*v1.SnapshotInfo, volume string) []*v1.SnapshotInfo {
	return slices.DeleteFunc(all, func(s *v1.SnapshotInfo) bool {
		return s.GetGroup()+"/"+s.GetSource() != volume || s.GetState() == states.SnapshotDeleted
	})
}

// CheckpointName is the NAME of the snapshot VOLUME.NAME.
func CheckpointName(s *v1.SnapshotInfo) string {
	return strings.TrimPrefix(s.GetName(), s.GetSource()+".")
}

// FindCheckpoint by its name.
func FindCheckpoint(checkpoints []*v1.SnapshotInfo, name string) (*v1.SnapshotInfo, error) {
	var names []string
	for _, s := range checkpoints {
		if CheckpointName(s) == name {
			return s, nil
		}
		names = append(names, CheckpointName(s))
	}
	return nil, failure.NotThere("checkpoint", name, names)
}
