package firewall

// The rules that a packet meets, in their order.

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// knownSettings are modelled here, or do nothing to TCP and UDP for this machine. Any other one raises a doubt (F4).
var knownSettings = strings.Fields(`version short description target services ports protocols source_ports
	forward_ports rules_str rich_rules interfaces sources icmp_blocks icmp_block_inversion masquerade forward
	priority ingress_priority egress_priority ingress_zones egress_zones disable includes modules helpers`)

func (s settings) unknown() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(key string) bool {
		return slices.Contains(knownSettings, key) || reflect.ValueOf(s[key].Value()).IsZero()
	})
}

// target is the last rule of a zone or a policy. Without one, a packet goes on.
func (s settings) target(owner item) []rule {
	name, _ := s["target"].Value().(string)
	if name == "" || name == "default" || name == "CONTINUE" {
		return nil
	}
	return []rule{{owner: owner, title: "the target " + name, accepts: name == "ACCEPT", ports: []Ports{allPorts("")},
		vague: !slices.Contains([]string{"ACCEPT", "DROP", "REJECT", "%%REJECT%%"}, name)}}
}

// rulesFor the packets of a zone: the policies with a negative priority, the zone, the other policies, and its target.
func (f *Firewalld) rulesFor(zone item, names []string, o opening) ([]rule, error) {
	own, err := f.rulesOf(zone)
	if err != nil {
		return nil, err
	}
	s, err := f.settings(zone)
	if err != nil {
		return nil, err
	}
	policies, err := f.policiesFor(zone, names, o)
	if err != nil {
		return nil, err
	}
	var before, after []rule
	for _, p := range policies {
		if p.priority < 0 {
			before = append(before, p.rules...)
		} else {
			after = append(after, p.rules...)
		}
	}
	if target := s.target(zone); len(target) > 0 && !target[0].accepts {
		after = append(target, after...) // as in version 0.9. Later ones differ, so nothing relies on those policies
	} else {
		after = append(after, target...)
	}
	for i := range own {
		own[i].late = own[i].priority > 0
	}
	for i := range after {
		after[i].late = true
	}
	var first, rest []rule
	for _, r := range slices.Concat(before, own, after) {
		if r.first {
			r.late = false
			first = append(first, r)
		} else {
			rest = append(rest, r)
		}
	}
	return append(first, rest...), nil
}

type policy struct {
	priority int
	rules    []rule
}

// policiesFor the packets of a zone are sorted. Those of one priority have no order, so one that refuses comes first.
func (f *Firewalld) policiesFor(zone item, names []string, o opening) ([]policy, error) {
	var refusing, others []policy
	for _, name := range names {
		it := item{"policy", name, zone.permanent}
		s, err := f.settings(it)
		if err != nil {
			return nil, err
		}
		from := s.list("ingress_zones")
		if s["disable"].Value() == true || !slices.Contains(from, zone.name) && !slices.Contains(from, "ANY") {
			continue
		}
		rules, err := f.rulesOf(it)
		if err != nil {
			return nil, err
		}
		if slices.Contains(s.list("egress_zones"), "HOST") {
			rules = append(rules, s.target(it)...)
		} else { // it may still forward a port
			rules = slices.DeleteFunc(rules, func(r rule) bool { return !r.first })
		}
		if v := judge(rules, o); v.refusal != nil || len(v.unclear) > 0 || len(v.senders) > 0 {
			refusing = append(refusing, policy{s.number("priority"), rules})
		} else {
			others = append(others, policy{s.number("priority"), rules})
		}
	}
	all := append(refusing, others...)
	slices.SortStableFunc(all, func(a, b policy) int { return cmp.Compare(a.priority, b.priority) })
	return all, nil
}

// rulesOf a zone or a policy, in their order, without its target.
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
	for _, forward := range s.tuples("forward_ports") {
		ports, _ := rangeOrAll(forward[0], forward[1])
		title := fmt.Sprintf("the forward of port %s/%s", forward[0], forward[1])
		rules = append(rules, rule{title: title}.mayTake(ports))
	}
	for _, key := range s.unknown() {
		rules = append(rules, rule{title: "the setting " + key}.mayTake(allPorts("")))
	}
	for i := range rules {
		rules[i].owner = it
		if err := f.resolveService(&rules[i]); err != nil {
			return nil, err
		}
	}
	return inOrder(rules), nil
}

// resolveService gives a rule the ports of its service, and of those which that includes.
func (f *Firewalld) resolveService(r *rule) error {
	if r.service == "" {
		return nil
	}
	names := []string{r.service}
	for i := 0; i < len(names); i++ {
		s, err := f.settings(item{"service", names[i], r.owner.permanent})
		if err != nil {
			return err
		}
		plain := len(s.unknown()) == 0 // others have a destination, for example
		if plain {
			r.ports = append(r.ports, s.ports()...)
		}
		unreadable := slices.ContainsFunc(s.ports(), func(p Ports) bool { return !p.valid() })
		if !r.accepts && (!plain || unreadable || len(s.tuples("source_ports")) > 0) {
			r.ports, r.vague = append(r.ports, allPorts("")), true
		}
		names = appendNew(names, s.list("includes")...)
	}
	return nil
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
