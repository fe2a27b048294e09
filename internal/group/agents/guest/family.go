package guest

import (
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		machineKind,
		libvirtKind,
		containerKind,
	},
	Protect: protectGuest,
}

// protectGuest has guard stop containers and libvirt's domains, which run outside of their group's control group.
func protectGuest(p host.Place, typ string, _ map[string]string, out *guardpb.Protect) (bool, error) {
	switch {
	case typ == containerType && p.Host.CgroupTop != "":
		out.OtherCgroups = append(out.OtherCgroups, p.Host.ContainerDir(p.Resource))
		return true, nil
	case typ == libvirtType:
		if r := p.Record(); r.Main.Alive() {
			out.ProcessGroups = append(out.ProcessGroups, int32(r.Session))
		}
		return true, nil
	}
	return false, nil
}
