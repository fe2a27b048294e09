//go:build linux

package dlmd

import (
	"context"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/lockspace"
)

// formerPort is how older releases reach this daemon, and nodes whose way to its own port is blocked. The port
// belongs to replication, so the daemon takes it only while such a node may call. It belongs to the loop.
type formerPort struct {
	// address of this node's first link. A site that listens at another address can have the port at the same time.
	address string
	// callers are the nodes that mount one of this node's file systems, or are about to.
	callers []string
	// direct counts each node's connections at the daemon's own port.
	direct map[string]int
	// port and arrivals are nil while they are closed.
	port, arrivals net.Listener
}

// setCallers includes members that are only announced: their agents try the port before they mount.
func (f *formerPort) setCallers(record *v1.Lockspaces, self string) {
	f.address = record.GetNodes()[self].GetAddress()
	f.callers = nil
	for _, space := range record.GetSpaces() {
		if state.MemberOn(space, self) == nil {
			continue
		}
		for _, m := range space.GetMembers() {
			isAlive := m.GetPhase() == state.Announced || m.GetPhase() == state.Entered
			if isAlive && m.GetNode() != self {
				f.callers = append(f.callers, m.GetNode())
			}
		}
	}
}

func (f *formerPort) isNeeded() bool {
	return f.address != "" && slices.ContainsFunc(f.callers, func(node string) bool { return f.direct[node] == 0 })
}

func (f *formerPort) close() {
	for _, l := range []net.Listener{f.port, f.arrivals} {
		if l != nil {
			l.Close() // connections that it has accepted go on
		}
	}
	f.port, f.arrivals = nil, nil
}

// tendFormerPort opens or closes it. The loop repeats that, since vold takes and leaves the port without a word.
func (p *peers) tendFormerPort() {
	f := &p.former
	if !f.isNeeded() {
		f.close()
		return
	}
	if f.arrivals == nil {
		_ = os.Remove(p.dir.Arrivals().Name) // a killed daemon has left it
		l, err := net.ListenUnix("unixpacket", p.dir.Arrivals())
		if err != nil {
			slog.Error("vold can't pass connections on", "error", err)
		} else {
			f.arrivals = l
			go p.accept(l, p.admit)
		}
	}
	if f.port == nil {
		l, err := net.Listen("tcp", net.JoinHostPort(f.address, strconv.Itoa(p.ports.Former)))
		if err == nil { // else vold has the port, and passes the connections on
			f.port = l
			go p.accept(l, func(conn net.Conn) { p.receive(conn, false) })
		}
	}
}

func (p *peers) admit(vold net.Conn) {
	conn, err := gfs2.Admit(vold.(*net.UnixConn))
	vold.Close()
	if err == nil { // else the other node dials again
		p.receive(conn, false)
	}
}

// awaitOwnPort returns when the daemon at an address answers at its own port, or ctx ends.
func (p *peers) awaitOwnPort(ctx context.Context, address string) {
	for retry.Sleep(ctx, lockspace.TickEvery) == nil {
		if conn, err := p.ports.DialOwn(ctx, net.Dialer{}, address); err == nil {
			conn.Close()
			return
		}
	}
}
