package foreign

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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
