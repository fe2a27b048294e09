package firewall

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A rule accepts or refuses packets. The ports and services of a zone are rules too.
type rule struct {
	// text is that of a rich rule.
	text     string
	priority int
	accepts  bool
	family   string
	// source and destination are nil if any will do.
	source, destination *addresses
	ports               []Ports
	// service has further ports.
	service string
}

// addresses of a rich rule. The network of a set or a hardware address is not valid.
type addresses struct {
	network netip.Prefix
	not     bool
}

// The parts of a rich rule as firewalld prints it. See firewalld.richlanguage(5).
var (
	logPrefix    = regexp.MustCompile(` prefix="[^"]*"`)
	priorityPart = regexp.MustCompile(` priority="(-?\d+)"`)
	familyPart   = regexp.MustCompile(` family="(\w+)"`)
	addressPart  = regexp.MustCompile(` (source|destination)( NOT| not)? \w+="([^"]*)"`)
	portPart     = regexp.MustCompile(` port port="([^"]*)" protocol="(\w+)"`)
	servicePart  = regexp.MustCompile(` service name="([^"]*)"`)
	protocolPart = regexp.MustCompile(` protocol value="(\w+)"`)
	otherPart    = regexp.MustCompile(` (icmp-block|icmp-type|source-port|forward-port|masquerade|tcp-mss-clamp)\b`)
	actionPart   = regexp.MustCompile(` (accept|reject|drop)\b`)
)

// parseRule returns a rule without ports for one that decides nothing about them.
func parseRule(text string) rule {
	r, bare := rule{text: text}, logPrefix.ReplaceAllString(text, "")
	part := func(pattern *regexp.Regexp) string {
		if m := pattern.FindStringSubmatch(bare); m != nil {
			return m[1]
		}
		return ""
	}
	r.priority, _ = strconv.Atoi(part(priorityPart)) // 0 without one
	r.family, r.accepts = part(familyPart), part(actionPart) == "accept"
	for _, m := range addressPart.FindAllStringSubmatch(bare, -1) {
		if a := (&addresses{networkOf(m[3]), strings.EqualFold(m[2], " not")}); m[1] == "source" {
			r.source = a
		} else {
			r.destination = a
		}
	}
	switch port := portPart.FindStringSubmatch(bare); {
	case part(actionPart) == "" || part(otherPart) != "":
	case port != nil:
		r.ports = []Ports{rangeOf(port[1], port[2])}
	case part(servicePart) != "":
		r.service = part(servicePart)
	default:
		r.ports = []Ports{allPorts(part(protocolPart))}
	}
	return r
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

// decides says whether the rule applies to one port of an opening.
func (r rule) decides(o opening, port int) bool {
	hasPort := slices.ContainsFunc(r.ports, func(p Ports) bool { return p.has(port, o.ports.Protocol) })
	if !hasPort || cmp.Or(r.family, o.family()) != o.family() {
		return false
	}
	if r.destination != nil && (o.anyAddress || !r.destination.hasAll(netip.PrefixFrom(o.to, o.to.BitLen()))) {
		return false
	}
	// Who has opened this very port for some clients has chosen them (F2).
	chosen := r.accepts && !o.onlyFrom && !slices.Contains(r.ports, allPorts("")) &&
		!slices.Contains(r.ports, allPorts(o.ports.Protocol))
	return chosen || r.source.hasAll(o.from)
}

// inOrder sorts the rules of a zone as firewalld tries them: by priority, and refusals first.
func inOrder(rules []rule) []rule {
	rank := func(r rule) int {
		if r.accepts {
			return 2*r.priority + 1
		}
		return 2 * r.priority
	}
	slices.SortStableFunc(rules, func(a, b rule) int { return cmp.Compare(rank(a), rank(b)) })
	return rules
}

// judge says whether rules let all ports of an opening in. If one of them refuses a port, it returns that one too.
func judge(rules []rule, o opening) (open bool, refusal string) {
	open = true
	for port := o.ports.First; port <= o.ports.Last; port++ {
		i := slices.IndexFunc(rules, func(r rule) bool { return r.decides(o, port) })
		// Ours have the priority 0, so they come before a refusal with a higher one.
		if i >= 0 && !rules[i].accepts && rules[i].priority <= 0 {
			return false, rules[i].text
		}
		open = open && i >= 0 && rules[i].accepts
	}
	return open, ""
}
