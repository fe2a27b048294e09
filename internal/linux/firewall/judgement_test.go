package firewall

import (
	"strings"
	"testing"
)

// Each case says "open" only if it wants nothing.
func TestOnlyWhatIsUnderstoodIsOpen(t *testing.T) {
	const port, v4 = ` port port="5432" protocol="tcp"`, `rule family="ipv4"`
	const high = ` port port="1024-65535" protocol="tcp"`
	anybody := clients
	anybody.anySender = true
	ours := anybody.rule()
	running, permanent := item{"zone", "internal", false}, item{"zone", "internal", true}
	direct := func(chain, target string) [][]any {
		return [][]any{{"ipv4", "filter", chain, int32(0), []string{"-p", "tcp", "-j", target}}}
	}
	for name, c := range map[string]struct {
		change               func(*fake)
		closed, doubt, limit string
	}{
		"our rule": {change: func(*fake) {}},
		"a range for a peer": {closed: "--zone public --add-rich-rule",
			change: func(d *fake) { d.rules(v4 + ` source address="10.0.1.2"` + high + ` accept`) }},
		"a range for the neighbours": {closed: "--zone public --add-rich-rule",
			change: func(d *fake) { d.rules(v4 + ` source address="10.0.1.0/24"` + high + ` accept`) }},
		"the port for some": {limit: "only from 10.0.1.2 and ipset ours", change: func(d *fake) {
			d.rules(v4+` source address="10.0.1.2"`+port+` accept`, `rule source ipset="ours"`+port+` accept`)
		}},
		"the port for some, and for all": {
			change: func(d *fake) { d.rules(v4+` source address="10.0.1.2"`+port+` accept`, ours) }},
		"the port at a limited rate": {limit: "anybody at up to 1/m",
			change: func(d *fake) { d.rules(`rule` + port + ` accept limit value="1/m"`) }},
		"a service for another address": {closed: "--add-rich-rule", change: func(d *fake) {
			d.set("service", "db", "ports", [][]any{{"5432", "tcp"}})
			d.set("service", "db", "destination", map[string]string{"ipv4": "224.0.0.251"})
			d.rules(`rule service name="db" accept`)
		}},

		"an early policy rejects": {closed: "--policy wall --add-rich-rule",
			change: func(d *fake) { d.policy("wall", "REJECT", -1) }},
		"an early policy has a rule that drops": {closed: "--policy wall --remove-rich-rule",
			change: func(d *fake) { d.policy("wall", "CONTINUE", -1, `rule priority="5"`+port+` drop`) }},
		"an early policy lets it in": {change: func(d *fake) { d.policy("wall", "DROP", -1, ours) }},
		"a late policy rejects":      {change: func(d *fake) { d.policy("wall", "REJECT", 1) }},
		"a late policy comes before the zone's target": {closed: "--zone public --add-rich-rule",
			change: func(d *fake) {
				d.rules()
				d.set("zone", "public", "target", "ACCEPT")
				d.policy("wall", "REJECT", 1)
			}},
		"policies go by priority": {closed: "--policy a ", change: func(d *fake) {
			d.policy("a", "DROP", -9)
			d.policy("b", "ACCEPT", -1)
		}},
		"policies of one priority have no order": {closed: "--policy b ", change: func(d *fake) {
			d.policy("a", "ACCEPT", -1)
			d.policy("b", "DROP", -1)
		}},
		"a policy is only permanent": {closed: "after its next reload", change: func(d *fake) {
			d.policy("wall", "DROP", -1)
			delete(d.items, item{"policy", "wall", false})
		}},
		"panic": {doubt: "--panic-off", change: func(d *fake) { d.answers["queryPanicMode"] = true }},
		"a direct rule": {doubt: "direct rule ipv4 filter INPUT 0 -p tcp -j DROP",
			change: func(d *fake) { d.answers["direct.getAllRules"] = direct("INPUT", "DROP") }},
		"harmless direct rules": {change: func(d *fake) {
			d.answers["direct.getAllRules"] = append(direct("INPUT", "ACCEPT"), direct("FORWARD", "DROP")...)
		}},
		"a permanent passthrough": {doubt: "after its next reload", change: func(d *fake) {
			d.answers["config.direct.getAllPassthroughs"] = [][]any{{"ipv4", []string{"-I", "INPUT", "-j", "DROP"}}}
		}},
		"a set is dropped": {doubt: `ipset="bad"`,
			change: func(d *fake) { d.rules(ours, `rule source ipset="bad" drop`) }},
		"some are rejected": {doubt: "10.0.1.0/25",
			change: func(d *fake) { d.rules(ours, v4+` source address="10.0.1.0/25" reject`) }},
		"strangers are rejected": {change: func(d *fake) { d.rules(ours, v4+` source address="10.9.0.1" reject`) }},
		"a source port is rejected": {doubt: "source-port",
			change: func(d *fake) { d.rules(ours, `rule source-port port="1-40000" protocol="tcp" reject`) }},
		"a port is rejected by name": {doubt: "postgresql",
			change: func(d *fake) { d.rules(ours, `rule port port="postgresql" protocol="tcp" reject`) }},
		"a protocol is rejected by number": {closed: "--remove-rich-rule",
			change: func(d *fake) { d.rules(ours, `rule protocol value="6" reject`) }},
		"the port is forwarded": {doubt: "forward", change: func(d *fake) {
			d.set("zone", "public", "forward_ports", [][]any{{"5432", "tcp", "80", ""}})
		}},
		"a rule of a later version": {doubt: "tarpit", change: func(d *fake) { d.rules(ours, `rule`+port+` tarpit`) }},
		"a setting of a later version": {doubt: "geo_block",
			change: func(d *fake) { d.set("zone", "public", "geo_block", []string{"x"}) }},
		"a set has a closed zone": {doubt: "ipset:ours",
			change: func(d *fake) { d.set("zone", "internal", "sources", []string{"ipset:ours"}) }},

		"a source is only permanent": {closed: "in zone internal after its next reload",
			change: func(d *fake) { d.setIn(permanent, "sources", []string{"10.0.1.0/24"}) }},
		"a card is only permanent": {closed: "in zone internal after its next reload",
			change: func(d *fake) { d.setIn(permanent, "interfaces", []string{"eth0"}) }},
		"a reload may forget the card's zone": {closed: "in zone public after its next reload", change: func(d *fake) {
			d.rules()
			d.set("zone", "internal", "rules_str", []string{ours})
			d.setIn(running, "interfaces", []string{"eth0"})
		}},
		"NetworkManager keeps the card's zone": {change: func(d *fake) {
			d.rules()
			d.set("zone", "internal", "rules_str", []string{ours})
			d.setIn(running, "interfaces", []string{"eth0"})
			d.managed = "internal"
		}},
	} {
		d := newFake()
		d.rules(ours)
		c.change(d)
		j, err := d.session().judgeWithout(nil, []opening{anybody})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		want := func(what, got, part string) {
			if (got == "") != (part == "") || !strings.Contains(got, part) {
				t.Errorf("%s: %s is %q, want %q", name, what, got, part)
			}
		}
		want("closed", j.Closed(), c.closed)
		want("the doubt", strings.Join(j.Doubts, "\n"), c.doubt)
		want("the limit", strings.Join(j.Limits, "\n"), c.limit)
	}
}
