package network

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// send puts a frame on the wire as if it came from another card.
func send(p *agenttest.Peer, from net.HardwareAddr, ether uint16, payload []byte) {
	p.T.Helper()
	frame := append(append(append([]byte{}, broadcast...), from...), byte(ether>>8), byte(ether))
	to := &unix.SockaddrLinklayer{Protocol: swap16(ether), Ifindex: p.Far.Attrs().Index, Halen: 6}
	if err := unix.Sendto(p.Fd, append(frame, payload...), 0, to); err != nil {
		p.T.Fatal(err)
	}
}

// Whoever claims an address that is online here is contradicted, by ARP and by
// neighbour advertisements; all others, and this machine itself, are not.
func TestDefend(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	p := agenttest.NewPeer(t)
	link := agenttest.Must(netlink.LinkByName("eth0"))
	mac, stranger := link.Attrs().HardwareAddr, net.HardwareAddr{2, 0, 0, 0, 0, 9}
	var log strings.Builder // names whom each answer is for
	n := newAnnouncer(slog.New(slog.NewTextHandler(&log, nil)))
	end := sync.OnceFunc(n.close)
	defer end()
	four, six := netip.MustParseAddr("192.0.2.9"), netip.MustParseAddr("2001:db8::9")
	for _, a := range []string{"192.0.2.9/24", "2001:db8::9/64"} {
		addr := agenttest.Must(netlink.ParseAddr(a))
		addr.Flags = unix.IFA_F_NODAD
		if err := netlink.AddrAdd(link, addr); err != nil {
			t.Fatal(err)
		}
	}
	n.keep(host.Key{Group: "g", Resource: "four"}, link, four)
	n.keep(host.Key{Group: "g", Resource: "six"}, link, six)
	own := func(b []byte) bool { return bytes.Equal(b[6:12], mac) }
	told4 := func(b []byte) bool {
		return own(b) && isARP(2)(b) && netip.AddrFrom4([4]byte(b[28:32])) == four && bytes.Equal(b[:6], broadcast)
	}
	told6 := func(b []byte) bool {
		return own(b) && len(b) >= 78 && binary.BigEndian.Uint16(b[12:]) == etherIPv6 && b[54] == 136 && b[0] == 0x33 &&
			netip.AddrFrom16([16]byte(b[62:78])) == six
	}
	// What is no claim, then one: only one answer comes, so everything before it was let pass. Claims are sent until
	// the defence listens.
	send(p, stranger, etherARP, arp(1, stranger, netip.MustParseAddr("192.0.2.7"), nil, four))
	send(p, mac, etherARP, arp(2, mac, four, broadcast, four))
	send(p, stranger, etherIPv6, advertisement(stranger, netip.MustParseAddr("2001:db8::7")))
	for _, c := range []struct {
		claim func()
		told  func([]byte) bool
	}{
		{func() { send(p, stranger, etherARP, arp(1, stranger, four, nil, netip.MustParseAddr("192.0.2.250"))) },
			told4},
		{func() { send(p, stranger, etherARP, arp(2, stranger, four, broadcast, four)) }, told4},
		{func() { send(p, stranger, etherIPv6, advertisement(stranger, six)) }, told6},
	} {
		answered := make(chan struct{})
		go func() {
			p.Frame(c.told)
			p.Frame(c.told) // and once more a moment later
			close(answered)
		}()
		for waiting := true; waiting; {
			c.claim()
			select {
			case <-answered:
				waiting = false
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	// An address that is not here any more is not defended, nor one whose resource is offline.
	if err := netlink.AddrDel(link, agenttest.Must(netlink.ParseAddr("192.0.2.9/24"))); err != nil {
		t.Fatal(err)
	}
	n.end(host.Key{Group: "g", Resource: "six"})
	// Answers to the earlier claims may still be on their way, so these come from another card.
	late := net.HardwareAddr{2, 0, 0, 0, 0, 10}
	for range 5 {
		send(p, late, etherARP, arp(1, late, four, nil, four))
		send(p, late, etherIPv6, advertisement(late, six))
		<-time.After(defendGap)
	}
	end()
	if said := log.String(); strings.Contains(said, late.String()) || !strings.Contains(said, stranger.String()) {
		t.Error(said)
	}
}
