package network

import (
	"net"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// withCard gives the test's network a card with addresses, and returns a way to run ip.
func withCard(t *testing.T) func(line string) string {
	ip := func(line string) string {
		return agenttest.RunAs(t, "root", append([]string{"ip"}, strings.Fields(line)...)...)
	}
	agenttest.NewPeer(t)
	ip("address add 192.0.2.1/24 dev eth0")
	ip("address add 2001:db8::1/64 dev eth0 nodad")
	return ip
}

func TestRoute(t *testing.T) {
	r, _ := agenttest.Alone(t, families...)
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
		r.WantState("Route", a, agenttest.Offline)
		r.Do("Route", agent.Online, a)
		r.Do("Route", agent.Online, a)
		if r.WantState("Route", a, agenttest.Online); !strings.Contains(ip("route show table all"), shown) {
			t.Fatalf("no %s in %s", shown, ip("route show table all"))
		}
		r.Do("Route", agent.Offline, a)
		r.Do("Route", agent.Clean, a)
		if r.WantState("Route", a, agenttest.Offline); strings.Contains(ip("route show table all"), shown) {
			t.Fatalf("%s is left", shown)
		}
	}
	a := map[string]string{"Destination": "198.51.100.0/24", "Gateway": "192.0.2.254"}
	r.Do("Route", agent.Online, a)
	ip("route replace 198.51.100.0/24 via 192.0.2.254")
	r.WantState("Route", a, agenttest.Offline)
	r.Do("Route", agent.Clean, a)
	r.Fails("Route", agent.Online, a, "there is another route")
	r.Fails("Route", agent.Online, agenttest.With(a, "Gateway", "203.0.113.1", "Metric", "5"), "unreachable")
	r.WantState("Route", agenttest.With(a, "Device", "none"), agenttest.Offline)
}

func TestSourceAddress(t *testing.T) {
	r, _ := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	ip := withCard(t)
	a := map[string]string{"Address": "192.0.2.9"}
	r.Fails("SourceAddress", agent.Online, a, "no route to 0.0.0.0/0")
	ip("route add default via 192.0.2.254 src 192.0.2.1 metric 7 proto static")
	before := ip("route")
	r.Fails("SourceAddress", agent.Online, a, "is it an address of this node?")
	r.WantState("SourceAddress", a, agenttest.Offline)
	ip("address add 192.0.2.9/24 dev eth0")
	for _, end := range []func(){
		func() { r.Do("SourceAddress", agent.Offline, a) },
		func() { ip("address del 192.0.2.9/24 dev eth0") }, // as guard does; the route goes with it
	} {
		r.Do("SourceAddress", agent.Online, a)
		r.Reopen()
		if r.WantState("SourceAddress", a, agenttest.Online); !strings.Contains(ip("route get 198.51.100.1"),
			"src 192.0.2.9") {
			t.Fatal(ip("route get 198.51.100.1"))
		}
		end()
		if r.WantState("SourceAddress", a, agenttest.Offline); ip("route") != before {
			t.Fatalf("routes were\n%s\nand are\n%s", before, ip("route"))
		}
	}
}

func TestFirewallMark(t *testing.T) {
	r, _ := agenttest.Alone(t, families...)
	if r == nil {
		return
	}
	agenttest.RunAs(t, "root", "nft", "add table inet test; add chain inet test in { type filter hook input priority "+
		"0; }; "+
		"add rule inet test in meta mark 77 counter")
	marked := func(port string) string {
		to := agenttest.Must(net.ListenPacket("udp", "127.0.0.1:"+port))
		defer to.Close()
		agenttest.Must(to.WriteTo([]byte("x"), to.LocalAddr()))
		if _, _, err := to.ReadFrom(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		_, count, _ := strings.Cut(agenttest.RunAs(t, "root", "nft", "list table inet test"), "packets ")
		return strings.Fields(count)[0]
	}
	a := map[string]string{"Address": "127.0.0.0/8", "Mark": "77", "Protocol": "udp", "Ports": "53 8000-8010"}
	r.WantState("FirewallMark", a, agenttest.Offline)
	r.Do("FirewallMark", agent.Online, a)
	r.WantState("FirewallMark", a, agenttest.Online)
	if in, out := marked("8005"), marked("9000"); in != "1" || out != "1" {
		t.Fatalf("marked: %s, then %s", in, out)
	}
	agenttest.RunAs(t, "root", "nft", "flush table inet holdfast-app")
	r.WantState("FirewallMark", a, agenttest.Faulted)
	r.Do("FirewallMark", agent.Online, agenttest.With(a, "Address", "2001:db8::9", "Ports", ""))
	r.Do("FirewallMark", agent.Online, a)
	r.Do("FirewallMark", agent.Offline, a)
	r.Do("FirewallMark", agent.Clean, a)
	if r.WantState("FirewallMark", a, agenttest.Offline); marked("8005") != "1" {
		t.Fatal("it marks when it is offline")
	}
}
