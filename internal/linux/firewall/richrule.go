package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// A rule accepts or refuses packets. The ports, services and target of a zone or a policy are rules too.
type rule struct {
	// owner is its zone or policy.
	owner item
	// text is that of a rich rule. Other rules that may refuse have a title.
	text, title string
	priority    int
	accepts     bool
	family      string
	// source and destination are nil if any will do.
	source, destination *addresses
	ports               []Ports
	// service has further ports.
	service string
	// rate is how often it applies at most; empty: always.
	rate string
	// vague: it has a condition or an effect that is not modelled here.
	vague bool
	// first: it may take a packet before any zone or policy filters it.
	first bool
	// late: a rule that we add comes before it.
	late bool
}

func (r rule) String() string {
	return fmt.Sprintf("%s of %s %s", cmp.Or(r.title, "'"+r.text+"'"), r.owner.kind, r.owner.name)
}

// mayTake makes a rule one that may take the packets for some ports, for all that we know.
func (r rule) mayTake(ports Ports) rule {
	r.accepts, r.vague, r.first, r.ports = false, true, true, []Ports{ports}
	return r
}

// addresses of a rich rule. The network of a set or a hardware address is not valid.
type addresses struct {
	network netip.Prefix
	not     bool
	// name is for people.
	name string
}

// richRule matches all of a rich rule as firewalld prints it. See firewalld.richlanguage(5).
var richRule = regexp.MustCompile(`^rule(?: priority="(?P<priority>-?\d+)")?(?: family="(?P<family>ipv[46])")?` +
	`(?: source(?P<sourceNot> NOT)? (?P<sourceKind>address|mac|ipset)="(?P<source>[^"]*)")?` +
	`(?: destination(?P<destinationNot> NOT)? (?P<destinationKind>address|ipset)="(?P<destination>[^"]*)")?` +
	`(?: (?P<element>port|source-port|forward-port) port="(?P<ports>[^"]*)" protocol="(?P<protocol>\w+)"` +
	`(?: to-(?:port|addr)="[^"]*")*` +
	`| service name="(?P<service>[^"]*)"` +
	`| protocol value="(?P<wholeProtocol>[^"]*)"` +
	`| (?P<portless>icmp-block|icmp-type|masquerade|tcp-mss-clamp)(?: (?:name|value)="[^"]*")?)?` +
	`(?: (?:log|nflog|audit)(?: (?:prefix|level|group|queue-size|limit value|burst)="[^"]*")*)*` +
	`(?: (?P<action>accept|drop|reject|mark)(?: type="[^"]*"| set=\S+)?` +
	`(?: limit value="(?P<rate>[^"]*)"(?: burst=\S+)?)?)?$`)

// parseRule returns a rule without ports for one that decides nothing about them.
func parseRule(text string) rule {
	r, m := rule{text: text}, richRule.FindStringSubmatch(text)
	if m == nil {
		return r.mayTake(allPorts(""))
	}
	part := func(name string) string { return m[richRule.SubexpIndex(name)] }
	side := func(name string) *addresses {
		return addressesOf(part(name+"Kind"), part(name), part(name+"Not") != "")
	}
	r.priority, _ = strconv.Atoi(part("priority")) // 0 without one
	r.family, r.rate, r.accepts = part("family"), part("rate"), part("action") == "accept"
	r.source, r.destination = side("source"), side("destination")
	ports, readable := rangeOrAll(part("ports"), part("protocol"))
	switch element := part("element"); {
	case element == "forward-port":
		return r.mayTake(ports)
	case part("action") == "" || part("action") == "mark" || part("portless") != "":
	case element == "port" && readable:
		r.ports = []Ports{ports}
	case element != "": // a source port, or a port with a name
		r.ports, r.vague = []Ports{allPorts(part("protocol"))}, true
	case part("service") != "":
		r.service = part("service")
	default:
		r.ports = []Ports{allPorts(part("wholeProtocol"))}
	}
	return r
}

func addressesOf(kind, value string, not bool) *addresses {
	if kind == "" {
		return nil
	}
	a := &addresses{not: not, name: strings.TrimPrefix(kind+" "+value, "address ")}
	if kind == "address" {
		a.network = networkOf(value)
	}
	if not {
		a.name = "all but " + a.name
	}
	return a
}

// hasAll says whether the addresses surely include a whole network.
func (a *addresses) hasAll(network netip.Prefix) bool {
	switch {
	case a == nil:
		return true
	case a.not:
		return a.network.IsValid() && !a.network.Overlaps(network)
	}
	return covers(a.network, network)
}

// hasNone says whether the addresses surely include nothing of a network.
func (a *addresses) hasNone(network netip.Prefix) bool {
	return a != nil && (&addresses{network: a.network, not: !a.not}).hasAll(network)
}

// senders says whom a rule is for.
func (r rule) senders() string {
	name := "anybody"
	if r.source != nil {
		name = r.source.name
	}
	if r.rate != "" {
		name += " at up to " + r.rate
	}
	return name
}
