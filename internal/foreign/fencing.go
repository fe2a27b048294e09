package foreign

import (
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// harmlessTypes keep no data, fence their disks themselves, or have a rule of their own for when they need fencing.
var harmlessTypes = strings.Fields(`IP IPMultiNIC NIC MultiNIC Subnet DNS Proxy Phantom RemoteGroup CoordPoint
	FileOnOff FileOnOnly FileNone ElifNone DiskGroup Volume CVMVolDg CVMCluster VolumeDaemon Replica ReplicaPrimary
	Mount CFSMount GFS2Mount`)

// NeedsFencing says whether a group of a cluster that fenced must still wait for that (I5). It must, unless all its
// agents are known to be harmless: no configuration tells what a program writes.
func NeedsFencing(cfg *v1.Configuration, g *v1.Group) bool {
	if g.GetParallel() || len(g.GetSystemList()) < 2 {
		return false // nobody takes it over
	}
	return slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return !harmless(cfg, r) })
}

func harmless(cfg *v1.Configuration, r *v1.Resource) bool {
	if r.GetType() == state.LeaderType {
		for _, g := range cfg.GetGroups() {
			if led := find(g.GetResources(), r.GetAttributes()["Resource"]); led != nil {
				r = led
				break
			}
		}
	}
	if ocf := find(cfg.GetTypes(), r.GetType()).GetOcf(); ocf != nil {
		return attr.OCFIsHarmless(ocf.GetAgent())
	}
	return slices.Contains(harmlessTypes, r.GetType())
}

var (
	weakLevels = Warning.Topic("No level can fence this node when it is dead or cut off, so its groups then wait",
		"fence_kdump only hears of a crash dump, and a heuristic switches nothing. Another device may have followed",
		"Add a level with a device that switches the node off (docs/tasks/fencing.md)")
	exclusiveStorage = Severe.Topic("This storage is for one node, and would be active on several nodes at once. "+
		"Its group is frozen", "Each node activated or mounted a device of this name",
		"If each node has its own device, run holdfast group unfreeze. Else let the group fail over, or use a "+
			"shared disk group or a cluster file system")
)

// reportWeakLevels finds the nodes whose levels can't switch them off.
func (d *Draft) reportWeakLevels() {
	agent := func(name string) string { return find(d.Config.Cluster.GetFenceDevices(), name).GetAgent() }
	listens := func(name string) bool { return agent(name) == "fence_kdump" }
	acts := func(name string) bool { return !strings.HasPrefix(agent(name), "fence_heuristics") }
	fences := func(l *v1.FenceLevel) bool {
		return slices.ContainsFunc(l.Devices, acts) && !slices.ContainsFunc(l.Devices, listens)
	}
	for _, n := range d.Config.Nodes {
		if at := protoyaml.Object("node", n.Name).String(); len(n.FenceLevels) > 0 &&
			!slices.ContainsFunc(n.FenceLevels, fences) {
			d.Report.Add(d.origin(at), at, "fenceLevels", weakLevels)
		}
	}
}

var (
	exclusiveAgents    = strings.Fields("LVM LVM-activate Raid1 mdraid ZFS")
	clusterFileSystems = strings.Fields("gfs gfs2 ocfs2 lustre gpfs cvfs")
	blockDevice        = regexp.MustCompile(`^(/dev/|-[UL]|(PART)?(UUID|LABEL)=)`)
)

// reportExclusiveStorage freezes parallel groups with storage that has no lock manager. Apply judges the type Mount.
func (d *Draft) reportExclusiveStorage() {
	for _, g := range d.Config.Groups {
		for _, r := range g.Resources {
			if !d.NoOldCluster && g.Parallel && len(g.SystemList) > 1 && d.isExclusive(g, r) {
				at := protoyaml.Object("group", g.Name).Object("resource", r.Name)
				d.Report.Add(d.origin(at.String()), "resource "+r.Name, "", exclusiveStorage)
				d.Hold(g.Name, "resource "+r.Name+" is storage for one node")
			}
		}
	}
}

func (d *Draft) isExclusive(g *v1.Group, r *v1.Resource) bool {
	t := find(d.Config.Types, r.Type)
	agent := t.GetOcf().GetAgent()
	if agent != "Filesystem" {
		return r.Type == "LVMVolumeGroup" || slices.Contains(exclusiveAgents, agent)
	}
	return slices.ContainsFunc(g.SystemList, func(node string) bool {
		a := state.Attributes(r, t, node)
		return blockDevice.MatchString(a["device"]) && !slices.Contains(clusterFileSystems, a["fstype"])
	})
}
