package catalog

import (
	"net"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agents/clusterstate"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/agents/guest"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Host is a host with all bundled agents. It passes the cluster's news to those that need them.
type Host struct{ *host.Host }

// NewHost is [host.New] with all Families.
func NewHost(o host.Options) (Host, error) {
	o.Families = Families
	h, err := host.New(o)
	return Host{h}, err
}

// Admit takes a connection on which another node sends a guest.
func (h Host) Admit(node string, c net.Conn) { guest.Admit(h.Host, node, c) }

// ClonesChanged must be called after each change of the state. It does not wait.
func (h Host) ClonesChanged(s *statepb.State) { external.ClonesChanged(h.Host, s) }

// SetSignals replaces the signals that generic resources follow.
func (h Host) SetSignals(signals map[string]clusterstate.Signal) {
	clusterstate.SetSignals(h.Host, signals)
}

// StatesChanged tells proxies that recorded states have changed. It calls look before it returns.
func (h Host) StatesChanged(look func(host.Target) v1.ResourceState) {
	clusterstate.StatesChanged(h.Host, look)
}
