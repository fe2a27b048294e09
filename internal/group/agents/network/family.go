package network

import (
	"net/netip"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Family lists the agents of this package.
var Family = host.Family{
	Kinds: []host.Kind{
		ipKind,
		ipMultiNICKind,
		nicKind,
		multiNICKind,
		subnetKind,
		dnsSetting.Kind(),
		routeSetting.Kind(),
		sourceAddressSetting.Kind(),
		firewallMarkSetting.Kind(),
	},
	Protect: protectAddress,
}

// protectAddress has guard remove the address of a resource.
func protectAddress(_ host.Place, typ string, a map[string]string, out *guardpb.Protect) (bool, error) {
	if typ != ipKind.Type.GetName() && typ != ipMultiNICKind.Type.GetName() {
		return false, nil
	}
	prefix, _ := netip.ParsePrefix(a["Address"]) // apply has checked both
	if m, _ := ParseMove(a["Move"], prefix); m.IsRouted() {
		out.Addresses = append(out.Addresses, a["Address"]+" "+loopback)
		return m.Way != ByProbe, nil // that has a process
	}
	out.Addresses = append(out.Addresses, a["Address"]+" "+a["Device"]) // without a card: on whichever it is
	return true, nil
}
