package sitelink

import (
	"bytes"
	"crypto/ed25519"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// patience with what must happen.
const patience = 30 * time.Second

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// reserve a port of the loopback for a test. It refuses calls until somebody listens on it.
func reserve(t testing.TB, host string) string {
	ip := netip.MustParseAddr(host)
	family, at := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: ip.As16()})
	if ip.Is4() {
		family, at = unix.AF_INET, &unix.SockaddrInet4{Addr: ip.As4()}
	}
	fd := must(unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	t.Cleanup(func() { closeSocket(fd) })
	if err := unix.Bind(fd, at); err != nil {
		t.Skipf("this machine has no %s: %v", host, err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	port := 0
	switch at := must(unix.Getsockname(fd)).(type) {
	case *unix.SockaddrInet4:
		port = at.Port
	case *unix.SockaddrInet6:
		port = at.Port
	}
	return netip.AddrPortFrom(ip, uint16(port)).String()
}

func seedOf(name string) []byte { return bytes.Repeat([]byte(name), 32)[:32] }

func keyOf(name string) []byte {
	return ed25519.NewKeyFromSeed(seedOf(name)).Public().(ed25519.PublicKey)
}

func memberAt(name string, addresses ...string) *replicapb.Member {
	// A test machine may stand still for seconds.
	return &replicapb.Member{
		Name: name, Key: keyOf(name), Addresses: addresses, Settings: &replicapb.Settings{Timeout: 60_000},
	}
}

func configOf(members ...*replicapb.Member) *replicapb.Config {
	return &replicapb.Config{Id: []byte("0123456789abcdef"), Name: "db", Members: members}
}

// A machine has a loop and a driver.
type machine struct {
	*Driver
	t    testing.TB
	ends map[ID]*end
	// hour of its day.
	hour atomic.Int32
}

func newMachine(t testing.TB) *machine {
	loop := must(ring.Start(ring.Options{Memory: 4 << 20, Spin: -1}))
	m := &machine{t: t, ends: map[ID]*end{}}
	m.Driver = New(Config{
		Loop: loop, Log: slog.New(slog.DiscardHandler), Endpoint: func(log ID) replica.Endpoint { return m.ends[log] },
		Date: func() time.Time { return time.Date(2030, 1, 1, int(m.hour.Load()), 0, 0, 0, time.UTC) },
	})
	t.Cleanup(func() { m.Close(); loop.Close() })
	return m
}

func (m *machine) do(f func()) { _ = m.Loop.Call(f) }

// until waits for something that holds within the loop.
func (m *machine) until(what string, holds func() bool) {
	m.t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for began, ok := time.Now(), false; ; <-tick.C {
		if m.do(func() { ok = holds() }); ok {
			return
		}
		if time.Since(began) > patience {
			m.t.Fatalf("in vain: waiting until %s", what)
		}
	}
}

// An end stands for a replica with one other member.
type end struct {
	*machine
	log        ID
	name, peer string
	role       replicapb.Role
	conn       replica.Conn
	// whys of the links that have ended.
	whys []string
	got  []arrival
	// arrived is called in place of keeping a frame.
	arrived func(f *replicapb.Frame, data []byte)
}

type arrival struct {
	frame *replicapb.Frame
	data  []byte
}

func (m *machine) start(name string, role replicapb.Role, listen string, c *replicapb.Config) *end {
	e := &end{machine: m, name: name, role: role}
	for _, other := range c.Members {
		if other.Name != name {
			e.peer = other.Name
		}
	}
	m.do(func() { e.log = ID{byte(len(m.ends))}; m.ends[e.log] = e })
	e.set(listen, c)
	return e
}

func (e *end) set(listen string, c *replicapb.Config) {
	t := &replicapb.Table{Config: proto.CloneOf(c), Member: e.name, Key: seedOf(e.name), Listen: listen}
	e.do(func() { e.Set(e.log, t) })
}

func (e *end) Connect(member string, c replica.Conn) replica.Receiver {
	if member != e.peer || e.conn != nil {
		e.t.Errorf("%s got a link to %s, and has %v", e.name, member, e.conn)
	}
	e.conn = c
	c.Send(&replicapb.Frame{Kind: &replicapb.Frame_Hello{Hello: &replicapb.Hello{Role: e.role}}}, nil)
	return e
}

func (e *end) Receive(f *replicapb.Frame, data []byte) {
	switch {
	case f.GetHello() != nil:
	case e.arrived != nil:
		e.arrived(f, data)
	default:
		e.got = append(e.got, arrival{f, slices.Clone(data)})
	}
}

func (e *end) Closed(why error) { e.conn, e.whys = nil, append(e.whys, why.Error()) }

func (e *end) traffic() *replicapb.Traffic { return e.Traffic(e.log, e.peer) }

func (e *end) figures() (t *replicapb.Traffic) {
	e.do(func() { t = e.traffic() })
	return t
}

// linked waits for the nth link, and for a heartbeat's answer on it.
func (e *end) linked(n int64) {
	e.t.Helper()
	e.until(e.name+" has a link", func() bool {
		return e.conn != nil && e.traffic().Connects >= n && e.link().otherRole != 0 && e.traffic().RoundTrip > 0
	})
}

func (e *end) link() *link { return e.members[e.log].peers[e.peer].link }

func (e *end) troubled(by string) {
	e.t.Helper()
	e.until(e.name+" says: "+by, func() bool { return strings.Contains(e.traffic().Error, by) })
}

func batch(n int) *replicapb.Frame {
	return &replicapb.Frame{Session: uint64(n), Kind: &replicapb.Frame_Batches{Batches: &replicapb.Batches{}}}
}

// carry batches to the other end, and see that they arrive as they were sent.
func (e *end) carry(to *end, all ...[]byte) {
	e.t.Helper()
	e.do(func() {
		for i, data := range all {
			e.conn.Send(batch(i), data)
		}
	})
	var got []arrival
	to.until("all has arrived", func() bool { got = to.got; return len(got) >= len(all) })
	to.do(func() { to.got = nil })
	for i, a := range got {
		if !proto.Equal(a.frame, batch(i)) || !bytes.Equal(a.data, all[i]) {
			e.t.Fatalf("UNSAFE: frame %d has arrived as %v with %d bytes", i, a.frame, len(a.data))
		}
	}
}

const (
	primary   = replicapb.Role_ROLE_PRIMARY
	secondary = replicapb.Role_ROLE_SECONDARY
)

// pairOf a Primary that dials through a relay, and a Secondary with these settings.
func pairOf(t testing.TB, s *replicapb.Settings) (a, b *end, r *relay) {
	at := reserve(t, "127.0.0.1")
	r = newRelay(t, at)
	c := configOf(memberAt("a"), memberAt("b", r.Addr().String()))
	proto.Merge(c.Members[1].Settings, s)
	b, a = newMachine(t).start("b", secondary, at, c), newMachine(t).start("a", primary, "", c)
	a.linked(1)
	b.linked(1)
	return a, b, r
}

func random(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// prose shrinks to a third or less.
func prose(n int) []byte {
	words, r := strings.Fields("order customer shipped pending 2030-01-01 north south 4711 paid"), rand.NewPCG(1, 2)
	var b []byte
	for len(b) < n {
		b = append(b, words[r.Uint64()%uint64(len(words))]+" "...)
	}
	return b[:n]
}

// A relay is a path that can lose everything, and that can hold up one connection.
type relay struct {
	net.Listener
	cut atomic.Bool
	// second connection waits while this is full.
	second chan struct{}
}

func newRelay(t testing.TB, to string) *relay {
	r := &relay{Listener: must(net.Listen("tcp", "127.0.0.1:0")), second: make(chan struct{}, 1)}
	t.Cleanup(func() { _ = r.Close() })
	go func() {
		for n := 0; ; {
			in, err := r.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil || r.cut.Load() {
				if _ = in.Close(); err == nil {
					_ = out.Close()
				}
				continue
			}
			n++
			go r.move(in, out, n == 2)
			go r.move(out, in, false)
		}
	}()
	return r
}

func (r *relay) move(from, to net.Conn, held bool) {
	for b := make([]byte, 64<<10); ; {
		n, err := from.Read(b)
		if held {
			r.second <- struct{}{}
			<-r.second
		}
		if r.cut.Load() { // not even the end gets through
			_, _ = io.Copy(io.Discard, from)
			_ = from.Close()
			return
		}
		if _, failed := to.Write(b[:n]); err != nil || failed != nil {
			_ = to.Close()
			return
		}
	}
}
