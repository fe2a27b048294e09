package gfs2

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
)

// ownPortLimit is short, because a firewall may drop what goes to that port, and the former one must get its turn.
const ownPortLimit = time.Second

// Ports are the TCP ports at which the daemons reach each other (docs/design/gfs2.md).
type Ports struct {
	Own int
	// Former is for older releases, and for firewalls that were set up for them.
	Former int
}

// DaemonPorts are those of every node.
var DaemonPorts = Ports{Own: ports.LockDaemon, Former: ports.FormerLockDaemon}

// DialOwn connects to the dlmd at an IP address, by its own port only.
func (p Ports) DialOwn(ctx context.Context, dialer net.Dialer, address string) (net.Conn, error) {
	dialer.Timeout = ownPortLimit
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(p.Own)))
}

// Dial connects to the dlmd at an IP address, and says whether that took the former port.
func (p Ports) Dial(ctx context.Context, dialer net.Dialer, address string) (_ net.Conn, former bool, _ error) {
	if conn, err := p.DialOwn(ctx, dialer, address); err == nil {
		return conn, false, nil
	}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(p.Former)))
	return conn, true, err
}
