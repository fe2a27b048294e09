package api

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/servicemap"
)

// This file predicts what happens to cluster file systems. The planner can't: their groups stay online while programs
// wait. Simulations, dry runs and explanations all ask here.

// mostNamed is how many file systems or groups a sentence names.
const mostNamed = 8

// An fsEffect is what a change does to the programs of the nodes that still mount a file system.
type fsEffect int

const (
	fsGoesOn fsEffect = iota
	// fsPauses until another node serves it.
	fsPauses
	// fsRecovers: a GFS2 pauses for the departure of any node.
	fsRecovers
	// fsWaits until a copy of its volume is back.
	fsWaits
)

// effectOn a file system if only some nodes go on mounting it, and some volumes are lost.
func effectOn(fs *v1.ClusterFS, stays func(*v1.ClusterFSMount) bool, lostVolumes []string) fsEffect {
	left := mountingNodes(fs, stays)
	switch {
	case len(left) == 0:
		return fsGoesOn // nobody is left to wait
	case slices.Contains(lostVolumes, fs.GetVolume()):
		return fsWaits
	case fs.GetServer() != "" && !slices.Contains(left, fs.GetServer()):
		return fsPauses
	case fs.GetType() == gfs2.Type && len(left) < len(mountingNodes(fs, func(*v1.ClusterFSMount) bool { return true })):
		return fsRecovers
	}
	return fsGoesOn
}

// mountingNodes are the nodes of some of the mounts that have a session. A GFS2 has one while it waits to mount,
// which does not count.
func mountingNodes(fs *v1.ClusterFS, wanted func(*v1.ClusterFSMount) bool) (nodes []string) {
	for _, m := range fs.GetMounts() {
		waits := fs.GetType() == gfs2.Type && m.GetState() == mounting
		if m.GetSession() != 0 && !waits && wanted(m) && !slices.Contains(nodes, m.GetNode()) {
			nodes = append(nodes, m.GetNode())
		}
	}
	return nodes
}

// soleCopiesOn returns the volumes whose only complete copy is on one of some nodes.
func (l *look) soleCopiesOn(nodes ...string) (volumes []string) {
	for _, node := range nodes {
		names, _ := state.SoleCopies(l.State, node)
		volumes = append(volumes, names...)
	}
	return volumes
}

// volumesLostTogether returns the volumes that no single node takes with it, but all that some steps lose do. The state
// knows only of single copies, so the volume manager tells them.
func (l *look) volumesLostTogether(ctx context.Context, storage StorageBackend, steps []*v1.SimulateStep) []string {
	nodes := l.goneAfter(l.withNodesOfSites(steps))
	var sites []string
	for _, st := range steps {
		if site := st.GetFailSite(); site != "" && l.GetSites().GetPeers()[site] == nil {
			sites = append(sites, site)
		}
	}
	if storage == nil || len(nodes) < 2 && len(sites) == 0 || len(nodes) == len(l.GetView().GetMembers()) {
		return nil
	}
	facts := servicemap.Facts{Nodes: l.nodeInfos(), Storage: storage.Storage(ctx)}
	alone := l.soleCopiesOn(nodes...)
	isLostAlone := func(volume string) bool { return slices.Contains(alone, volume) }
	return slices.DeleteFunc(servicemap.VolumesLostWith(facts, nodes, sites...), isLostAlone)
}

// goneAfter returns the members that are away at the end of some steps.
func (l *look) goneAfter(steps []*v1.SimulateStep) (nodes []string) {
	for _, st := range steps {
		nodes = append(nodes, st.GetFailNodes().GetNodes()...)
		if node := st.GetStopNode().GetNode(); state.AwaitsCopy(l.State, node) == "" { // else the stop waits
			nodes = append(nodes, node)
		}
		nodes = slices.DeleteFunc(nodes, func(node string) bool {
			return node == st.GetJoinNode() || state.MemberOf(l.State, node) == nil
		})
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// fsForecast continues a simulation's verdict with what it does to cluster file systems.
func (l *look) fsForecast(resp *v1.SimulateResponse, lostVolumes []string) {
	after := map[string][]string{}
	for _, g := range resp.GetGroups() {
		after[g.GetGroup()] = g.GetNodesAfter()
	}
	stays := func(m *v1.ClusterFSMount) bool { return slices.Contains(after[m.GetGroup()], m.GetNode()) }
	volumes, users := map[fsEffect][]string{}, map[fsEffect][]string{}
	for _, fs := range l.clusterFileSystems() {
		effect := effectOn(fs, stays, lostVolumes)
		volumes[effect] = append(volumes[effect], fs.GetVolume())
		for _, user := range l.usersOf(fs) {
			if len(after[user]) > 0 && !slices.Contains(users[effect], user) {
				users[effect] = append(users[effect], user)
			}
		}
	}
	for _, effect := range []fsEffect{fsWaits, fsRecovers, fsPauses} {
		if len(volumes[effect]) == 0 {
			continue
		}
		text := effect.words(volumes[effect])
		if len(users[effect]) > 0 {
			text += ", which holds up " + human.ShortList(users[effect], mostNamed)
		}
		planner.Remark(resp, "; ", text)
	}
}

func (e fsEffect) words(volumes []string) string {
	subject := plural(volumes, "file system ", "file systems ") + human.ShortList(volumes, mostNamed)
	if e == fsRecovers {
		return fmt.Sprintf("%s %s until the node has unmounted, or is shut out or fenced", subject,
			plural(volumes, "pauses", "pause"))
	}
	if e == fsWaits {
		return fmt.Sprintf("%s %s until a complete copy is back", subject, plural(volumes, "waits", "wait"))
	}
	return fmt.Sprintf("%s %s until another node serves %s", subject, plural(volumes, "pauses", "pause"),
		plural(volumes, "it", "them"))
}

// mountingGroups are those that have a mount of a file system.
func mountingGroups(fs *v1.ClusterFS) (groups []string) {
	for _, m := range fs.GetMounts() {
		if !slices.Contains(groups, m.GetGroup()) {
			groups = append(groups, m.GetGroup())
		}
	}
	return groups
}

// usersOf a file system are the groups that depend on its groups, also through others. A group that mounts it beside
// resources that need the mount is one too.
func (l *look) usersOf(fs *v1.ClusterFS) (users []string) {
	for _, m := range fs.GetMounts() {
		needsIt := func(r *v1.Resource) bool { return slices.Contains(r.GetRequires(), m.GetResource()) }
		if slices.ContainsFunc(l.GetGroups()[m.GetGroup()].GetResources(), needsIt) {
			users = append(users, m.GetGroup())
		}
	}
	reached := mountingGroups(fs)
	for i := 0; i < len(reached); i++ {
		needsIt := func(d *v1.GroupDependency) bool {
			return d.GetGroup() == reached[i] && d.GetCategory() != v1.GroupDependency_OFFLINE
		}
		for name, g := range l.GetGroups() {
			if slices.ContainsFunc(g.GetDependsOn(), needsIt) && !slices.Contains(reached, name) {
				reached, users = append(reached, name), append(users, name)
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}
