package firewall

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Ports are a range of one protocol.
type Ports struct {
	First, Last int
	Protocol    string
}

// ParsePorts reads 80, 53/udp or 8000-8010/tcp.
func ParsePorts(text string) (Ports, error) {
	numbers, protocol, named := strings.Cut(text, "/")
	if !named {
		protocol = "tcp"
	}
	p := rangeOf(numbers, protocol)
	if !p.valid() || protocol != "tcp" && protocol != "udp" {
		return Ports{}, fmt.Errorf("%q is no port: write ports as in 80 53/udp 8000-8010", text)
	}
	return p, nil
}

// rangeOf reads 80 or 8000-8010. What is no port becomes 0.
func rangeOf(numbers, protocol string) Ports {
	number := func(text string) int {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return 0
		}
		return int(n)
	}
	first, last, isRange := strings.Cut(numbers, "-")
	if !isRange {
		last = first
	}
	return Ports{number(first), number(last), protocol}
}

// rangeOrAll returns all ports of the protocol if it can't read the numbers: firewalld takes names too.
func rangeOrAll(numbers, protocol string) (p Ports, readable bool) {
	if p = rangeOf(numbers, protocol); p.valid() {
		return p, true
	}
	return allPorts(protocol), false
}

// protocolAliases are the other names that firewalld takes from protocols(5).
var protocolAliases = map[string]string{"6": "tcp", "TCP": "tcp", "17": "udp", "UDP": "udp"}

// allPorts of a protocol. Empty: of each.
func allPorts(protocol string) Ports {
	return Ports{1, 65535, cmp.Or(protocolAliases[protocol], protocol)}
}

func (p Ports) valid() bool { return 1 <= p.First && p.First <= p.Last }

func (p Ports) has(port int, protocol string) bool {
	return p.First <= port && port <= p.Last && cmp.Or(p.Protocol, protocol) == protocol
}

func (p Ports) numbers() string {
	if p.First == p.Last {
		return strconv.Itoa(p.First)
	}
	return fmt.Sprintf("%d-%d", p.First, p.Last)
}

func (p Ports) String() string { return p.numbers() + "/" + p.Protocol }
