package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var firewallMarkSetting = host.Setting{
	Name: "FirewallMark", Description: "Marks the packets that arrive for an address, for policy routing or a load " +
		"balancer.",
	Notes: "Each resource has an nftables table of its own, `inet holdfast-RESOURCE`. A firewall that flushes all " +
		"rules removes it, which is a fault.",
	Attributes: []*v1.Attribute{
		{Name: "Address", Kind: attr.Text, Required: true,
			Description: "Destination of the packets: an address or a network."},
		{Name: "Mark", Kind: attr.Integer, Required: true, Description: "The mark."},
		{Name: "Protocol", Kind: attr.Text, Words: []string{"tcp", "udp", "sctp"},
			Description: "Only packets of this protocol."},
		{Name: "Ports", Kind: attr.List,
			Description: "Only packets for these ports, or ranges such as 8000-8010. Needs `Protocol`."},
	},
	Tools: []string{"nft"},
	Check: attr.CheckBy(func(r *attr.Rules) {
		ip, noAddress := netip.ParseAddr(r.Attributes["Address"])
		network, noNetwork := netip.ParsePrefix(r.Attributes["Address"])
		r.Must("Address", noAddress == nil && ip.Zone() == "" || noNetwork == nil && network == network.Masked(),
			"an address or a network")
		r.Between("Mark", 1, 1<<32-1)
		r.Must("Ports", r.Attributes["Protocol"] != "", "enough without Protocol")
		r.Each("Ports", func(ports string) bool {
			from, to, isRange := strings.Cut(ports, "-")
			if !isRange {
				to = from
			}
			return attr.Number(from) > 0 && attr.Number(from) <= attr.Number(to) && attr.Number(to) <= 65535
		}, "a port or a range of ports")
	}),
	Look: func(ctx context.Context, r host.Subject) (agent.Result, error) {
		there, err := hasMarkTable(ctx, r)
		if err != nil {
			return agent.Result{}, err
		}
		if !there {
			return host.IsDown("there is no table inet %s", markTable(r))
		}
		rules, err := r.Tool(ctx, "nft", "list", "table", "inet", markTable(r))
		if err != nil {
			return agent.Result{}, err
		}
		if !strings.Contains(rules, "mark set ") {
			return host.IsFailing("table inet %s has lost its rule", markTable(r))
		}
		return host.IsUp()
	},
	Up: func(ctx context.Context, r host.Subject) error {
		match := "ip daddr " + r.Attributes["Address"]
		if strings.Contains(r.Attributes["Address"], ":") {
			match = "ip6 daddr " + r.Attributes["Address"]
		}
		if ports := attr.Words(r.Attributes["Ports"]); len(ports) > 0 {
			match += fmt.Sprintf(" %s dport { %s }", r.Attributes["Protocol"], strings.Join(ports, ", "))
		} else if r.Attributes["Protocol"] != "" {
			match += " meta l4proto " + r.Attributes["Protocol"]
		}
		// One transaction, which replaces whatever is left.
		const script = "add table inet %[1]s\ndelete table inet %[1]s\ntable inet %[1]s {\nchain marks {\n" +
			"type filter hook prerouting priority -150;\n%s meta mark set %d\n}\n}\n"
		return doScript(ctx, r.Place, fmt.Sprintf(script, markTable(r), match, attr.Number(r.Attributes["Mark"])),
			"nft", "-f")
	},
	Down: func(ctx context.Context, r host.Subject) error {
		if there, err := hasMarkTable(ctx, r); err != nil || !there {
			return err
		}
		return r.Do(ctx, "nft", "delete", "table", "inet", markTable(r))
	},
}

func markTable(r host.Subject) string {
	return "holdfast-" + strings.ReplaceAll(host.FileName(r.Resource), "%", ".")
}

func hasMarkTable(ctx context.Context, r host.Subject) (bool, error) {
	if _, err := host.Installed("nft"); err != nil {
		return false, nil // then it was never started here
	}
	tables, err := r.Tool(ctx, "nft", "list", "tables", "inet")
	return slices.Contains(strings.Split(tables, "\n"), "table inet "+markTable(r)), err
}
