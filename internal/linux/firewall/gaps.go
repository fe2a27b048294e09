package firewall

import (
	"fmt"
	"math"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// A Gap is an opening that a zone lacks, in the running or in the permanent configuration.
type Gap struct {
	Zone      string
	Permanent bool
	opening   opening
	// refusal is the rich rule that keeps it out. Empty: nothing lets it in.
	refusal string
}

// AddPortsCommand does what [Firewalld.AddPorts] does.
func (g Gap) AddPortsCommand() string {
	return Command(g.Zone, g.Permanent, "--add-port", g.opening.ports.String())
}

func (g Gap) rule() *v1.FirewallRule {
	return &v1.FirewallRule{Zone: g.Zone, Text: g.opening.rule(), Permanent: g.Permanent, Purpose: g.opening.String()}
}

// Gaps returns what firewalld lacks for some openings.
func (f *Firewalld) Gaps(openings []*v1.Opening) ([]Gap, error) { return f.gapsWithout(nil, openings) }

// gapsWithout judges as if some rules were not there.
func (f *Firewalld) gapsWithout(ignored []*v1.FirewallRule, openings []*v1.Opening) (gaps []Gap, err error) {
	bindings, err := f.bindings()
	if err != nil {
		return nil, err
	}
	policies, err := f.active("policy.getActivePolicies")
	if err != nil {
		return nil, err
	}
	for _, q := range openings {
		o, err := readOpening(q)
		if err != nil {
			return nil, err
		}
		if o.to.IsLoopback() { // firewalld lets all of that pass
			continue
		}
		for _, zone := range zonesOf(o, bindings) {
			for _, permanent := range []bool{false, true} {
				rules, err := f.rulesFor(item{"zone", zone, permanent}, policies)
				if err != nil {
					return nil, err
				}
				rules = slices.DeleteFunc(rules, func(r rule) bool {
					return hasRule(ignored, &v1.FirewallRule{Zone: zone, Text: r.text, Permanent: permanent})
				})
				if open, refusal := judge(rules, o); !open {
					gaps = append(gaps, Gap{zone, permanent, o, refusal})
				}
			}
		}
	}
	return gaps, nil
}

// rulesFor the packets of a zone are its own, and what policies towards this machine accept.
func (f *Firewalld) rulesFor(zone item, policies []string) ([]rule, error) {
	rules, err := f.rulesOf(zone)
	if err != nil {
		return nil, err
	}
	for _, name := range policies {
		policy := item{"policy", name, zone.permanent}
		s, err := f.settings(policy)
		if err != nil {
			return nil, err
		}
		from := s.list("ingress_zones")
		if !slices.Contains(s.list("egress_zones"), "HOST") ||
			!slices.Contains(from, zone.name) && !slices.Contains(from, "ANY") {
			continue
		}
		more, err := f.rulesOf(policy)
		if err != nil {
			return nil, err
		}
		if s.number("priority") < 0 {
			rules = append(more, rules...)
		} else {
			rules = append(rules, more...)
		}
	}
	return rules, nil
}

// rulesOf a zone or a policy, in their order.
func (f *Firewalld) rulesOf(it item) ([]rule, error) {
	s, err := f.settings(it)
	if err != nil {
		return nil, err
	}
	rules := []rule{{accepts: true, ports: s.ports()}}
	for _, name := range s.list("services") {
		rules = append(rules, rule{accepts: true, service: name})
	}
	for _, text := range slices.Concat(s.list("rules_str"), s.list("rich_rules")) { // of a zone, and of a policy
		rules = append(rules, parseRule(text))
	}
	if s["target"].Value() == "ACCEPT" {
		rules = append(rules, rule{accepts: true, priority: math.MaxInt16 + 1, ports: []Ports{allPorts("")}})
	}
	for i, r := range rules {
		if r.service == "" {
			continue
		}
		if rules[i].ports, err = f.portsOf(r.service, it.permanent); err != nil {
			return nil, err
		}
	}
	return inOrder(rules), nil
}

// portsOf a service, and of those that it includes.
func (f *Firewalld) portsOf(service string, permanent bool) (ports []Ports, err error) {
	names := []string{service}
	for i := 0; i < len(names); i++ {
		s, err := f.settings(item{"service", names[i], permanent})
		if err != nil {
			return nil, err
		}
		ports = append(ports, s.ports()...)
		for _, name := range s.list("includes") {
			names = appendNew(names, name)
		}
	}
	return ports, nil
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

func hasRule(rules []*v1.FirewallRule, r *v1.FirewallRule) bool {
	return slices.ContainsFunc(rules, func(other *v1.FirewallRule) bool {
		return other.GetZone() == r.GetZone() && other.GetText() == r.GetText() &&
			other.GetPermanent() == r.GetPermanent()
	})
}

// Command is the call of firewall-cmd that does something to a zone.
func Command(zone string, permanent bool, args ...string) string {
	words := []string{"firewall-cmd"}
	if permanent {
		words = append(words, "--permanent")
	}
	return shellwords.Join(slices.Concat(words, []string{"--zone", zone}, args)...)
}

// describe says what gaps keep out, and how to change that. It is empty without gaps.
func describe(gaps []Gap) string {
	var closed, commands []string
	for _, g := range gaps {
		running := func(o Gap) bool { return o.Zone == g.Zone && o.opening == g.opening && !o.Permanent }
		text := fmt.Sprintf("%v in zone %s", g.opening, g.Zone)
		if !slices.ContainsFunc(gaps, running) {
			text += " after its next reload"
		}
		closed = appendNew(closed, text)
		if g.refusal != "" {
			commands = appendNew(commands, Command(g.Zone, g.Permanent, "--remove-rich-rule", g.refusal))
		} else {
			commands = appendNew(commands, Command(g.Zone, g.Permanent, "--add-rich-rule", g.opening.rule()))
		}
	}
	if len(closed) == 0 {
		return ""
	}
	return fmt.Sprintf("firewalld refuses %s: run %s", strings.Join(closed, ", and "), strings.Join(commands, "; "))
}
