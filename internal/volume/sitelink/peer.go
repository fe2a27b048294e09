package sitelink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// dialPatience lets the kernel ask twice. Its later attempts are too far apart to notice soon that a path is back.
	dialPatience = 2 * time.Second
	// greetPatience is for TLS and the greetings together. A machine that is overloaded must still get a link.
	greetPatience = 15 * time.Second
)

// peer is another member of the replica, with or without a link.
type peer struct {
	*member
	other *replicapb.Member
	// newest is the key that has replaced the other member's first one; nil: none.
	newest  []byte
	link    *link
	round   uint64
	traffic replicapb.Traffic
	// faults of the last attempts by address. The empty address has that of the other side's last call.
	faults map[string]string
	// refusing has the addresses at which the other machine has answered the last attempt with a refusal.
	refusing map[string]bool
	// pause before dialling. It grows while links end as soon as they begin.
	pause   time.Duration
	hangUp  context.CancelFunc
	removed bool
}

func newPeer(m *member) *peer {
	return &peer{
		member: m, round: rand.Uint64(), faults: map[string]string{}, refusing: map[string]bool{}, hangUp: func() {},
	}
}

func (p *peer) follow(other *replicapb.Member) {
	moved := !slices.Equal(p.other.GetAddresses(), other.Addresses)
	p.other = other
	if p.link != nil {
		p.link.tune()
	} else if moved {
		p.dial()
	}
}

func (p *peer) remove(why error) {
	p.removed = true
	p.hangUp()
	if p.link != nil {
		p.link.end(why)
	}
}

// chooses says whether this side decides which connection becomes the link: K2.
func (p *peer) chooses() bool { return p.table.Member < p.other.Name }

func (p *peer) trouble() string {
	var all []string
	if fault := p.faults[""]; fault != "" {
		all = append(all, fault)
	}
	for _, address := range p.other.Addresses {
		if fault := p.faults[address]; fault != "" && fault != p.faults[""] {
			all = append(all, address+": "+fault)
		}
	}
	if fault := p.Ports.fault(p.table.Listen); fault != nil {
		all = append(all, fmt.Sprintf("this machine can't listen on %s: %v", p.table.Listen, Plain(fault)))
	}
	return strings.Join(all, "; ")
}

// A refusal is why the other machine takes no link. It proves that the machine lives, and has the member's key.
type refusal string

func (r refusal) Error() string { return string(r) }

func (p *peer) isRefused() bool {
	return slices.ContainsFunc(p.other.Addresses, func(address string) bool { return p.refusing[address] })
}

// A meeting is a connection until the loop has it. It has all that its goroutine needs to know of the peer.
type meeting struct {
	peer        *peer
	own, theirs *greeting
	chooses     bool
	// config is set on the side that dials.
	config  *tls.Config
	address string
	socket  *socket
	tls     *tls.Conn
}

func (p *peer) meeting() meeting {
	return meeting{peer: p, chooses: p.chooses(), own: &greeting{
		Lowest: lowestVersion(p.table.Config), Highest: version, Replica: p.table.Config.Id, From: p.table.Member,
		To: p.other.Name, Round: p.round,
	}}
}

func (p *peer) outgoing(address string) meeting {
	m := p.meeting()
	m.address, m.config = address, p.identity.ClientTLS(protocol, p.other.Key, p.newest)
	return m
}

// dial all addresses at once, until there is a link. Most of a cluster's addresses refuse, and some stay silent.
func (p *peer) dial() {
	p.hangUp()
	ctx, cancel := context.WithCancel(context.Background())
	p.hangUp = cancel
	for _, address := range p.other.Addresses {
		m, pause := p.outgoing(address), p.pause
		p.work.Go(func() {
			for wait := pause; retry.Sleep(ctx, wait) == nil; {
				began := time.Now()
				m.own.Link = rand.Uint64()
				err := m.call(ctx)
				if err == nil {
					return
				}
				_ = p.Loop.Do(func() {
					if ctx.Err() == nil {
						p.faults[address] = Plain(err).Error()
						_, p.refusing[address] = errors.AsType[refusal](err)
					}
				})
				pause = longer(pause)
				wait = pause - time.Since(began)
			}
		})
	}
}

// call the other side, and hand the connection to the loop.
func (m meeting) call(ctx context.Context) error {
	c, err := (&net.Dialer{Timeout: dialPatience, KeepAlive: -1}).DialContext(ctx, "tcp", m.address)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_ = c.SetDeadline(time.Now().Add(greetPatience))
	m.socket = &socket{Conn: c}
	m.tls = tls.Client(m.socket, m.config)
	if err := m.own.write(m.tls); err != nil {
		return err
	}
	if m.theirs, err = readGreeting(m.tls); err != nil {
		return err
	}
	if m.theirs.Refused != "" {
		return refusal(PeerText(m.theirs.Refused))
	}
	if err := mismatch(m.own.From, m.own.Lowest, m.theirs, m.own.To); err != nil {
		return err
	}
	return m.settle()
}

// settle what becomes of a connection after the greetings. The loop gets a socket of its own.
func (m meeting) settle() error {
	if !m.chooses && !m.own.Join {
		var first [headerSize]byte
		if _, err := io.ReadFull(m.tls, first[:]); errors.Is(err, io.EOF) {
			return errSpare
		} else if err != nil {
			return err
		}
		if readHeader(first[:]) != (header{kind: kindChosen}) {
			return errors.New("it does not begin the link as the protocol says")
		}
	}
	fd, err := m.socket.detach()
	if err != nil {
		return err
	}
	if err = m.peer.in(func() error { return m.peer.adopt(m, fd) }); err != nil {
		closeSocket(fd)
	}
	return err
}

// adopt a connection as a new link, or as one more lane of the link.
func (p *peer) adopt(m meeting, fd int) error {
	l := p.link
	if m.own.Join {
		if !l.takes(m.own.Link) {
			return errSpare
		}
		l.add(m, fd)
		return nil
	}
	// A member dials only while it has no link. So another round means that it has given this one up.
	if p.removed || l != nil && p.chooses() && l.round == m.theirs.Round {
		return errSpare
	}
	endpoint := p.Endpoint(p.log)
	if endpoint == nil {
		return errors.New("the replica has not started here")
	}
	if l != nil {
		l.end(errors.New("a new link has replaced it"))
	}
	p.hangUp()
	clear(p.faults)
	clear(p.refusing)
	p.traffic.Connects++
	l = newLink(p, m)
	p.link = l
	l.add(m, fd).chosen = p.chooses()
	l.tune()
	l.receiver = endpoint.Connect(p.other.Name, l)
	return nil
}

// lost the link.
func (p *peer) lost(lasted time.Duration) {
	p.link, p.round = nil, rand.Uint64()
	if p.pause = longer(p.pause); lasted > 2*pauseMost {
		p.pause = 0
	}
	if p.hangUp(); !p.removed {
		p.dial()
	}
}

// widen the link by one connection. The side that has dialled does so, because the other one may not get through.
func (l *link) widen() {
	if !l.dialled || l.widening || len(l.lanes) >= l.width() {
		return
	}
	l.widening = true
	ctx, cancel := context.WithCancel(context.Background())
	l.hangUp = cancel
	m := l.outgoing(l.address)
	m.own.Link, m.own.Join = l.id, true
	l.work.Go(func() {
		defer cancel()
		err := m.call(ctx)
		_ = l.Loop.Do(func() {
			if l.widening = false; err == nil && !l.ended {
				l.widen() // after an error the next heartbeat tries again
			}
		})
	})
}
