package network

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// The ways in which the network learns where an address is.
const (
	ByARP        = "arp"
	ByProbe      = "probe"
	ByAWSRoute   = "aws-route"
	ByAWSAddress = "aws-address"
	ByHetzner    = "hetzner"
	ByBGP        = "bgp"
)

// Moves shows how each way is written.
const Moves = "arp, probe:PORT, aws-route:TABLE[+TABLE…], aws-address, hetzner or bgp"

// mostTables of one address: each look asks for all.
const mostTables = 16

var tablePattern = regexp.MustCompile(`^rtb-[0-9a-f]{8,17}$`)

// A Move is the attribute of that name.
type Move struct {
	Way string
	// Port is that of a load balancer's probe.
	Port uint16
	// Tables are route tables of AWS.
	Tables []string
}

// ParseMove also checks that the address can move so.
func ParseMove(text string, address netip.Prefix) (Move, error) {
	way, argument, hasArgument := strings.Cut(strings.ToLower(text), ":")
	m := Move{Way: way}
	switch way {
	case "", ByARP, ByAWSAddress, ByHetzner, ByBGP:
		if hasArgument {
			return m, fmt.Errorf("%q: write one of %s", text, Moves)
		}
	case ByProbe:
		port, err := strconv.ParseUint(argument, 10, 16)
		if err != nil || port == 0 {
			return m, fmt.Errorf("%q: name the port that the load balancer probes, as in probe:9000", text)
		}
		m.Port = uint16(port)
	case ByAWSRoute:
		m.Tables = strings.Split(strings.ReplaceAll(argument, ",", "+"), "+")
		for _, table := range m.Tables {
			if !tablePattern.MatchString(table) || len(m.Tables) > mostTables {
				return m, fmt.Errorf("%q: name up to %d route tables, as in aws-route:rtb-0a1b2c3d+rtb-4e5f6a7b", text,
					mostTables)
			}
		}
	default:
		return m, fmt.Errorf("%q: write one of %s", text, Moves)
	}
	switch {
	case !m.IsRouted():
	case !address.IsSingleIP():
		return m, fmt.Errorf("with %s the address has no network of its own: write %s/%d", way, address.Addr(),
			address.Addr().BitLen())
	case way == ByAWSAddress && !address.Addr().Is4():
		return m, fmt.Errorf("AWS reassigns only IPv4 addresses: use %s", ByAWSRoute)
	case way == ByHetzner && !address.Addr().Is4():
		return m, errors.New("use an IPv4 address: Hetzner moves a whole IPv6 network, which groups may share")
	}
	return m, nil
}

// IsRouted reports whether routers bring the packets, and no neighbour asks for the address.
func (m Move) IsRouted() bool { return m.Way != "" && m.Way != ByARP }
