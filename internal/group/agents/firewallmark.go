package agents

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var firewallMarkSetting = setting{
	name: "FirewallMark", description: "Marks the packets that arrive for an address, for policy routing or a load " +
		"balancer.",
	notes: "Each resource has an nftables table of its own, `inet holdfast-RESOURCE`. A firewall that flushes all " +
		"rules removes it, which is a fault.",
	attributes: []*v1.Attribute{
		{Name: "Address", Kind: text, Required: required,
			Description: "Destination of the packets: an address or a network."},
		{Name: "Mark", Kind: whole, Required: required, Description: "The mark."},
		{Name: "Protocol", Kind: text, Words: []string{"tcp", "udp", "sctp"},
			Description: "Only packets of this protocol."},
		{Name: "Ports", Kind: list,
			Description: "Only packets for these ports, or ranges such as 8000-8010. Needs `Protocol`."},
	},
	tools: []string{"nft"},
	check: checkBy(func(r *rules) {
		ip, noAddress := netip.ParseAddr(r.a["Address"])
		network, noNetwork := netip.ParsePrefix(r.a["Address"])
		r.must("Address", noAddress == nil && ip.Zone() == "" || noNetwork == nil && network == network.Masked(),
			"an address or a network")
		r.between("Mark", 1, 1<<32-1)
		r.must("Ports", r.a["Protocol"] != "", "enough without Protocol")
		r.each("Ports", func(ports string) bool {
			from, to, isRange := strings.Cut(ports, "-")
			if !isRange {
				to = from
			}
			return number(from) > 0 && number(from) <= number(to) && number(to) <= 65535
		}, "a port or a range of ports")
	}),
	look: func(ctx context.Context, r subject) (agent.Result, error) {
		there, err := hasMarkTable(ctx, r)
		if err != nil {
			return agent.Result{}, err
		}
		if !there {
			return isDown("there is no table inet %s", markTable(r))
		}
		rules, err := r.tool(ctx, "nft", "list", "table", "inet", markTable(r))
		if err != nil {
			return agent.Result{}, err
		}
		if !strings.Contains(rules, "mark set ") {
			return isFailing("table inet %s has lost its rule", markTable(r))
		}
		return isUp()
	},
	up: func(ctx context.Context, r subject) error {
		match := "ip daddr " + r.a["Address"]
		if strings.Contains(r.a["Address"], ":") {
			match = "ip6 daddr " + r.a["Address"]
		}
		if ports := listed(r.a["Ports"]); len(ports) > 0 {
			match += fmt.Sprintf(" %s dport { %s }", r.a["Protocol"], strings.Join(ports, ", "))
		} else if r.a["Protocol"] != "" {
			match += " meta l4proto " + r.a["Protocol"]
		}
		// One transaction, which replaces whatever is left.
		const script = "add table inet %[1]s\ndelete table inet %[1]s\ntable inet %[1]s {\nchain marks {\n" +
			"type filter hook prerouting priority -150;\n%s meta mark set %d\n}\n}\n"
		return r.doScript(ctx, fmt.Sprintf(script, markTable(r), match, number(r.a["Mark"])), "nft", "-f")
	},
	down: func(ctx context.Context, r subject) error {
		if there, err := hasMarkTable(ctx, r); err != nil || !there {
			return err
		}
		return r.do(ctx, "nft", "delete", "table", "inet", markTable(r))
	},
}

func markTable(r subject) string {
	return "holdfast-" + strings.ReplaceAll(fileName(r.resource), "%", ".")
}

func hasMarkTable(ctx context.Context, r subject) (bool, error) {
	if _, err := installed("nft"); err != nil {
		return false, nil // then it was never started here
	}
	tables, err := r.tool(ctx, "nft", "list", "tables", "inet")
	return slices.Contains(strings.Split(tables, "\n"), "table inet "+markTable(r)), err
}
