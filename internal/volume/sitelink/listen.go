package sitelink

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// Callers that have not finished their greeting, in all and from one host.
const (
	maxCallers     = 64
	maxCallersEach = 16
)

// A listener serves all replicas, whichever has asked for it.
type listener struct {
	stop  context.CancelFunc
	fault error
}

// Bindings returns for each address the one to listen on. The kernel refuses one address of a port beside all of them.
func Bindings(addresses []string) []string {
	everywhere := map[string]bool{}
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
			everywhere[port] = true
		}
	}
	bound := slices.Clone(addresses)
	for i, address := range addresses {
		if _, port, _ := net.SplitHostPort(address); everywhere[port] {
			bound[i] = ":" + port
		}
	}
	return bound
}

// listen where the tables say, and nowhere else.
func (d *Driver) listen() {
	var members []*member
	var addresses []string
	for _, m := range d.members {
		if m.bound = ""; m.table.Listen != "" {
			members, addresses = append(members, m), append(addresses, m.table.Listen)
		}
	}
	wanted := map[string]bool{}
	for i, address := range Bindings(addresses) {
		members[i].bound, wanted[address] = address, true
	}
	for address, l := range d.listeners {
		if !wanted[address] {
			l.stop()
			delete(d.listeners, address)
		}
	}
	for address := range wanted {
		if d.listeners[address] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			l := &listener{stop: cancel}
			d.listeners[address] = l
			d.work.Go(func() { d.keepListening(ctx, address, l) })
		}
	}
}

// keepListening also where the address comes later, or a former process still has the port.
func (d *Driver) keepListening(ctx context.Context, address string, l *listener) {
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; pause = longer(pause) {
		socket, err := (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp", address)
		_ = d.Loop.Do(func() {
			if err != nil && l.fault == nil {
				d.Log.Warn("other sites can't call the replicas of this machine", "error", err)
			}
			l.fault = err
		})
		if err == nil {
			d.accept(ctx, socket)
		}
	}
}

func (d *Driver) accept(ctx context.Context, l net.Listener) {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	config := ServerTLS(protocol, d.identityOf)
	var waiting callers
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		if !waiting.enter(host) {
			_ = c.Close()
			continue
		}
		d.work.Go(func() {
			defer waiting.leave(host)
			defer c.Close()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			if err := d.answer(c, config); err != nil {
				d.Log.Debug("a connection has not completed its handshake", "from", host, "error", err)
			}
		})
	}
}

// callers bounds what strangers can take.
type callers struct {
	sync.Mutex
	all    int
	byHost map[string]int
}

func (c *callers) enter(host string) bool {
	c.Lock()
	defer c.Unlock()
	if c.all == maxCallers || c.byHost[host] == maxCallersEach {
		return false
	}
	if c.byHost == nil {
		c.byHost = map[string]int{}
	}
	c.all++
	c.byHost[host]++
	return true
}

func (c *callers) leave(host string) {
	c.Lock()
	defer c.Unlock()
	c.all--
	if c.byHost[host]--; c.byHost[host] == 0 {
		delete(c.byHost, host)
	}
}

func (d *Driver) identityOf(serverName string) (found *Identity) {
	_ = d.Loop.Call(func() {
		for _, m := range d.members {
			if ServerName(m.identity.public) == serverName {
				found = m.identity
			}
		}
	})
	return found
}

// answer a call, and hand the connection to the loop.
func (d *Driver) answer(c net.Conn, config *tls.Config) error {
	_ = c.SetDeadline(time.Now().Add(greetPatience))
	s := &socket{Conn: c}
	t := tls.Server(s, config)
	theirs, err := readGreeting(t)
	if err != nil {
		return err
	}
	state := t.ConnectionState()
	var m meeting
	if err := d.in(func() error {
		p, err := d.admit(theirs, state)
		if err == nil {
			m = p.meeting()
		}
		return err
	}); err != nil {
		return errors.Join(err, (&greeting{Lowest: version, Highest: version, Refused: err.Error()}).write(t))
	}
	m.theirs, m.socket, m.tls, m.address = theirs, s, t, c.RemoteAddr().String()
	m.own.Link, m.own.Join = theirs.Link, theirs.Join
	if err := m.own.write(t); err != nil {
		return err
	}
	return m.settle()
}

// admit a caller: K1. A stranger does not learn which replicas and members there are.
func (d *Driver) admit(g *greeting, state tls.ConnectionState) (*peer, error) {
	for _, m := range d.members {
		p := m.peers[g.From]
		if p == nil || m.table.Member != g.To || !bytes.Equal(m.table.Config.Id, g.Replica) ||
			ServerName(m.identity.public) != state.ServerName || !PeerKeys(state).Are(p.other.Key, p.newest) {
			continue
		}
		if err := mismatch(g.To, g, g.From); err != nil {
			p.faults[""] = err.Error()
			return nil, err
		}
		if g.Join && !p.link.takes(g.Link) {
			return nil, errors.New("the link takes no further connection")
		}
		return p, nil
	}
	return nil, fmt.Errorf("%s does not know %s, with this key, as a member of the replica: "+
		"compare the members at both sites", PeerText(g.To), PeerText(g.From))
}
