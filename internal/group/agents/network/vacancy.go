package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
)

// Vacancy looks at an address that is to become a resource. card is the one that would get it, and holder says who
// has it already. Other machines are asked only for an IPv4 address.
func Vacancy(ctx context.Context, address netip.Addr) (card, holder string, err error) {
	if card, err = cardFor(address); err != nil {
		return "", "", err
	}
	if card == "" {
		return "", "", fmt.Errorf("no network card has an address in the network of %s", address)
	}
	link, err := netlink.LinkByName(card)
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", card, err)
	}
	if !linkUp(link.Attrs().RawFlags) {
		return "", "", fmt.Errorf("%s, the network card for %s, has no link", card, address)
	}
	own, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	if err != nil {
		return "", "", fmt.Errorf("addresses of %s: %w", card, err)
	}
	if slices.ContainsFunc(own, func(a netlink.Addr) bool { return a.IP.Equal(address.AsSlice()) }) {
		return card, "the machine with hardware address " + link.Attrs().HardwareAddr.String(), nil
	}
	w, err := openWire(link)
	if err != nil {
		return "", "", err
	}
	defer w.close()
	who, err := w.holder(ctx, link, address)
	if err != nil {
		return "", "", fmt.Errorf("can't check whether %s is in use: %w", address, err)
	}
	if who != nil {
		holder = "the machine with hardware address " + who.String()
	}
	return card, holder, nil
}
