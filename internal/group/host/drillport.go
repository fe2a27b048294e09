package host

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Port must be free at each address that would come online first. An empty one is none.
func (d *Findings) Port(ctx context.Context, text string) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return
	}
	for _, p := range d.Pending {
		address, err := netip.ParsePrefix(p.Attributes["Address"])
		if err == nil && PortIsTaken(ctx, netip.AddrPortFrom(address.Addr(), uint16(port))) {
			d.Fails("another program listens on port %d: stop it; ss -tlpn names it", port)
		}
	}
}

// PortIsTaken says whether a server could not listen at an address that this node does not have yet.
func PortIsTaken(ctx context.Context, at netip.AddrPort) bool {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
	}}
	l, err := config.Listen(ctx, "tcp", at.String())
	if err == nil {
		_ = l.Close()
	}
	return errors.Is(err, unix.EADDRINUSE)
}
