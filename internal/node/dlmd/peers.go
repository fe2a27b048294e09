//go:build linux

package dlmd

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/lockspace"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

const (
	// peerLimit ends a connection that makes no progress. It leaves time for another before a node has to go.
	peerLimit = lockspace.Patience / 4
	redial    = 100 * time.Millisecond
	// maxMessage has room for a million locks on one file.
	maxMessage = 64 << 20
)

// peers are the connections to the other daemons. Each node sends on those that it has dialled.
type peers struct {
	gate     *identity.Gate
	ctx      context.Context
	stateDir string
	dir      gfs2.Dir
	ports    gfs2.Ports
	steps    chan<- func()
	node     receiver
	// out and former belong to the loop.
	out    map[string]*peer
	former formerPort
}

// receiver is what the connections need of [lockspace.Node].
type receiver interface {
	Connected(node string)
	Receive(node string, m *plockpb.Message)
}

func newPeers(ctx context.Context, o Options, ports gfs2.Ports, steps chan<- func(), node receiver) *peers {
	return &peers{
		ctx: ctx, stateDir: o.StateDir, dir: gfs2.DirOf(o.RunDir), ports: ports, steps: steps, node: node,
		out: map[string]*peer{}, former: formerPort{direct: map[string]int{}}, gate: identity.NewGate(o.StateDir),
	}
}

type peer struct {
	address string
	end     context.CancelFunc
	// outbox is that of the latest connection; nil: there was none. It belongs to the loop.
	outbox *outbox
}

// outbox has the frames that wait for one connection.
type outbox struct {
	mu     sync.Mutex
	frames []byte
	closed bool
	filled chan struct{}
}

// listen at the daemon's own port.
func (p *peers) listen() error {
	l, err := net.Listen("tcp", ":"+strconv.Itoa(p.ports.Own))
	if err != nil {
		return err
	}
	context.AfterFunc(p.ctx, func() { l.Close() })
	go p.accept(l, func(conn net.Conn) { p.receive(conn, true) })
	return nil
}

// accept serves the connections of a listener until that is closed.
func (p *peers) accept(l net.Listener, serve func(net.Conn)) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			_ = retry.Sleep(p.ctx, redial) // descriptors may be short
		default:
			go serve(conn)
		}
	}
}

// secure runs TLS over a connection, and returns the node at its other end.
func (p *peers) secure(raw net.Conn, side func(net.Conn, *tls.Config) *tls.Conn) (*tls.Conn, string, error) {
	id, err := identity.Papers(p.stateDir) // anew, since certificates are renewed
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(p.ctx, peerLimit)
	defer cancel()
	conn := side(raw, id.PeerTLS())
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, "", err
	}
	node, err := id.PeerName(conn.ConnectionState())
	if err != nil {
		return nil, "", err
	}
	return conn, node, nil
}

// receive from a node for as long as its connection lasts. A direct one has come to the daemon's own port.
func (p *peers) receive(raw net.Conn, direct bool) {
	defer raw.Close()
	conn, node, err := p.secure(raw, tls.Server)
	if err != nil {
		return
	}
	defer p.gate.WatchConn(conn)()
	if direct {
		p.steps <- func() { p.former.direct[node]++ }
		defer func() { p.steps <- func() { p.former.direct[node]-- } }()
	}
	for in := bufio.NewReader(conn); ; {
		m := &plockpb.Message{}
		if conn.SetReadDeadline(time.Now().Add(peerLimit)) != nil || wire.ReadFrame(in, m, maxMessage) != nil {
			return
		}
		p.steps <- func() { p.node.Receive(node, m) }
	}
}

// setPeers keeps a connection to each of these nodes, by their addresses.
func (p *peers) setPeers(addresses map[string]string) {
	for node, to := range p.out {
		if addresses[node] != to.address {
			to.end()
			delete(p.out, node)
		}
	}
	for node, address := range addresses {
		if p.out[node] != nil {
			continue
		}
		ctx, end := context.WithCancel(p.ctx)
		to := &peer{address: address, end: end}
		p.out[node] = to
		go func() {
			for ; ctx.Err() == nil; _ = retry.Sleep(ctx, redial) {
				_ = p.talk(ctx, node, to) // the log hears of a peer that stays silent
			}
		}()
	}
}

// talk sends to a node for as long as one connection lasts.
func (p *peers) talk(ctx context.Context, node string, to *peer) error {
	dialer := net.Dialer{Timeout: peerLimit, Control: giveUpAfter(peerLimit)}
	raw, former, err := p.ports.Dial(ctx, dialer, to.address)
	if err != nil {
		return err
	}
	defer raw.Close()
	conn, there, err := p.secure(raw, tls.Client)
	if err != nil {
		return err
	}
	if there != node {
		return fmt.Errorf("the certificate is of node %q, not of %s", there, node)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	go func() {
		_, _ = io.Copy(io.Discard, conn) // nothing comes but the end
		end()
	}()
	if former {
		go func() {
			p.awaitOwnPort(ctx, to.address)
			end() // the next connection goes there, and the other node can give the former port back
		}()
	}
	box := &outbox{filled: make(chan struct{}, 1)}
	defer box.take(true)
	p.steps <- func() {
		to.outbox = box
		p.node.Connected(node)
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-box.filled:
		}
		if _, err := conn.Write(box.take(false)); err != nil {
			return err
		}
	}
}

// Send implements lockspace.Machine. It drops what finds no connection: the core hears of the next one.
func (p *peers) Send(node string, m *plockpb.Message) {
	if to := p.out[node]; to != nil && to.outbox != nil {
		to.outbox.put(m)
	}
}

func (b *outbox) put(m *plockpb.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	b.frames, _ = wire.AppendFrame(b.frames, m) // only a name that is no UTF-8 would fail
	select {
	case b.filled <- struct{}{}:
	default:
	}
}

func (b *outbox) take(last bool) (frames []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	frames, b.frames, b.closed = b.frames, nil, last
	return frames
}

// giveUpAfter ends a connection whose data stay unacknowledged for so long. TCP itself would try for minutes.
func giveUpAfter(limit time.Duration) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (failed error) {
		err := c.Control(func(fd uintptr) {
			failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
		return errors.Join(err, failed)
	}
}
