package network

import (
	"encoding/binary"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func isARP(op uint16) func([]byte) bool {
	return func(b []byte) bool {
		return len(b) >= 42 && binary.BigEndian.Uint16(b[12:]) == etherARP && binary.BigEndian.Uint16(b[20:]) == op
	}
}

func TestIP(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	r := newRig(t, "sessions")
	a := map[string]string{"Address": "192.0.2.9/24", "Device": "eth0"}
	r.WatchState("IP", a, agenttest.Offline)
	res := r.Call(agent.Call{Type: "IP", Entry: agent.Online, Attributes: a, Takeover: true})
	if res.Err != "" {
		t.Fatal(res.Err)
	}
	// First the question of RFC 5227, with no sender address, so that nobody's tables change.
	mac := agenttest.Must(netlink.LinkByName("eth0")).Attrs().HardwareAddr
	if b := p.Frame(isARP(1)); netip.AddrFrom4([4]byte(b[28:32])) != netip.IPv4Unspecified() ||
		netip.AddrFrom4([4]byte(b[38:42])).String() != "192.0.2.9" {
		t.Errorf("the probe is % x", b)
	}
	// Then both kinds of announcement, and again.
	for range 2 {
		for _, op := range []uint16{1, 2} {
			b := p.Frame(isARP(op))
			if string(b[:6]) != string(broadcast) || string(b[6:12]) != string(mac) ||
				string(b[22:28]) != string(mac) ||
				netip.AddrFrom4([4]byte(b[28:32])).String() != "192.0.2.9" ||
				netip.AddrFrom4([4]byte(b[38:42])).String() != "192.0.2.9" {
				t.Errorf("announcement %d is % x", op, b)
			}
		}
	}
	if res := r.WatchState("IP", a, agenttest.Online); !res.Watched {
		t.Error("it is not watched")
	}
	r.Do("IP", agent.Online, a)
	link := agenttest.Must(netlink.LinkByName("eth0"))
	if n := len(agenttest.Must(netlink.AddrList(link, netlink.FAMILY_V4))); n != 1 {
		t.Fatalf("%d addresses after online was called twice", n)
	}
	// Somebody removes it: told at once.
	if err := netlink.AddrDel(link, agenttest.Must(netlink.ParseAddr("192.0.2.9/24"))); err != nil {
		t.Fatal(err)
	}
	for n := r.Notice(); n.What != "address 192.0.2.9 was removed"; n = r.Notice() {
	}
	r.WatchState("IP", a, agenttest.Offline)
	r.Do("IP", agent.Online, a)
	r.WatchState("IP", a, agenttest.Online)
	for range 2 {
		r.Do("IP", agent.Offline, a)
		r.WatchState("IP", a, agenttest.Offline)
	}
	if n := len(agenttest.Must(netlink.AddrList(link, netlink.FAMILY_V4))); n != 0 {
		t.Fatalf("%d addresses are left", n)
	}
	// A wrong prefix length is not online, and is put right.
	if err := netlink.AddrAdd(link, agenttest.Must(netlink.ParseAddr("192.0.2.9/32"))); err != nil {
		t.Fatal(err)
	}
	r.WatchState("IP", a, agenttest.Offline)
	r.Do("IP", agent.Online, a)
	r.WatchState("IP", a, agenttest.Online)
	if n := len(agenttest.Must(netlink.AddrList(link, netlink.FAMILY_V4))); n != 1 {
		t.Fatalf("%d addresses", n)
	}
	r.Do("IP", agent.Clean, a)
	r.WatchState("IP", a, agenttest.Offline)
}

// The kernel removes all IPv4 addresses of a network with the first of them, unless it is told otherwise: no service
// goes with another one, whoever removes that.
func TestIPAlone(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	agenttest.NewPeer(t)
	r := newRig(t, "sessions")
	const setting = "/proc/sys/net/ipv4/conf/eth0/promote_secondaries"
	have := func(want ...string) {
		t.Helper()
		var got []string
		for _, n := range agenttest.Must(netlink.AddrList(agenttest.Must(netlink.LinkByName("eth0")),
			netlink.FAMILY_V4)) {
			got = append(got, n.IP.String())
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("%v, not %v", got, want)
		}
	}
	address := func(ip string) map[string]string { return map[string]string{"Address": ip + "/24", "Device": "eth0"} }
	for _, ip := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"} {
		r.Do("IP", agent.Online, address(ip))
	}
	// As guard does.
	if err := netlink.AddrDel(agenttest.Must(netlink.LinkByName("eth0")),
		agenttest.Must(netlink.ParseAddr("192.0.2.1/24"))); err != nil {
		t.Fatal(err)
	}
	have("192.0.2.2", "192.0.2.3", "192.0.2.4")
	if err := os.WriteFile(setting, []byte("0"), 0o644); err != nil {
		t.Fatal(err)
	}
	r.Do("IP", agent.Offline, address("192.0.2.2"))
	have("192.0.2.3", "192.0.2.4")
	// On a card that is switched off the address is still there, and must not come back with it.
	link := agenttest.Must(netlink.LinkByName("eth0"))
	if err := netlink.LinkSetDown(link); err != nil {
		t.Fatal(err)
	}
	if res := r.WatchState("IP", address("192.0.2.3"), agenttest.Faulted); res.Message != "eth0 is switched off" {
		t.Errorf("%+v", res)
	}
	r.Do("IP", agent.Clean, address("192.0.2.3"))
	r.WatchState("IP", address("192.0.2.3"), agenttest.Offline)
	if err := netlink.LinkSetUp(link); err != nil {
		t.Fatal(err)
	}
	have("192.0.2.4")
}

// Somebody else answers for the address: refused, and nothing is added.
func TestIPConflict(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	if err := p.Nl.AddrAdd(p.Far, agenttest.Must(netlink.ParseAddr("192.0.2.9/24"))); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, "sessions")
	a := map[string]string{"Address": "192.0.2.9/24", "Device": "eth0"}
	res := r.Call(agent.Call{Type: "IP", Entry: agent.Online, Attributes: a, Takeover: true})
	if !strings.Contains(res.Err,
		"192.0.2.9 is in use by the machine with hardware address "+p.Far.Attrs().HardwareAddr.String()) {
		t.Fatalf("%+v", res)
	}
	if res.Verdict != v1.Verdict_VERDICT_PASSING {
		t.Errorf("the former owner may still let go, and the verdict is %v", res.Verdict)
	}
	r.WatchState("IP", a, agenttest.Offline)
	if err := p.Nl.AddrDel(p.Far, agenttest.Must(netlink.ParseAddr("192.0.2.9/24"))); err != nil {
		t.Fatal(err)
	}
	r.Do("IP", agent.Online, a)
	r.WatchState("IP", a, agenttest.Online)
}

// IPv6: usable at once, without duplicate address detection, and told to all nodes.
func TestIP6(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	r := newRig(t, "sessions")
	a := map[string]string{"Address": "2001:db8::9/64", "Device": "eth0"}
	r.Do("IP", agent.Online, a)
	addrs := agenttest.Must(netlink.AddrList(agenttest.Must(netlink.LinkByName("eth0")), netlink.FAMILY_V6))
	found := false
	for _, n := range addrs {
		if n.IP.String() == "2001:db8::9" {
			found = true
			if n.Flags&unix.IFA_F_TENTATIVE != 0 {
				t.Error("the address is tentative")
			}
		}
	}
	if !found {
		t.Fatalf("addresses: %v", addrs)
	}
	b := p.Frame(func(b []byte) bool { return len(b) >= 86 && b[20] == 58 && b[54] == 136 })
	if b[58]&0x20 == 0 || netip.AddrFrom16([16]byte(b[62:78])).String() != "2001:db8::9" ||
		string(b[80:86]) != string(b[6:12]) {
		t.Errorf("advertisement % x", b)
	}
	// A right checksum makes the sum over pseudo header and message zero.
	pseudo := append([]byte{}, b[22:54]...)
	pseudo = binary.BigEndian.AppendUint32(pseudo, uint32(len(b)-54))
	pseudo = append(pseudo, 0, 0, 0, 58)
	if sum := checksum(append(pseudo, b[54:]...)); sum != 0 {
		t.Errorf("checksum is off by %x", sum)
	}
	r.WatchState("IP", a, agenttest.Online)
	r.Do("IP", agent.Clean, a)
	r.WatchState("IP", a, agenttest.Offline)
}

// A card that loses its carrier is told at once, and comes back.
func TestNIC(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	r := newRig(t, "sessions")
	a := map[string]string{"Device": "eth0"}
	if res := r.WatchState("NIC", a, agenttest.Online); !res.Watched {
		t.Error("it is not watched")
	}
	p.Set(false)
	for n := r.Notice(); n.What != "link of eth0 went down"; n = r.Notice() {
	}
	if res := r.WatchState("NIC", a, agenttest.Offline); res.Message != "eth0 has no carrier" {
		t.Errorf("message %q", res.Message)
	}
	r.WatchState("NIC", map[string]string{"Device": "eth0", "CheckCarrier": "false"}, agenttest.Online)
	p.Set(true)
	agenttest.Until(t, "a notice of the carrier, and the card online", func() bool {
		r.Notice()
		return r.Monitor("NIC", a).State == agenttest.Online
	})
	if err := netlink.LinkDel(agenttest.Must(netlink.LinkByName("eth0"))); err != nil {
		t.Fatal(err)
	}
	r.Notice()
	agenttest.Until(t, "the card is gone", func() bool { return r.Monitor("NIC", a).State == agenttest.Offline })
	r.WatchState("NIC", map[string]string{"Device": "eth9"}, agenttest.Offline)
	r.WatchState("NIC", map[string]string{"Device": "lo"}, agenttest.Offline)
	if err := netlink.LinkSetUp(agenttest.Must(netlink.LinkByName("lo"))); err != nil {
		t.Fatal(err)
	}
	r.WatchState("NIC", map[string]string{"Device": "lo"}, agenttest.Online)
}
