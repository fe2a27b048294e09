package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var ipMultiNICKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "IPMultiNIC", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "An address that moves with its group, on whichever card of a MultiNIC is active. When another " +
			"card becomes active it is restarted in place there; what requires it goes on.",
		Attributes: []*v1.Attribute{
			{Name: "Address", Kind: attr.Prefix, Required: true, Unique: true,
				Description: "IPv4 or IPv6 address with prefix length: 10.0.0.9/24."},
			{Name: "MultiNIC", Kind: attr.Text, Required: true, Description: "Name of the resource of type MultiNIC."},
			{Name: "MultiNICGroup", Kind: attr.Text,
				Description: "Group of that resource; the same group if not given."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(30), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(1000),
		},
	},
	Notes: "Make it require the MultiNIC, or a Proxy of it in another group; those fault when no card works. " +
		"Like IP, the agent first checks that no other host has the address.",
	Check: func(a map[string]string) []error {
		return ipKind.Check(map[string]string{"Address": a["Address"], "Device": "eth0"})
	},
	Run:   runIPMultiNIC,
	Drill: drillIPMultiNIC,
}

func runIPMultiNIC(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	p, err := netip.ParsePrefix(c.Attributes["Address"])
	if err != nil {
		return host.Failed(err)
	}
	ip := address{h: h, prefix: p, key: host.KeyOf(c)}
	of := cardsOfMultiNIC(c.Attributes, c.Group)
	active, known := cardBoards.Of(h).activeOf(of)
	switch c.Entry {
	case agent.Monitor:
		return ip.monitorCards(c.Watch, of)
	case agent.Online:
		switch {
		case !known:
			return host.Failed(fmt.Errorf("the cards of %s have not been looked at on this node", of.Resource))
		case active == "":
			return host.Failed(fmt.Errorf("no card of %s works", of.Resource))
		}
		if err = ip.removeFromOthers(active); err == nil {
			ip.device = active
			err = ip.online(ctx)
		}
	case agent.Offline, agent.Clean:
		err = ip.removeFromOthers("")
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// cardsOfMultiNIC names the resource that knows the cards, for one in that group.
func cardsOfMultiNIC(a map[string]string, group string) host.Key {
	return host.Key{Group: cmp.Or(a["MultiNICGroup"], group), Resource: a["MultiNIC"]}
}

// cardsWith returns the names of the cards that have the address.
func (a address) cardsWith() ([]string, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("network cards: %w", err)
	}
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("addresses: %w", err)
	}
	var out []string
	for _, l := range links {
		if slices.ContainsFunc(addrs, func(n netlink.Addr) bool {
			ip, ok := netip.AddrFromSlice(n.IP)
			return ok && n.LinkIndex == l.Attrs().Index && ip.Unmap() == a.prefix.Addr()
		}) {
			out = append(out, l.Attrs().Name)
		}
	}
	return out, nil
}

// monitorCards: on the active card it is online, on another one it does not work, and on none it is offline.
func (a address) monitorCards(watch bool, of host.Key) agent.Result {
	netWatches.Of(a.h).address(watch, a.key, onDevice{address: a.prefix.Addr(), unsure: true})
	followed := cardBoards.Of(a.h).follow(watch, a.key, of)
	active, _ := cardBoards.Of(a.h).activeOf(of)
	on, err := a.cardsWith()
	switch {
	case err != nil:
		return host.Failed(err)
	case len(on) == 0:
		announcers.Of(a.h).end(a.key)
		watched := netWatches.Of(a.h).address(watch, a.key, onDevice{address: a.prefix.Addr(), absent: true})
		return host.Found(false, watched && followed, fmt.Sprintf("%s is on no network card", a.prefix.Addr()))
	case active != "" && (len(on) > 1 || on[0] != active):
		return agent.Result{
			State: v1.ResourceState_RESOURCE_STATE_FAULTED,
			Message: fmt.Sprintf("%s is on %s, but %s of %s is active", a.prefix.Addr(), strings.Join(on, " and "),
				active, of.Resource),
		}
	}
	a.device = on[0]
	r := a.monitor(watch)
	r.Watched = r.Watched && followed
	return r
}

// removeFromOthers removes the address from all cards but one; empty: from all.
func (a address) removeFromOthers(but string) error {
	on, err := a.cardsWith()
	if err != nil {
		return err
	}
	announcers.Of(a.h).end(a.key)
	netWatches.Of(a.h).forget(a.key)
	for _, device := range on {
		if device != but {
			a.device = device
			err = errors.Join(err, a.remove())
		}
	}
	return err
}
