package agents

import (
	"net"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// withCard gives the test's network a card with addresses, and returns a way to run ip.
func withCard(t *testing.T) func(line string) string {
	ip := func(line string) string { return runAs(t, "root", append([]string{"ip"}, strings.Fields(line)...)...) }
	newPeer(t)
	ip("address add 192.0.2.1/24 dev eth0")
	ip("address add 2001:db8::1/64 dev eth0 nodad")
	return ip
}

func TestRoute(t *testing.T) {
	r, _ := alone(t)
	if r == nil {
		return
	}
	ip := withCard(t)
	for shown, a := range map[string]map[string]string{
		"198.51.100.0/24 via 192.0.2.254": {"Destination": "198.51.100.0/24", "Gateway": "192.0.2.254"},
		"default dev eth0 table 1000": {"Destination": "0.0.0.0/0", "Device": "eth0", "Table": "1000",
			"Source": "192.0.2.1"},
		"default via 2001:db8::fe": {"Destination": "::/0", "Gateway": "2001:db8::fe", "Device": "eth0"},
	} {
		r.wantState("Route", a, isOffline)
		r.do("Route", agent.Online, a)
		r.do("Route", agent.Online, a)
		if r.wantState("Route", a, isOnline); !strings.Contains(ip("route show table all"), shown) {
			t.Fatalf("no %s in %s", shown, ip("route show table all"))
		}
		r.do("Route", agent.Offline, a)
		r.do("Route", agent.Clean, a)
		if r.wantState("Route", a, isOffline); strings.Contains(ip("route show table all"), shown) {
			t.Fatalf("%s is left", shown)
		}
	}
	a := map[string]string{"Destination": "198.51.100.0/24", "Gateway": "192.0.2.254"}
	r.do("Route", agent.Online, a)
	ip("route replace 198.51.100.0/24 via 192.0.2.254")
	r.wantState("Route", a, isOffline)
	r.do("Route", agent.Clean, a)
	r.fails("Route", agent.Online, a, "there is another route")
	r.fails("Route", agent.Online, with(a, "Gateway", "203.0.113.1", "Metric", "5"), "unreachable")
	r.wantState("Route", with(a, "Device", "none"), isOffline)
}

func TestSourceAddress(t *testing.T) {
	r, _ := alone(t)
	if r == nil {
		return
	}
	ip := withCard(t)
	a := map[string]string{"Address": "192.0.2.9"}
	r.fails("SourceAddress", agent.Online, a, "no route to 0.0.0.0/0")
	ip("route add default via 192.0.2.254 src 192.0.2.1 metric 7 proto static")
	before := ip("route")
	r.fails("SourceAddress", agent.Online, a, "is it an address of this node?")
	r.wantState("SourceAddress", a, isOffline)
	ip("address add 192.0.2.9/24 dev eth0")
	for _, end := range []func(){
		func() { r.do("SourceAddress", agent.Offline, a) },
		func() { ip("address del 192.0.2.9/24 dev eth0") }, // as guard does; the route goes with it
	} {
		r.do("SourceAddress", agent.Online, a)
		r.reopen()
		if r.wantState("SourceAddress", a, isOnline); !strings.Contains(ip("route get 198.51.100.1"), "src 192.0.2.9") {
			t.Fatal(ip("route get 198.51.100.1"))
		}
		end()
		if r.wantState("SourceAddress", a, isOffline); ip("route") != before {
			t.Fatalf("routes were\n%s\nand are\n%s", before, ip("route"))
		}
	}
}

func TestFirewallMark(t *testing.T) {
	r, _ := alone(t)
	if r == nil {
		return
	}
	runAs(t, "root", "nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; "+
		"add rule inet test in meta mark 77 counter")
	marked := func(port string) string {
		to := must(net.ListenPacket("udp", "127.0.0.1:"+port))
		defer to.Close()
		must(to.WriteTo([]byte("x"), to.LocalAddr()))
		if _, _, err := to.ReadFrom(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		_, count, _ := strings.Cut(runAs(t, "root", "nft", "list table inet test"), "packets ")
		return strings.Fields(count)[0]
	}
	a := map[string]string{"Address": "127.0.0.0/8", "Mark": "77", "Protocol": "udp", "Ports": "53 8000-8010"}
	r.wantState("FirewallMark", a, isOffline)
	r.do("FirewallMark", agent.Online, a)
	r.wantState("FirewallMark", a, isOnline)
	if in, out := marked("8005"), marked("9000"); in != "1" || out != "1" {
		t.Fatalf("marked: %s, then %s", in, out)
	}
	runAs(t, "root", "nft", "flush table inet holdfast-app")
	r.wantState("FirewallMark", a, isFaulted)
	r.do("FirewallMark", agent.Online, with(a, "Address", "2001:db8::9", "Ports", ""))
	r.do("FirewallMark", agent.Online, a)
	r.do("FirewallMark", agent.Offline, a)
	r.do("FirewallMark", agent.Clean, a)
	if r.wantState("FirewallMark", a, isOffline); marked("8005") != "1" {
		t.Fatal("it marks when it is offline")
	}
}
