//go:build linux

package network

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
)

var errAddressInUse = errors.New("in use")

// inUse is the error for an address that another machine has. People know that machine by its own address, which the
// kernel's table of neighbours has if it is a node.
func inUse(prefix netip.Prefix, link netlink.Link, who net.HardwareAddr) error {
	there := "there"
	neighbours, _ := netlink.NeighList(link.Attrs().Index, netlink.FAMILY_V4) // only for the message
	for _, n := range neighbours {
		if bytes.Equal(n.HardwareAddr, who) && !n.IP.Equal(prefix.Addr().AsSlice()) {
			there = "on " + n.IP.String()
		}
	}
	return fmt.Errorf("%s is %w by the machine with hardware address %s on the network of %s; "+
		"if it was left over, run ip address del %s dev CARD %s, then clear the group",
		prefix.Addr(), errAddressInUse, who, link.Attrs().Name, prefix, there)
}
