package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/cloud"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var ipKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "IP", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "An address that moves with its group. The agent checks that no other machine has it, adds it, " +
			"and announces it to the neighbours.",
		Attributes: []*v1.Attribute{
			{Name: "Address", Kind: attr.Prefix, Required: true, Unique: true,
				Description: "IPv4 or IPv6 address with prefix length: 10.0.0.9/24."},
			{Name: "Device", Kind: attr.Text,
				Description: "Network card that gets the address. Empty: the one with an address in the network that " +
					"it is in. For a routed address it is the card by which AWS knows the node; empty: that of the " +
					"default route."},
			{Name: "Move", Kind: attr.Text,
				Description: "How the network learns where it is: " + Moves + ". Empty: arp. Any other way makes it " +
					"a routed address, which lies on lo with the prefix length 32 or 128."},
			{Name: "CredentialsFile", Kind: attr.Path,
				Description: "For the API of AWS or Hetzner. Empty: " + cloud.CredentialsFile + "."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(30), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(3),
		},
	},
	Notes: "If another program removes the address, the agent restores it, up to restartLimit times. To detect a" +
		" pulled cable, make it require a NIC, MultiNIC or Subnet resource. The agent removes the address " +
		"from a card that is switched off, so that it does not return with the card. " +
		"[Routed addresses](routed-addresses.md) have their own page.",
	Check: func(a map[string]string) []error {
		errs := checkDevice(a["Device"])
		p, err := netip.ParsePrefix(a["Address"])
		switch {
		case err != nil:
			errs = append(errs, attr.FaultOf("Address", "%w", err))
		case p.Addr().IsUnspecified() || p.Addr().IsMulticast() || p.Addr().IsLoopback() && p.Addr().Is6() ||
			p.Addr().Is4In6():
			errs = append(errs, attr.FaultOf("Address", "%s can't be given to a network card", p.Addr()))
		case p.Addr().Is6() && p.Addr().IsLinkLocalUnicast():
			errs = append(errs, attr.FaultOf("Address",
				"%s is link-local: it means something else on each network card", p.Addr()))
		case p.Bits() == 0:
			errs = append(errs, attr.FaultOf("Address",
				"a prefix length of 0 would put all addresses on the local network"))
		default:
			if _, err := ParseMove(a["Move"], p); err != nil {
				errs = append(errs, attr.FaultOf("Move", "%w", err))
			}
		}
		return errs
	},
	Run:   runIP,
	Drill: drillIP,
}

func runIP(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	p, err := netip.ParsePrefix(c.Attributes["Address"])
	if err != nil {
		return host.Failed(err)
	}
	ip := address{h: h, prefix: p, device: c.Attributes["Device"], key: host.KeyOf(c)}
	switch m, err := ParseMove(c.Attributes["Move"], p); {
	case err != nil:
		return host.Failed(err)
	case m.IsRouted():
		ip.device = loopback
		return runRouted(ctx, ip, lureOf(ip, m, c.Attributes), c)
	}
	if ip.device == "" {
		if ip.device, err = cardFor(p.Addr()); err != nil {
			return host.Failed(err)
		}
	}
	switch c.Entry {
	case agent.Monitor:
		return ip.monitor(c.Watch)
	case agent.Online:
		// The kernel of a paused node still answers for the address, until its guard wakes and removes it.
		if err = ip.online(ctx); c.Takeover && errors.Is(err, errAddressInUse) {
			return host.Passing(host.Failed(err))
		}
	case agent.Offline, agent.Clean:
		err = ip.remove()
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// address is a resource of type IP.
type address struct {
	h      *host.Host
	prefix netip.Prefix
	device string
	key    host.Key
}

func (a address) netlinkAddr() *netlink.Addr {
	bits := a.prefix.Addr().BitLen()
	n := &netlink.Addr{IPNet: &net.IPNet{IP: a.prefix.Addr().AsSlice(), Mask: net.CIDRMask(a.prefix.Bits(), bits)}}
	if a.prefix.Addr().Is6() {
		// Duplicate address detection would keep the address unusable for a second, or for ever if the old owner is
		// slow to let go. Whether it may be taken over has been decided by then.
		n.Flags = unix.IFA_F_NODAD
	}
	return n
}

// lookup returns the link, and the addresses on it that are this one: more than one if the prefix lengths differ. The
// link is nil if there is none.
func (a address) lookup() (netlink.Link, []netlink.Addr, error) {
	if a.device == "" {
		return nil, nil, nil
	}
	link, err := netlink.LinkByName(a.device)
	var missing netlink.LinkNotFoundError
	switch {
	case errors.As(err, &missing):
		return nil, nil, nil
	case err != nil:
		return nil, nil, fmt.Errorf("%s: %w", a.device, err)
	}
	family := netlink.FAMILY_V4
	if a.prefix.Addr().Is6() {
		family = netlink.FAMILY_V6
	}
	all, err := netlink.AddrList(link, family)
	if err != nil {
		return nil, nil, fmt.Errorf("addresses of %s: %w", a.device, err)
	}
	var own []netlink.Addr
	for _, n := range all {
		if ip, ok := netip.AddrFromSlice(n.IP); ok && ip.Unmap() == a.prefix.Addr() {
			own = append(own, n)
		}
	}
	return link, own, nil
}

func (a address) noCard() string {
	if a.device == "" {
		return fmt.Sprintf("no network card has an address in the network of %s", a.prefix.Addr())
	}
	return "there is no network card " + a.device
}

func (a address) monitor(watch bool) agent.Result {
	// It is watched before it is looked at, so that nothing is missed.
	at := onDevice{address: a.prefix.Addr(), device: a.device, unsure: true}
	netWatches.Of(a.h).address(watch, a.key, at)
	link, own, err := a.lookup()
	at.unsure, at.absent = err != nil, len(own) == 0
	watched := netWatches.Of(a.h).address(watch, a.key, at)
	switch {
	case err != nil:
		return host.Failed(err)
	case link == nil:
		return host.Found(false, watched, a.noCard())
	case len(own) == 0:
		announcers.Of(a.h).end(a.key)
		return host.Found(false, watched, fmt.Sprintf("%s is not on %s", a.prefix.Addr(), a.device))
	case link.Attrs().RawFlags&unix.IFF_UP == 0:
		// Not offline: it would be back with the card, beside the one on another node.
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: a.device + " is switched off",
			Watched: watched}
	}
	for _, n := range own {
		ones, _ := n.Mask.Size()
		switch {
		case ones != a.prefix.Bits():
			return host.Found(false, watched, fmt.Sprintf("%s is on %s with prefix length %d instead of %d",
				a.prefix.Addr(), a.device, ones, a.prefix.Bits()))
		case n.Flags&unix.IFA_F_DADFAILED != 0:
			return host.Found(false, watched, fmt.Sprintf("%s is in use by another machine (duplicate address "+
				"detection)", a.prefix.Addr()))
		}
	}
	announcers.Of(a.h).keep(a.key, link, a.prefix.Addr()) // it may have been online before this process
	return host.Found(true, watched, "")
}

func (a address) online(ctx context.Context) error {
	link, own, err := a.lookup()
	switch {
	case err != nil:
		return err
	case link == nil:
		return errors.New(a.noCard())
	case link.Attrs().RawFlags&unix.IFF_UP == 0:
		return fmt.Errorf("%s is switched off", a.device)
	}
	has := false
	for _, n := range own {
		if ones, _ := n.Mask.Size(); ones == a.prefix.Bits() {
			has = true
		} else if err := remove(link, n); err != nil {
			return err
		}
	}
	w, err := openWire(link)
	if err != nil {
		return err
	}
	defer w.close()
	if !has {
		who, err := w.holder(ctx, link, a.prefix.Addr())
		switch {
		case err != nil:
			return fmt.Errorf("can't check whether %s is in use: %w", a.prefix.Addr(), err)
		case who != nil:
			return inUse(a.prefix, link, who)
		}
		promoteSecondaries(link)
		if err := netlink.AddrAdd(link, a.netlinkAddr()); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("%s can't be added to %s: %w", a.prefix, a.device, err)
		}
	}
	if err := w.announce(a.prefix.Addr()); err != nil {
		return fmt.Errorf("%s is on %s, but the neighbours can't be told: %w", a.prefix.Addr(), a.device, err)
	}
	announcers.Of(a.h).begin(a.key, link, a.prefix.Addr())
	return nil
}

func (a address) remove() error {
	announcers.Of(a.h).end(a.key)
	netWatches.Of(a.h).forget(a.key)
	link, own, err := a.lookup()
	if err != nil || link == nil {
		return err
	}
	for _, n := range own {
		if err := remove(link, n); err != nil {
			return err
		}
	}
	return nil
}

// promoteSecondaries has the kernel keep the other IPv4 addresses of a network on a card when the first one of them is
// removed, by whomever: guard does that at the end of a lease. Most distributions have it so.
func promoteSecondaries(link netlink.Link) {
	name := filepath.Join("/proc/sys/net/ipv4/conf", link.Attrs().Name, "promote_secondaries")
	if b, err := os.ReadFile(name); err == nil && strings.TrimSpace(string(b)) == "0" {
		_ = os.WriteFile(name, []byte("1"), 0o644) // remove sees to it where that can't be written
	}
}

// remove an address, and no other.
func remove(link netlink.Link, n netlink.Addr) error {
	if n.IP.To4() == nil || n.Flags&unix.IFA_F_SECONDARY != 0 {
		return removeAlone(link, n)
	}
	promoteSecondaries(link)
	before, err := netlink.AddrList(link, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("addresses of %s: %w", link.Attrs().Name, err)
	}
	if err := removeAlone(link, n); err != nil {
		return err
	}
	left, err := netlink.AddrList(link, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("addresses of %s: %w", link.Attrs().Name, err)
	}
	for _, other := range before {
		gone := !slices.ContainsFunc(left, func(l netlink.Addr) bool { return l.Equal(other) })
		if !gone || other.Equal(n) || other.Flags&unix.IFA_F_SECONDARY == 0 {
			continue
		}
		back := &netlink.Addr{IPNet: other.IPNet, Label: other.Label, Scope: other.Scope, Broadcast: other.Broadcast}
		if err := netlink.AddrAdd(link, back); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("%s went with %s, and can't be put back on %s: %w", other.IPNet, n.IPNet,
				link.Attrs().Name, err)
		}
	}
	return nil
}

func removeAlone(link netlink.Link, n netlink.Addr) error {
	err := netlink.AddrDel(link, &netlink.Addr{IPNet: n.IPNet})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("%s can't be removed from %s: %w", n.IPNet, link.Attrs().Name, err)
	}
	return nil
}
