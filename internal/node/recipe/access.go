package recipe

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/group/agents/network"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
)

// maxPorts is how many ports or ranges a list may have. Each becomes a rule, and gets a connection.
const maxPorts = 64

// readPorts returns the ports that some texts list, each as 80/tcp or 8000-8010/udp.
func (o *Order) readPorts(texts []string) (all []string) {
	list := strings.Join(o.Values.ExpandAll(texts), " ")
	for word := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if p, err := firewall.ParsePorts(word); err != nil {
			o.Refuse("%v", err)
		} else if !slices.Contains(all, p.String()) {
			all = append(all, p.String())
		}
	}
	if len(all) > maxPorts {
		o.Refuse("name at most %d ports: write ranges, as in 8000-8010", maxPorts)
	}
	return all
}

// PortParameters are those that only name ports for firewalls. Nothing is made from them, so they may change later.
func PortParameters(r *v1.Recipe) (names []string) {
	ports := strings.Join(slices.Concat(r.GetClientPorts(), r.GetPeerPorts()), " ")
	rest := proto.CloneOf(r)
	rest.ClientPorts, rest.PeerPorts = nil, nil
	others := slices.Collect(maps.Keys(r.GetLabelLike()))
	for _, name := range r.GetOnlyWith() {
		others = append(others, "${"+name+"}")
	}
	eachText(rest.ProtoReflect(), func(text string) string {
		others = append(others, text)
		return text
	})
	for _, p := range r.GetParameters() {
		if Uses(ports, p.GetName()) && !Uses(strings.Join(others, " "), p.GetName()) {
			names = append(names, p.GetName())
		}
	}
	return names
}

// firstLink is the address of a node's first link. It is not valid if the node has none.
func firstLink(n *v1.Node) netip.Addr {
	if len(n.GetLinks()) == 0 {
		return netip.Addr{}
	}
	a, _ := link.Parse(n.GetLinks()[0].GetAddress()) // apply has checked it
	return a.Addr()
}

// Access says who must reach a service, and where.
type Access struct {
	clientPorts, peerPorts []string
	// address is not valid if the service has none: its clients then go to the node.
	address netip.Prefix
	// move is that of the address.
	move network.Move
	// clients is their network; not valid: that of the address.
	clients netip.Prefix
	// hosts has the first link of each of its nodes.
	hosts map[string]netip.Addr
}

// AccessOf a service is read from its main group, so it follows what an administrator has changed there.
func AccessOf(main *v1.Group, nodes []*v1.Node) Access {
	origin := main.GetService()
	a := Access{clientPorts: origin.GetClientPorts(), peerPorts: origin.GetPeerPorts(), hosts: map[string]netip.Addr{}}
	a.clients, _ = netip.ParsePrefix(origin.GetParameters()["clients"]) // most recipes lack it
	for _, r := range main.GetResources() {
		p, err := netip.ParsePrefix(r.GetAttributes()["Address"])
		if err == nil && r.GetType() == "IP" && (!a.address.IsValid() || r.GetName() == main.GetName()+"-address") {
			a.address = p
			a.move, _ = network.ParseMove(r.GetAttributes()["Move"], p) // apply has checked it
		}
	}
	for _, n := range nodes {
		if host := firstLink(n); host.IsValid() && slices.Contains(main.GetSystemList(), n.GetName()) {
			a.hosts[n.GetName()] = host
		}
	}
	return a
}

// addressOn is where clients find the service while a node runs it.
func (a Access) addressOn(node string) netip.Addr {
	if a.address.IsValid() {
		return a.address.Addr()
	}
	return a.hosts[node]
}

// Openings that a node's firewall needs. There are none if the service can't run there.
func (a Access) Openings(node string) (all []*v1.Opening) {
	own, runs := a.hosts[node]
	if !runs {
		return nil
	}
	for _, ports := range a.clientPorts {
		o := &v1.Opening{Ports: ports, To: a.addressOn(node).String(), AnyAddress: !a.address.IsValid()}
		if a.clients.IsValid() {
			o.From = a.clients.String()
		}
		all = append(all, o)
	}
	if a.move.Port != 0 && len(a.clientPorts) > 0 { // load balancers probe from addresses of their own
		all = append(all, &v1.Opening{Ports: strconv.Itoa(int(a.move.Port)), To: own.String(), AnyAddress: true})
	}
	for _, other := range slices.Sorted(maps.Keys(a.hosts)) {
		if other == node {
			continue
		}
		from := netip.PrefixFrom(a.hosts[other], a.hosts[other].BitLen())
		for _, ports := range a.peerPorts {
			all = append(all, &v1.Opening{Ports: ports, From: from.String(), OnlyFrom: true, To: own.String()})
		}
	}
	return all
}

// Endpoints are those at which a connection shows that clients get through to a node: the first TCP port of each range.
func (a Access) Endpoints(node string) (all []string) {
	for _, text := range a.clientPorts[:min(len(a.clientPorts), maxPorts)] {
		if p, err := firewall.ParsePorts(text); err == nil && p.Protocol == "tcp" {
			all = append(all, netip.AddrPortFrom(a.addressOn(node), uint16(p.First)).String())
		}
	}
	return all
}

// IsRouted says whether the address is. Its nodes may then lack the way to it that clients have.
func (a Access) IsRouted() bool { return a.move.IsRouted() }

// AdmitsNodes says whether all of the service's own network counts as clients, and so its other nodes do.
func (a Access) AdmitsNodes() bool {
	return !a.clients.IsValid() || a.clients.Overlaps(a.address) && a.clients.Bits() <= a.address.Bits()
}

// OpeningsOn a node are those of all services that may run there.
func OpeningsOn(node string, groups []*v1.Group, nodes []*v1.Node) (all []*v1.Opening) {
	for _, g := range groups {
		if g.GetService() != nil {
			all = append(all, AccessOf(g, nodes).Openings(node)...)
		}
	}
	return all
}
