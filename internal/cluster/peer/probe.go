package peer

// A probe lets a machine check its network before it uses up its token.

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
)

const (
	// NonceSize is the length of the datagram that a member sends for a probe.
	NonceSize = 16
	// Ports is how many TCP ports a node uses from that of a link on: the cluster's, then two of the volumes.
	Ports = ports.Volumes - ports.Link + 1
)

// Probe asks one member about an invitation, which stays good. With a nonce the member also tries to reach the
// invited node. The reply is nil if the member is of a release without probes.
func Probe(ctx context.Context, address string, i *peerpb.Invitation, nonce []byte) (*peerpb.ProbeReply, error) {
	a, err := identity.NewApplicant()
	if err != nil {
		return nil, err
	}
	r := &peerpb.EnrollRequest{Probe: &peerpb.Probe{Id: i.GetId(), Secret: i.GetSecret(), Nonce: nonce}}
	reply, err := exchange(ctx, address, i, a, r)
	return reply.GetProbe(), err
}

// Knock is a member's part of a probe. It sends the nonce to each link over UDP, connects to each of their TCP ports,
// and returns the TCP endpoints that did not answer.
func Knock(ctx context.Context, links []string, nonce []byte) (unreachable []string) {
	if len(nonce) != NonceSize {
		return nil
	}
	dialer := net.Dialer{Timeout: handshakeLimit}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, link := range links {
		for _, endpoint := range Endpoints(link) {
			all.Go(func() {
				if c, err := dialer.DialContext(ctx, "tcp", endpoint); err == nil {
					c.Close()
				} else {
					mu.Lock()
					defer mu.Unlock()
					unreachable = append(unreachable, endpoint)
				}
				// One datagram for each port, so that the loss of one does not look like a firewall.
				if c, err := dialer.DialContext(ctx, "udp", link); err == nil {
					_, _ = c.Write(nonce)
					c.Close()
				}
			})
		}
	}
	all.Wait()
	return unreachable
}

// Endpoints are the TCP endpoints that go with a link ("ip:port"), its own first.
func Endpoints(link string) (all []string) {
	first, err := netip.ParseAddrPort(link)
	if err != nil {
		return nil
	}
	for i := range uint16(Ports) {
		all = append(all, netip.AddrPortFrom(first.Addr(), first.Port()+i).String())
	}
	return all
}
