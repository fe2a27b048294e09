package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// routeProtocol marks the routes that resources add, so that those of the system are never taken for them.
const routeProtocol = 104

var routeSetting = host.Setting{
	Name: "Route", Description: "A route in the kernel's tables.",
	Notes: "Its routes have the protocol number 104; it never changes another one. If the table has a route to the " +
		"same destination with the same metric, the resource fails to start.",
	Attributes: []*v1.Attribute{
		{Name: "Destination", Kind: attr.Prefix, Required: true,
			Description: "The network; 0.0.0.0/0 or ::/0 for a default route."},
		{Name: "Gateway", Kind: attr.Text, Description: "Address of the next router."},
		{Name: "Device", Kind: attr.Text, Description: "Network card. It or `Gateway` is needed."},
		{Name: "Source", Kind: attr.Text, Description: "Local address from which connections on this route come."},
		{Name: "Table", Kind: attr.Integer, Default: "254",
			Description: "Number of the routing table; 254 is the main one."},
		{Name: "Metric", Kind: attr.Integer, Description: "Of two routes to one network, the lower metric wins."},
	},
	Check: attr.CheckBy(func(r *attr.Rules) {
		network(r, "Destination", "Gateway", "Source")
		r.Between("Table", 1, 1<<31-1)
		r.Between("Metric", 0, 1<<31-1)
		r.Must("Destination", r.Attributes["Gateway"]+r.Attributes["Device"] != "",
			"reachable without Gateway or Device")
	}),
	Look: func(_ context.Context, r host.Subject) (agent.Result, error) {
		own, err := ownRoute(r.Attributes)
		if err != nil {
			return agent.Result{}, err
		}
		if own == nil {
			return host.IsDown("table %s has no such route to %s", r.Attributes["Table"], r.Attributes["Destination"])
		}
		return host.IsUp()
	},
	Up: func(_ context.Context, r host.Subject) error {
		if own, err := ownRoute(r.Attributes); err != nil || own != nil {
			return err
		}
		route, err := wantedRoute(r.Attributes)
		if err == nil {
			err = netlink.RouteAdd(route)
		}
		if errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("there is another route to %s: remove it, or choose another Metric",
				r.Attributes["Destination"])
		}
		if err != nil {
			return fmt.Errorf("route to %s: %w", r.Attributes["Destination"], err)
		}
		return nil
	},
	Down: func(_ context.Context, r host.Subject) error {
		own, err := ownRoute(r.Attributes)
		if err != nil || own == nil {
			return err
		}
		own.Flags = 0 // the kernel refuses flags of its own, such as that the link is down
		return netlink.RouteDel(own)
	},
}

// network checks an attribute that names one, and addresses of the same family.
func network(r *attr.Rules, name string, addresses ...string) {
	p, err := netip.ParsePrefix(r.Attributes[name])
	r.Must(name, p == p.Masked(), "a network: write "+p.Masked().String())
	for _, a := range addresses {
		ip, bad := netip.ParseAddr(r.Attributes[a])
		r.Must(a, bad == nil && ip.Zone() == "", "an address without a prefix length")
		r.Must(a, bad != nil || err != nil || ip.Is4() == p.Addr().Is4(), "of the family of "+name)
	}
}

func wantedRoute(a map[string]string) (*netlink.Route, error) {
	_, to, err := net.ParseCIDR(a["Destination"])
	if err != nil {
		return nil, err
	}
	r := &netlink.Route{Dst: to, Gw: net.ParseIP(a["Gateway"]), Src: net.ParseIP(a["Source"]),
		Table:    attr.Number(a["Table"]),
		Priority: attr.Number(a["Metric"]), Protocol: routeProtocol}
	if to.IP.To4() == nil {
		r.Priority = cmp.Or(r.Priority, 1024) // what the kernel makes of none
	} else if r.Gw == nil {
		r.Scope = netlink.SCOPE_LINK
	}
	if a["Device"] != "" {
		card, err := netlink.LinkByName(a["Device"])
		if err != nil {
			return nil, fmt.Errorf("network card %s: %w", a["Device"], err)
		}
		r.LinkIndex = card.Attrs().Index
	}
	return r, nil
}

// routesTo lists the routes of a table to exactly one network.
func routesTo(to *net.IPNet, table int) (all []netlink.Route, err error) {
	family := netlink.FAMILY_V6
	if to.IP.To4() != nil {
		family = netlink.FAMILY_V4
	}
	for range 5 {
		all, err = netlink.RouteListFiltered(family, &netlink.Route{Table: table}, netlink.RT_FILTER_TABLE)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return slices.DeleteFunc(all, func(r netlink.Route) bool { return r.Dst.String() != to.String() }), err
}

// ownRoute returns the route of a resource as the kernel has it; nil: it has none.
func ownRoute(a map[string]string) (*netlink.Route, error) {
	want, err := wantedRoute(a)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all, err := routesTo(want.Dst, want.Table)
	for _, r := range all {
		if r.Protocol == routeProtocol && r.Priority == want.Priority && r.Gw.Equal(want.Gw) && r.Src.Equal(want.Src) &&
			(want.LinkIndex == 0 || r.LinkIndex == want.LinkIndex) {
			return &r, nil
		}
	}
	return nil, err
}

var sourceAddressSetting = host.Setting{
	Name:        "SourceAddress",
	Description: "Makes outgoing connections come from the service's address, as firewalls elsewhere may expect.",
	Notes: "It sets the preferred source of an existing route, and puts the former one back. Let it require the " +
		"[IP](#ip) resource: the kernel removes an IPv4 route together with its source address. If guard has removed " +
		"the address, the agent restores the route at its next monitor.",
	Attributes: []*v1.Attribute{
		{Name: "Address", Kind: attr.Text, Required: true, Description: "The address, without a prefix length."},
		{Name: "Destination", Kind: attr.Prefix,
			Description: "Network of the route in the main table. If not given, the default route."},
	},
	Check: attr.CheckBy(func(r *attr.Rules) { network(r, "Destination", "Address") }),
	Look:  lookSource, Up: setSource, Down: restoreSource,
}

// sourcedRoutes returns the destination of a SourceAddress, and the routes to it with the best one first.
func sourcedRoutes(a map[string]string) (*net.IPNet, []netlink.Route, error) {
	everywhere := "::/0"
	if net.ParseIP(a["Address"]).To4() != nil {
		everywhere = "0.0.0.0/0"
	}
	_, to, err := net.ParseCIDR(cmp.Or(a["Destination"], everywhere))
	if err != nil {
		return nil, nil, err
	}
	all, err := routesTo(to, unix.RT_TABLE_MAIN)
	slices.SortStableFunc(all, func(a, b netlink.Route) int { return a.Priority - b.Priority })
	return to, all, err
}

func lookSource(ctx context.Context, r host.Subject) (agent.Result, error) {
	to, all, err := sourcedRoutes(r.Attributes)
	switch {
	case err != nil:
		return agent.Result{}, err
	case len(all) > 0 && all[0].Src.Equal(net.ParseIP(r.Attributes["Address"])):
		return host.IsUp()
	}
	// No clean follows where guard has removed the address, and the node must not stay without its route.
	if err := restoreSource(ctx, r); err != nil {
		r.Note("route", err.Error())
	}
	return host.IsDown("the route to %s does not have the source %s", to, r.Attributes["Address"])
}

func setSource(_ context.Context, r host.Subject) error {
	to, all, err := sourcedRoutes(r.Attributes)
	switch {
	case err != nil:
		return err
	case len(all) == 0:
		return fmt.Errorf("the main table has no route to %s", to)
	case len(all[0].MultiPath) > 0:
		return fmt.Errorf("the route to %s has several next hops, which this type cannot restore", to)
	}
	route, address := all[0], net.ParseIP(r.Attributes["Address"])
	if route.Src.Equal(address) {
		return nil
	}
	route.Flags &= int(netlink.FLAG_ONLINK)
	former := host.FormerRoute{Source: route.Src.String(), Gateway: route.Gw.String(), Card: route.LinkIndex,
		Metric: route.Priority, Origin: int(route.Protocol), Scope: int(route.Scope), Flags: route.Flags}
	if err := r.Save(host.Record{Route: former}); err != nil {
		return err
	}
	route.Src = address
	if err := netlink.RouteReplace(&route); err != nil {
		return fmt.Errorf("%s can't be the source of the route to %s; is it an address of this node? %w", address, to,
			err)
	}
	return nil
}

func restoreSource(_ context.Context, r host.Subject) error {
	to, all, err := sourcedRoutes(r.Attributes)
	if err != nil {
		return err
	}
	f, address := r.Record().Route, net.ParseIP(r.Attributes["Address"])
	i := slices.IndexFunc(all, func(route netlink.Route) bool { return route.Src.Equal(address) })
	switch {
	case i >= 0:
		route := all[i]
		route.Src, route.Flags = net.ParseIP(f.Source), route.Flags&int(netlink.FLAG_ONLINK)
		err = netlink.RouteReplace(&route)
	case f.Card != 0 && !slices.ContainsFunc(all, func(route netlink.Route) bool { return route.Priority == f.Metric }):
		err = netlink.RouteAdd(&netlink.Route{Dst: to, Gw: net.ParseIP(f.Gateway), Src: net.ParseIP(f.Source),
			LinkIndex: f.Card, Priority: f.Metric, Protocol: netlink.RouteProtocol(f.Origin),
			Scope: netlink.Scope(f.Scope),
			Flags: f.Flags})
		if err != nil { // its card is down, say: that is no reason to keep the group here
			r.Note("route", fmt.Sprintf("the route to %s can't be restored: %v", to, err))
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("route to %s: %w", to, err)
	}
	return r.ForgetRecord()
}
