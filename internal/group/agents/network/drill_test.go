package network

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestDrillOfSeveralCards(t *testing.T) {
	h := newRig(t, "sessions").Host
	cardBoards.Of(h).take(host.Key{Group: "g", Resource: "nics"}, &cardSet{active: "eth1"})
	cardBoards.Of(h).take(host.Key{Group: "net", Resource: "nics"}, &cardSet{})
	type attributes = map[string]string
	agenttest.WantDrills(t, h, map[string]agenttest.DrillCase{
		"no key": {Kind: "DNS", Attributes: map[string]string{"TSIGKeyFile": "/nowhere/key"},
			Bad: "TSIGKeyFile: there is no /nowhere/key"},
		"a card of several": {Kind: "IPMultiNIC", Attributes: attributes{"Address": "127.99.0.1/8", "MultiNIC": "nics"},
			Bad: ""},
		"no card works": {Kind: "IPMultiNIC", Attributes: attributes{"Address": "127.99.0.1/8", "MultiNIC": "nics",
			"MultiNICGroup": "net"}, Bad: "no card of nics works"},
		"unknown cards": {Kind: "IPMultiNIC", Attributes: attributes{"Address": "127.99.0.1/8",
			"MultiNIC": "cards"}, Bad: "the cards of cards have not been looked at"},
	})
}
