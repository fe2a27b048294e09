package network

import (
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestSubnet(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	link := agenttest.Must(netlink.LinkByName("eth0"))
	for _, a := range []string{"192.0.2.1/24", "2001:db8::1/64"} {
		addr := agenttest.Must(netlink.ParseAddr(a))
		addr.Flags = unix.IFA_F_NODAD
		if err := netlink.AddrAdd(link, addr); err != nil {
			t.Fatal(err)
		}
	}
	for _, a := range []string{"192.0.2.2/24", "2001:db8::2/64"} {
		addr := agenttest.Must(netlink.ParseAddr(a))
		addr.Flags = unix.IFA_F_NODAD
		if err := p.Nl.AddrAdd(p.Far, addr); err != nil {
			t.Fatal(err)
		}
	}
	r := newRig(t, "sessions")
	for _, test := range []struct {
		nets, access, hosts, want string // want: part of the message; empty: online
	}{
		{"192.0.2.0/24", "FULL", "", ""},
		{"192.0.2.0/24 2001:db8::/64", "FULL", "192.0.2.2 2001:db8::2", ""},
		{"192.0.2.0/24", "FULL", "192.0.2.9 192.0.2.2", ""},
		{"192.0.2.0/24", "FULL", "192.0.2.9 192.0.2.1", "no answer through eth0 from 192.0.2.9"},
		{"192.0.2.0/24 2001:db8::/64", "FULL", "2001:db8::9", "subnet 2001:db8::/64 is down"},
		{"192.0.2.0/24 198.51.100.0/24", "FULL", "", "no network card has an address in 198.51.100.0/24"},
		{"192.0.2.0/25", "FULL", "", "no network card has an address in 192.0.2.0/25"},
		{"192.0.2.0/24 198.51.100.0/24", "PARTIAL", "", ""},
		{"198.51.100.0/24 203.0.113.0/24", "PARTIAL", "", "this node has none of the subnets"},
		{"192.0.2.0/24 2001:db8::/64", "PARTIAL", "192.0.2.9", "subnet 192.0.2.0/24 is down"},
	} {
		a := map[string]string{"Subnets": test.nets, "Access": test.access, "NetworkHosts": test.hosts,
			"NodeFailFast": "true", "NetworkTimeout": "150ms"}
		res := r.Do("Subnet", agent.Monitor, a)
		if (res.State == agenttest.Online) != (test.want == "") || !strings.Contains(res.Message, test.want) ||
			(res.Verdict == v1.Verdict_VERDICT_RESET) != (test.want != "") || res.Watched {
			t.Errorf("%v: %+v", test, res)
		}
	}
	if res := r.Call(agent.Call{Type: "Subnet", Entry: agent.Monitor,
		Attributes: map[string]string{"Subnets": "192.0.2.0/24",
			"NetworkHosts": "192.0.2.1"}}); !strings.Contains(res.Err, "addresses of this node") {
		t.Errorf("%+v", res)
	}
	// The kernel tells of the card's link-local address up to 2 s late. That notice would hide one that follows it.
	agenttest.Until(t, "no address is tentative", func() bool {
		return !slices.ContainsFunc(agenttest.Must(netlink.AddrList(link, netlink.FAMILY_V6)),
			func(a netlink.Addr) bool { return a.Flags&unix.IFA_F_TENTATIVE != 0 })
	})
	// The loss of the link is told, and so is that of the address.
	a := map[string]string{"Subnets": "192.0.2.0/24"}
	watch := agent.Call{Type: "Subnet", Entry: agent.Monitor, Attributes: a, Watch: true}
	if res := r.Call(watch); res.State != agenttest.Online || !res.Watched {
		t.Fatalf("%+v", res)
	}
	p.Set(false)
	for n := r.Notice(); n.What != "link of eth0 went down"; n = r.Notice() {
	}
	if res := r.Call(watch); res.State != agenttest.Offline ||
		res.Message != "subnet 192.0.2.0/24 is down: link of eth0 is down" || res.Verdict != 0 {
		t.Errorf("%+v", res)
	}
	p.Set(true)
	agenttest.Until(t, "it is up again after a notice", func() bool {
		r.Notice()
		return r.Call(watch).State == agenttest.Online
	})
	if err := netlink.AddrDel(link, agenttest.Must(netlink.ParseAddr("192.0.2.1/24"))); err != nil {
		t.Fatal(err)
	}
	for n := r.Notice(); n.What != "address 192.0.2.1 was removed"; n = r.Notice() {
	}
	r.WantState("Subnet", a, agenttest.Offline)
}
