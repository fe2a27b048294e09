package network

import (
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
	out.Addresses = append(out.Addresses, a["Address"]+" "+a["Device"]) // without a card: on whichever it is
	return true, nil
}
