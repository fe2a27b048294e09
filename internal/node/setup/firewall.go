package setup

import (
	"context"
	"fmt"
	"net/netip"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
)

// Openings are what this machine's firewall must let in from the other nodes.
func (p *Plan) Openings(ctx context.Context) (all []*v1.Opening) {
	own, others := p.links(ctx)
	for _, to := range own {
		udp := fmt.Sprintf("%d/udp", to.Port())
		tcp := fmt.Sprintf("%d-%d/tcp", to.Port(), int(to.Port())+peer.Ports-1)
		for _, other := range others {
			from := netip.PrefixFrom(other.Addr(), other.Addr().BitLen()).String()
			all = append(all, &v1.Opening{Ports: udp, From: from, To: to.Addr().String()},
				&v1.Opening{Ports: tcp, From: from, To: to.Addr().String()})
		}
	}
	return all
}

// links of this machine, and of the other nodes. One that joins learns its own from a member.
func (p *Plan) links(ctx context.Context) (own, others []netip.AddrPort) {
	inv, err := peer.ParseToken(p.JoinToken)
	if err != nil {
		for _, n := range p.Others() {
			others = append(others, linksOf(n)...)
		}
		return linksOf(p.Self()), others
	}
	for _, address := range inv.GetAddresses() {
		// The checks report a member that does not answer.
		if reply, _ := peer.Probe(ctx, address, inv, nil); len(reply.GetLinks()) > 0 {
			return parseLinks(reply.GetLinks()...), parseLinks(inv.GetAddresses()...)
		}
	}
	return nil, nil
}

func linksOf(n *v1.Node) (all []netip.AddrPort) {
	for _, l := range n.GetLinks() {
		all = append(all, parseLinks(l.GetAddress())...)
	}
	return all
}

func parseLinks(addresses ...string) (all []netip.AddrPort) {
	for _, address := range addresses {
		if a, err := link.Parse(address); err == nil {
			all = append(all, a)
		}
	}
	return all
}
