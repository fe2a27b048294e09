//go:build linux

package dlmd

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

const loopback = "127.0.0.1"

// pair has the connections of the daemons of n1 and n2. The test is the loop of both.
type pair struct {
	*testing.T
	n1, n2 *peers
	steps  chan func()
	// connections that n2 has made, and messages that n1 has got.
	connections, messages int
}

func (p *pair) Connected(string)                 { p.connections++ }
func (p *pair) Receive(string, *plockpb.Message) { p.messages++ }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (p *pair) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// newPair has n1 mount a file system, and n2 announce its mount. Nothing listens yet.
func newPair(t *testing.T) *pair {
	p := &pair{T: t, steps: make(chan func(), 256)}
	config := &v1.Configuration{Cluster: &v1.Cluster{Name: "test"}}
	for _, name := range []string{"n1", "n2"} {
		config.Nodes = append(config.Nodes, &v1.Node{Name: name, Links: []*v1.Link{{Name: "a", Address: loopback}}})
	}
	dir := must(os.MkdirTemp("", "dlmd")) // the path of a socket must be short
	t.Cleanup(func() { os.RemoveAll(dir) })
	p.check(must(identity.Init(identity.Spec{Configuration: config})).WriteNodeDirs(filepath.Join(dir, "nodes")))
	p.check(os.Mkdir(string(gfs2.DirOf(dir)), 0o700))
	own, former := must(net.Listen("tcp", ":0")), must(net.Listen("tcp", ":0"))
	ports := gfs2.Ports{Own: own.Addr().(*net.TCPAddr).Port, Former: former.Addr().(*net.TCPAddr).Port}
	own.Close()
	former.Close()
	p.n1 = newPeers(t.Context(), Options{StateDir: filepath.Join(dir, "nodes/n1"), RunDir: dir}, ports, p.steps, p)
	p.n2 = newPeers(t.Context(), Options{StateDir: filepath.Join(dir, "nodes/n2")}, ports, p.steps, p)
	t.Cleanup(p.n1.former.close)
	p.setPhaseOfN2(state.Announced)
	return p
}

func (p *pair) setPhaseOfN2(phase v1.LockspaceMember_Phase) {
	members := []*v1.LockspaceMember{{Node: "n1", Phase: state.Entered}, {Node: "n2", Phase: phase}}
	p.n1.former.setCallers(&v1.Lockspaces{
		Spaces: map[string]*v1.Lockspace{"fs": {Members: members}},
		Nodes:  map[string]*v1.LockNode{"n1": {Address: loopback}},
	}, "n1")
}

// await runs the loop until a condition holds.
func (p *pair) await(what string, holds func() bool) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 4*peerLimit)
	defer cancel()
	for p.n1.tendFormerPort(); !holds(); p.n1.tendFormerPort() {
		select {
		case step := <-p.steps:
			step()
		case <-ctx.Done():
			p.Fatal("it has not happened that ", what)
		}
	}
}

func (p *pair) formerAddress() string {
	return net.JoinHostPort(loopback, strconv.Itoa(p.n1.ports.Former))
}

// listenAsSite takes the former port as vold does.
func (p *pair) listenAsSite() (net.Listener, error) {
	l, err := net.Listen("tcp", ":"+strconv.Itoa(p.n1.ports.Former))
	if err != nil {
		return nil, err
	}
	p.Cleanup(func() { l.Close() })
	return p.n1.dir.Share(l, sitelink.NamesSite), nil
}

// dialAsOlderRelease connects n2 to the former port.
func (p *pair) dialAsOlderRelease() net.Conn {
	p.Helper()
	raw, err := net.Dial("tcp", p.formerAddress())
	p.check(err)
	p.Cleanup(func() { raw.Close() })
	conn, node, err := p.n2.secure(raw, tls.Client)
	if err != nil || node != "n1" {
		p.Fatalf("it has reached %q: %v", node, err)
	}
	return conn
}

func (p *pair) mustCarry(conn net.Conn) {
	p.Helper()
	before := p.messages
	p.check(wire.WriteFrame(conn, &plockpb.Message{}))
	p.await("a message arrives", func() bool { return p.messages > before })
}

func TestDaemonLeavesThePortOfTheSitesAlone(t *testing.T) {
	p := newPair(t)
	p.check(p.n1.listen())
	p.n2.setPeers(map[string]string{"n1": loopback})
	p.await("n2 connects", func() bool { return p.connections > 0 && p.n1.former.direct["n2"] > 0 })
	_, err := p.listenAsSite()
	p.check(err)
	p.n2.Send("n1", &plockpb.Message{})
	p.await("a message arrives", func() bool { return p.messages > 0 })
}

func TestOlderReleaseReachesTheFormerPort(t *testing.T) {
	p := newPair(t)
	p.n1.tendFormerPort()
	p.mustCarry(p.dialAsOlderRelease())
	p.setPhaseOfN2(v1.LockspaceMember_PHASE_LOST)
	p.n1.tendFormerPort()
	_, err := p.listenAsSite()
	p.check(err)
}

func TestOlderReleaseReachesTheDaemonThroughASite(t *testing.T) {
	p := newPair(t)
	site, err := p.listenAsSite()
	p.check(err)
	p.n1.tendFormerPort()
	asked := make(chan string, 1)
	go p.n1.accept(site, func(conn net.Conn) {
		defer conn.Close()
		_ = tls.Server(conn, &tls.Config{GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
			asked <- h.ServerName
			return nil, io.EOF
		}}).Handshake()
	})
	conn := p.dialAsOlderRelease()
	name := sitelink.ServerName([]byte("key"))
	_, _ = tls.Dial("tcp", p.formerAddress(), &tls.Config{ServerName: name}) // this site has no certificate
	if len(asked) != 1 || <-asked != name {
		t.Error("the site has not got its own caller")
	}
	site.Close()
	p.mustCarry(conn)
}

// At first n1 is like an older release, or a node behind a firewall: only its former port answers.
func TestConnectionMovesToTheOwnPort(t *testing.T) {
	p := newPair(t)
	p.n2.setPeers(map[string]string{"n1": loopback})
	p.await("n2 connects", func() bool { return p.connections > 0 })
	p.n2.Send("n1", &plockpb.Message{})
	p.await("a message arrives", func() bool { return p.messages > 0 })
	p.check(p.n1.listen())
	p.await("n1 gives the former port back", func() bool { return p.n1.former.port == nil })
	_, err := p.listenAsSite()
	p.check(err)
}

func TestRevokedPeer(t *testing.T) {
	p := newPair(t)
	p.check(p.n1.listen())
	p.n2.setPeers(map[string]string{"n1": loopback})
	p.await("n1 has a connection of n2", func() bool { return p.n1.former.direct["n2"] == 1 })
	n1 := must(identity.Papers(p.n1.stateDir))
	n1.Revoke(identity.Revocations{Generations: map[string]uint64{"node/n2": 1}})
	p.check(n1.SaveRevocations())
	p.await("n1 ends it", func() bool {
		p.n2.Send("n1", &plockpb.Message{}) // a silent connection would end anyway
		return p.n1.former.direct["n2"] == 0
	})
	attempts, messages := p.connections, p.messages
	p.await("n2 tries again", func() bool {
		p.n2.Send("n1", &plockpb.Message{})
		return p.connections > attempts+1
	})
	if p.messages != messages {
		t.Error("n1 takes messages with a revoked certificate")
	}
}
