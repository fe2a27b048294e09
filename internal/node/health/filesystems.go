package health

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

func (j *judge) fileSystems() {
	if len(j.FileSystems) == 0 || !j.hasQuorum() {
		return
	}
	keepers := map[string]string{} // of the only complete copy, by volume
	members := j.GetView().GetMembers()
	for _, m := range members {
		volumes, _ := state.SoleCopies(j.State, m.GetNode())
		for _, volume := range volumes {
			keepers[volume] = m.GetNode()
		}
	}
	for _, fs := range j.FileSystems {
		name := fs.GetVolume()
		if why := j.whyWaiting(fs); why != "" {
			j.add(fsWaits, args{"name": name, "why": why})
			continue
		}
		for _, m := range fs.GetMounts() {
			j.mount(name, m)
		}
		if keepers[name] != "" && len(members) > 1 {
			j.add(fsOneCopy, args{"name": name, "node": keepers[name]})
		}
	}
}

// whyWaiting says why programs on all nodes wait; empty: they do not. A server without I/O has not noticed that its
// volume has failed, but the disk group's master has.
func (j *judge) whyWaiting(fs *v1.ClusterFS) string {
	failed := func(c *condition) bool { return c.kind == volumeFailed && c.arg("name") == fs.GetVolume() }
	if slices.ContainsFunc(fs.GetMounts(), (*v1.ClusterFSMount).GetMounted) && slices.ContainsFunc(j.found, failed) {
		return "its volume has failed"
	}
	return fs.GetTrouble()
}

func (j *judge) mount(name string, m *v1.ClusterFSMount) {
	a := args{"name": name, "node": m.GetNode(), "resource": m.GetResource(), "why": m.GetMessage()}
	status := j.on(m.GetGroup(), m.GetNode()).GetResources()[m.GetResource()]
	switch {
	case m.GetState() == states.MountFaulted:
		j.add(mountLost, a).cause = j.ofGroup[m.GetGroup()]
	case !m.GetMounted():
	case m.GetMessage() != "":
		j.add(mountImpaired, a).cause = j.ofGroup[m.GetGroup()]
	case status.GetUnready() != "":
		a["why"] = "the node could not become its server: " + status.GetUnready()
		j.add(mountImpaired, a)
	case status.GetRestarts() > 0:
		j.add(mountRenewed, a) // an expelled node mounts again at once
	}
}
