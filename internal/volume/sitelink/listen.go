package sitelink

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Callers that have not finished their greeting, in all and from one host.
const (
	maxCallers     = 64
	maxCallersEach = 16
)

// listen where the tables say.
func (d *Driver) listen() {
	var addresses []string
	for _, m := range d.members {
		if m.table.Listen != "" {
			addresses = append(addresses, m.table.Listen)
		}
	}
	d.Ports.want(d, addresses)
}

func (p *Ports) accept(ctx context.Context, l net.Listener, log *slog.Logger) {
	var answering sync.WaitGroup
	defer answering.Wait()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	config := ServerTLS(protocol, p.identityOf)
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
		answering.Go(func() {
			defer waiting.leave(host)
			defer c.Close()
			defer context.AfterFunc(ctx, func() { _ = c.Close() })()
			if err := p.answer(c, config); err != nil {
				log.Debug("a connection has not completed its handshake", "from", host, "error", err)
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

func (p *Ports) identityOf(serverName string) (found *Identity) {
	for _, d := range p.allDrivers() {
		_ = d.Loop.Call(func() {
			for _, m := range d.members {
				if ServerName(m.identity.public) == serverName {
					found = m.identity
				}
			}
		})
	}
	return found
}

// answer a call, and hand the connection to the loop of the member that is called.
func (p *Ports) answer(c net.Conn, config *tls.Config) error {
	_ = c.SetDeadline(time.Now().Add(greetPatience))
	s := &socket{Conn: c}
	t := tls.Server(s, config)
	theirs, err := readGreeting(t)
	if err != nil {
		return err
	}
	m, err := p.meet(theirs, t.ConnectionState())
	if err != nil {
		return errors.Join(err, (&greeting{Lowest: firstVersion, Highest: version, Refused: err.Error()}).write(t))
	}
	m.theirs, m.socket, m.tls, m.address = theirs, s, t, c.RemoteAddr().String()
	m.own.Link, m.own.Join = theirs.Link, theirs.Join
	if err := m.own.write(t); err != nil {
		return err
	}
	return m.settle()
}

// meet a caller in the loop that knows it. A stranger does not learn which replicas and members there are.
func (p *Ports) meet(g *greeting, state tls.ConnectionState) (m meeting, err error) {
	for _, d := range p.allDrivers() {
		var caller *peer
		_ = d.Loop.Call(func() {
			if caller, err = d.admit(g, state); caller != nil {
				m = caller.meeting()
			}
		})
		if caller != nil || err != nil {
			return m, err
		}
	}
	return m, fmt.Errorf("%s does not know %s, with this key, as a member of the replica: "+
		"compare the members at both sites", PeerText(g.To), PeerText(g.From))
}

// admit a caller: K1. It returns neither a peer nor an error for one that this loop does not know.
func (d *Driver) admit(g *greeting, state tls.ConnectionState) (*peer, error) {
	for _, m := range d.members {
		p := m.peers[g.From]
		if p == nil || m.table.Member != g.To || !bytes.Equal(m.table.Config.Id, g.Replica) ||
			ServerName(m.identity.public) != state.ServerName || !PeerKeys(state).Are(p.other.Key, p.newest) {
			continue
		}
		if err := mismatch(g.To, lowestVersion(m.table.Config), g, g.From); err != nil {
			p.faults[""] = err.Error()
			return nil, err
		}
		if g.Join && !p.link.takes(g.Link) {
			return nil, errors.New("the link takes no further connection")
		}
		return p, nil
	}
	return nil, nil
}
