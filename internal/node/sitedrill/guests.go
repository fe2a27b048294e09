//go:build linux

package sitedrill

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
)

// guestDevices lead to nothing of the node: a tap device belongs to the network of the process that makes it.
var guestDevices = []string{"kvm", "net/tun"}

// A Link is a bridge or tap device of the node that a guest needs. The sandbox gets a likeness that leads nowhere.
type Link struct {
	Card qemu.Card
	MTU  int
	// Addresses let the checks reach the guest.
	Addresses []string
}

// addGuest turns the volumes of a guest's copy into plain disks, since the sandbox has no vold to attach them.
func (p *Plan) addGuest(r *v1.Resource) error {
	a := r.GetAttributes()
	config, errs := qemu.Parse(r.GetName(), a, shellwords.Split)
	if len(errs) > 0 {
		return fmt.Errorf("its guest %s: %w", r.GetName(), errors.Join(errs...))
	}
	for _, volume := range slices.Backward(config.Volumes) {
		a["Disks"] = strings.TrimSpace(volumeDir + volume + ",format=raw " + a["Disks"])
	}
	a["Volumes"] = ""
	// The sandbox has only snapshots at such paths, so the copy can't change the real state.
	if slices.Contains(config.Attached(), config.StateVolume) {
		a["StateVolume"] = volumeDir + config.StateVolume
	}
	if a["GuestAgent"] != "true" && a["HealthCommand"] == "" && len(r.GetChecks()) == 0 {
		p.Notes[r.GetName()] = "QEMU runs, but nothing shows that the guest boots: give it a HealthCommand"
	}
	p.HasGuests, p.Cards = true, append(p.Cards, config.Cards...)
	return nil
}

// nodeLinks leaves out those that the node lacks. The guest then fails, as it would in a takeover.
func nodeLinks(cards []qemu.Card) map[string]Link {
	all := map[string]Link{}
	for _, card := range cards {
		name := card.Bridge
		if name == "" {
			name = card.Tap
		}
		link, err := netlink.LinkByName(name)
		if err != nil || card.Check() != nil {
			continue
		}
		l := Link{Card: card, MTU: link.Attrs().MTU}
		addresses, _ := netlink.AddrList(link, netlink.FAMILY_ALL) // a check that needs one then fails, and says so
		for _, a := range addresses {
			if a.IP.IsGlobalUnicast() {
				l.Addresses = append(l.Addresses, a.IPNet.String())
			}
		}
		all[name] = l
	}
	return all
}

func makeLinks(links map[string]Link) error {
	for name, l := range links {
		if err := l.create(name); err != nil {
			return fmt.Errorf("the guests' network %s can't be made: %w", name, err)
		}
	}
	return nil
}

func (l Link) create(name string) error {
	attributes := netlink.NewLinkAttrs()
	attributes.Name = name
	var link netlink.Link = &netlink.Bridge{LinkAttrs: attributes}
	if l.Card.Bridge == "" {
		tap := &netlink.Tuntap{LinkAttrs: attributes, Mode: netlink.TUNTAP_MODE_TAP}
		if l.Card.Queues > 1 {
			tap.Flags = netlink.TUNTAP_MULTI_QUEUE_DEFAULTS
		}
		link = tap
	}
	if err := netlink.LinkAdd(link); err != nil {
		return err
	}
	for _, text := range l.Addresses {
		address, err := netlink.ParseAddr(text)
		if err == nil {
			err = netlink.AddrAdd(link, address)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(netlink.LinkSetMTU(link, l.MTU), netlink.LinkSetUp(link))
}
