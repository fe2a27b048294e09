package firewall

import (
	"net/netip"
	"strings"
	"testing"
)

// clients of a database at 10.0.1.100.
var clients = opening{ports: Ports{5432, 5432, "tcp"}, from: netip.MustParsePrefix("10.0.1.0/24"),
	to: netip.MustParseAddr("10.0.1.100"), card: "eth0"}

func TestParsePorts(t *testing.T) {
	for text, want := range map[string]string{"80": "80/tcp", "53/udp": "53/udp", "80-90": "80-90/tcp", "": "",
		"0": "", "65536": "", "90-80": "", "80-": "", "-80": "", "80/": "", "80/sctp": "", "http": "", "+80": ""} {
		if p, err := ParsePorts(text); (err != nil) != (want == "") || err == nil && p.String() != want {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}

func TestZonesThatClientsMeet(t *testing.T) {
	for _, c := range []struct {
		bindings []binding
		want     string
	}{
		{[]binding{{zone: "work", card: "eth1"}}, "public"},
		{[]binding{{zone: "work", card: "eth+"}}, "work"},
		{[]binding{{zone: "internal", source: "10.0.0.0/8"}, {zone: "work", card: "eth0"}}, "internal"},
		{[]binding{{zone: "work", card: "eth0"}, {zone: "internal", source: "10.0.0.0/8"}}, "work"},
		{[]binding{{zone: "internal", source: "10.0.1.7"}}, "internal public"},
		{[]binding{{zone: "drop", source: "10.0.1.7"}}, "public"},
		{[]binding{{zone: "home", source: "10.0.2.0/24"}, {zone: "home", source: "ipset:ours"}}, "public"},
	} {
		got := zonesOf(clients, append(c.bindings, binding{zone: "public", card: "+"}))
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %v, want %s", c.bindings, got, c.want)
		}
	}
}

func TestRichRules(t *testing.T) {
	const port, v4 = ` port port="5432" protocol="tcp"`, `rule family="ipv4"`
	peer := clients
	peer.from, peer.onlyFrom, peer.to = netip.MustParsePrefix("10.0.1.2/32"), true, netip.MustParseAddr("10.0.1.1")
	for _, c := range []struct {
		rules         []string
		open, refused bool
	}{
		{rules: []string{clients.rule()}, open: true},
		{rules: []string{peer.rule()}},
		{rules: []string{`rule port port="5000-6000" protocol="tcp" accept`}, open: true},
		{rules: []string{`rule port port="5432" protocol="udp" accept`}},
		{rules: []string{`rule family="ipv6"` + port + ` accept`}},
		{rules: []string{`rule source-port port="5432" protocol="tcp" accept`}},
		{rules: []string{`rule` + port + ` log prefix="we accept" level="info"`}},
		{rules: []string{v4 + ` source address="10.0.1.7"` + port + ` accept`}, open: true},
		{rules: []string{v4 + ` source address="10.0.1.7" accept`}},
		{rules: []string{v4 + ` source address="10.0.0.0/8" accept`}, open: true},
		{rules: []string{clients.rule(), v4 + ` source address="10.0.1.7" drop`}, open: true},
		{rules: []string{clients.rule(), `rule` + port + ` reject`}, refused: true},
		{rules: []string{clients.rule(), v4 + ` source NOT address="10.0.2.0/24" drop`}, refused: true},
		{rules: []string{clients.rule(), `rule priority="9"` + port + ` reject`}, open: true},
		{rules: []string{`rule priority="9"` + port + ` reject`}},
		{rules: []string{`rule priority="-1"` + port + ` accept`, `rule` + port + ` drop`}, open: true},
	} {
		var rules []rule
		for _, text := range c.rules {
			r := parseRule(text)
			r.late = r.priority > 0
			rules = append(rules, r)
		}
		if v := judge(inOrder(rules), clients); v.closed == c.open || (v.refusal != nil) != c.refused {
			t.Errorf("%q: %+v", c.rules, v)
		}
	}
}

// A service must not rely on a rule that goes when another one is deleted.
func TestRulesOfOtherServices(t *testing.T) {
	own, shared := Gap{Zone: "work", opening: clients}.rule(), Gap{Zone: "public", opening: clients}.rule()
	l := Ledger{t.TempDir()}
	if err := l.write(entries{"shop": {own, shared}, "blog": {shared}}); err != nil {
		t.Fatal(err)
	}
	all, err := l.read()
	if others := all.ofOthers("blog"); err != nil || len(others) != 1 || !hasRule(others, own) {
		t.Errorf("%v, %v", others, err)
	}
}

func TestFilteringTable(t *testing.T) {
	chain := func(name, body string) string { return "\tchain " + name + " {\n\t\t" + body + "\n\t}\n" }
	table := func(name string, chains ...string) string {
		return "table " + name + " {\n" + strings.Join(chains, "\n") + "}\n"
	}
	const input = "type filter hook input priority filter; policy "
	for ruleset, want := range map[string]string{
		"": "",
		table("inet filter", chain("input", input+"accept;")):                                   "",
		table("inet filter", chain("input", input+"drop;")):                                     "inet filter",
		table("inet firewalld", chain("input", input+"drop;")):                                  "",
		table("ip filter", chain("INPUT", input+"accept;"), chain("FORWARD", "reject")):         "",
		table("ip filter", chain("INPUT", input+"accept; jump ours"), chain("ours", "reject")):  "ip filter",
		table("ip nat", chain("out", "drop")) + table("ip6 own", chain("input", input+"drop;")): "ip6 own",
	} {
		if got := filteringTable(ruleset); got != want {
			t.Errorf("%q, want %q, in\n%s", got, want, ruleset)
		}
	}
}
