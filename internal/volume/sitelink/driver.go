package sitelink

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// ID of a log volume. One machine may have two members of a replica, but never two with the same log.
type ID = [16]byte

// Config of a [Driver].
type Config struct {
	Loop *ring.Loop
	// Endpoint of the replica with this log, or nil. It is called within the loop.
	Endpoint func(log ID) replica.Endpoint
	// Ports are shared with the drivers of other loops. nil: there are none.
	Ports *Ports
	// Date decides which window of bandwidth is open. nil: time.Now.
	Date func() time.Time
	// Log; nil: slog.Default.
	Log *slog.Logger
}

// A Driver has the links of all replicas of one loop. Its methods are called within the loop, aside from Close.
type Driver struct {
	Config
	members  map[ID]*member
	packers  packers
	unpacker unpacker
	closed   bool
	// work counts goroutines and sockets.
	work sync.WaitGroup
}

// member is this machine's copy of one replica.
type member struct {
	*Driver
	log      ID
	table    *replicapb.Table
	identity *Identity
	// settings hold while it is a Secondary.
	settings *replicapb.Settings
	peers    map[string]*peer
}

// New driver. It opens nothing before it has a table.
func New(c Config) *Driver {
	if c.Date == nil {
		c.Date = time.Now
	}
	if c.Ports == nil {
		c.Ports = new(Ports)
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	return &Driver{Config: c, members: map[ID]*member{}}
}

// Set the table of a log, which must not change afterwards. nil ends its links.
func (d *Driver) Set(log ID, t *replicapb.Table) {
	defer d.listen()
	var own *replicapb.Member
	for _, m := range t.GetConfig().GetMembers() {
		if m.Name == t.Member && !t.Leaving && !d.closed {
			own = m
		}
	}
	m := d.members[log]
	if m != nil && (own == nil || !sameMember(m.table, t)) {
		delete(d.members, log)
		for _, p := range m.peers {
			p.remove(fmt.Errorf("%s has stopped the replica on that machine", m.table.Member))
		}
		m = nil
	}
	if own == nil {
		return
	}
	if m == nil {
		identity, err := NewIdentity(t.Key, t.LaterKeys...)
		if err != nil {
			d.Log.Error("a replica can't have links", "replica", t.Config.Name, "error", err)
			return
		}
		m = &member{Driver: d, log: log, identity: identity, peers: map[string]*peer{}}
		d.members[log] = m
	}
	m.table, m.settings = t, own.Settings
	m.follow()
}

func sameMember(a, b *replicapb.Table) bool {
	return a.Member == b.Member && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Config.Id, b.Config.Id) &&
		len(a.LaterKeys) == len(b.LaterKeys)
}

// follow the members of the table.
func (m *member) follow() {
	others := map[string]*replicapb.Member{}
	for _, other := range m.table.Config.Members {
		if other.Name != m.table.Member {
			others[other.Name] = other
		}
	}
	for name, p := range m.peers {
		if other := others[name]; other == nil || !bytes.Equal(other.Key, p.other.Key) {
			delete(m.peers, name)
			p.remove(fmt.Errorf("%s is no longer a member of the replica at %s", name, m.table.Member))
		} else if !bytes.Equal(replicapb.NewestKey(m.table.Replaced, other.Key), p.newest) {
			delete(m.peers, name)
			p.remove(fmt.Errorf("%s has replaced its key", name))
		}
	}
	for name, other := range others {
		if m.peers[name] == nil {
			m.peers[name] = newPeer(m)
			m.peers[name].newest = replicapb.NewestKey(m.table.Replaced, other.Key)
		}
		m.peers[name].follow(other)
	}
}

// Traffic of the link from a log's member to another one. nil: there is no such pair.
func (d *Driver) Traffic(log ID, other string) *replicapb.Traffic {
	m := d.members[log]
	if m == nil || m.peers[other] == nil {
		return nil
	}
	p := m.peers[other]
	t := proto.CloneOf(&p.traffic)
	if l := p.link; l != nil {
		t.Address, t.Connections = l.address, uint32(len(l.used()))
		if l.ownRole == replicapb.Role_ROLE_PRIMARY || l.otherRole == replicapb.Role_ROLE_PRIMARY {
			t.Bandwidth = bandwidthAt(l.settings(), d.Date())
		}
	} else {
		t.Compression, t.RoundTrip, t.Error = 0, 0, p.trouble()
		t.Refused = p.isRefused()
	}
	return t
}

// Close ends all links, and waits until nothing uses the loop any more. It is not called within the loop.
func (d *Driver) Close() {
	if d.Loop.Call(func() {
		d.closed = true
		for log := range d.members {
			d.Set(log, nil)
		}
	}) == nil {
		d.work.Wait()
	}
}

// in the loop, from a goroutine.
func (d *Driver) in(f func() error) (err error) {
	if gone := d.Loop.Call(func() { err = f() }); gone != nil {
		return gone
	}
	return err
}

// Pauses between attempts to dial or to listen.
const (
	pauseFirst = 10 * time.Millisecond
	pauseMost  = 500 * time.Millisecond
)

func longer(pause time.Duration) time.Duration { return backoff.Longer(pause, pauseFirst, pauseMost) }

// errSpare ends a connection that nobody needs. It is no fault.
var errSpare = errors.New("the other side has closed the connection")
