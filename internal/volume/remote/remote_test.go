package remote

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// papers of all nodes: one certificate that vouches for itself.
func papers(t *testing.T) *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"node"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := x509.ParseCertificate(der)
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, ServerName: "node",
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool, RootCAs: pool, MinVersion: tls.VersionTLS13,
	}
}

type node struct {
	t      *testing.T
	loop   *ring.Loop
	papers *tls.Config
	path   string
	disk   *ring.Disk
	gate   *Gate
	shared *Shared
	server *serve.Server
}

func loop(t *testing.T) *ring.Loop {
	l, err := ring.Start(ring.Options{Memory: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

func newNode(t *testing.T) *node {
	n := &node{t: t, loop: loop(t), papers: papers(t), path: filepath.Join(t.TempDir(), "disk")}
	if err := errors.Join(os.WriteFile(n.path, nil, 0o600), os.Truncate(n.path, 4<<20)); err != nil {
		t.Fatal(err)
	}
	n.start("127.0.0.1:0")
	t.Cleanup(n.stop)
	return n
}

func (n *node) start(address string) {
	n.t.Helper()
	var err error
	if n.disk, err = n.loop.Open(context.Background(), n.path, ring.DiskOptions{}); err != nil {
		n.t.Fatal(err)
	}
	n.gate = NewGate(n.loop, n.disk, Import{})
	n.shared = &Shared{ID: [16]byte{1}, Path: n.path, Device: n.disk, Gate: n.gate}
	n.server, err = Serve(address, ServerOptions{
		Loop: n.loop, TLS: n.papers, Disks: func() []*Shared { return []*Shared{n.shared} },
		Client: func(s tls.ConnectionState) (string, error) { return s.PeerCertificates[0].Subject.CommonName, nil },
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	n.server.Close(ctx)
	closed := make(chan struct{})
	_ = n.loop.Do(func() { n.disk.Close(func() { close(closed) }) })
	<-closed
}

func (n *node) open(l *ring.Loop, by Import, patience time.Duration) (*Disk, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	d, err := Open(ctx, l, DiskOptions{Addresses: []string{n.server.Address()}, Name: Name([16]byte{1}, by, "data"), TLS: func() *tls.Config { return n.papers }, Patience: patience})
	if err == nil {
		n.t.Cleanup(d.Shut)
	}
	return d, err
}

func do(l *ring.Loop) func(func(func())) {
	return func(f func(done func())) {
		ended := make(chan struct{})
		_ = l.Do(func() { f(func() { close(ended) }) })
		<-ended
	}
}

type one struct {
	block.Request
	done func()
}

func (r *one) Completed(*block.Request) { r.done() }

// ask for something and wait.
func ask(l *ring.Loop, d block.Device, op block.Op, data []byte) error {
	r := &one{Request: block.Request{Op: op, Data: data, Length: int64(len(data))}}
	r.Owner = r
	do(l)(func(done func()) { r.done = done; d.Submit(&r.Request) })
	return r.Err
}

func memory(l *ring.Loop, content string) (b []byte) {
	do(l)(func(done func()) { b = l.Alloc(4096); done() })
	copy(b, strings.Repeat(content, 4096))
	return b
}

func TestDiskIsDevice(t *testing.T) {
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		l := loop(t)
		d, err := newNode(t).open(l, Import{Epoch: 1}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if !d.Info().Sparse {
			t.Error("another node's file does not tell its holes")
		}
		return &blocktest.Bench{Loop: l, Device: d, Do: do(l)}
	})
}

// F3: a server that starts again is a pause, no error.
func TestServerRestarts(t *testing.T) {
	n, l := newNode(t), loop(t)
	d, err := n.open(l, Import{Epoch: 1}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	b := memory(l, "a")
	if _, err := d.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
	if list, err := List(t.Context(), []string{"127.0.0.1:1", n.server.Address()}, n.papers); err != nil || len(list) != 1 || list[0] != (Listed{[16]byte{1}, n.path}) {
		t.Errorf("the node shares %v: %v", list, err)
	}
	address := n.server.Address()
	n.stop()
	ended := make(chan error)
	go func() { ended <- ask(l, d, block.Write, memory(l, "b")) }()
	n.start(address)
	if err := <-ended; err != nil {
		t.Errorf("a write while the server starts again: %v", err)
	}
	if err := ask(l, d, block.Read, b); err != nil || b[0] != 'b' {
		t.Errorf("%v, and the disk has %q", err, b[0])
	}
}

// A disk that is back as another device may have forgotten what it had acknowledged: who had it must hear that, and can
// open it anew.
func TestDiskReturns(t *testing.T) {
	n, l := newNode(t), loop(t)
	d, err := n.open(l, Import{Epoch: 1}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := ask(l, d, block.Write, memory(l, "a")); err != nil {
		t.Fatal(err)
	}
	if err := n.loop.Call(func() {
		old := n.gate
		n.gate = NewGate(n.loop, n.disk, Import{})
		n.shared.Gate, n.shared.Returned = n.gate, 1
		n.server.EndAll("the test ends it", func(e *nbd.Export) bool { return e.Device.(*User).Behind(old) })
	}); err != nil {
		t.Fatal(err)
	}
	if err := ask(l, d, block.Read, memory(l, "b")); !errors.Is(err, block.ErrGone) || !d.Gone() {
		t.Errorf("a read by the old connection: %v", err)
	}
	if d, err = n.open(l, Import{Epoch: 1}, 0); err != nil {
		t.Fatal(err)
	}
	if err := ask(l, d, block.Write, memory(l, "a")); err != nil {
		t.Error(err)
	}
}

// An answer that had come before the disk was closed may be told after it.
func TestAnswerWhileClosing(t *testing.T) {
	l := loop(t)
	d, err := newNode(t).open(l, Import{Epoch: 1}, 0)
	if err != nil {
		t.Fatal(err)
	}
	do(l)(func(done func()) {
		d.Close(done)
		d.Received(0, nil)
		d.Sent(nil)
	})
}

// F1, over the wire.
func TestNextImportFencesTheLast(t *testing.T) {
	n, l := newNode(t), loop(t)
	old, err := n.open(l, Import{Epoch: 1, Host: [16]byte{1}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	next, err := n.open(l, Import{Epoch: 2, Host: [16]byte{2}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	b := memory(l, "x")
	if err := ask(l, old, block.Write, b); !errors.Is(err, block.ErrFenced) {
		t.Errorf("a write of the old import: %v", err)
	}
	if !old.Gone() {
		t.Error("a later import of the old host would use its old connection")
	}
	if err := ask(l, next, block.Write, b); err != nil {
		t.Errorf("a write of the new import: %v", err)
	}
	if _, err := n.open(l, Import{Epoch: 1, Host: [16]byte{1}}, 0); !errors.Is(err, block.ErrFenced) {
		t.Errorf("the old import opens the disk again: %v", err)
	}
}

// A node that says nothing costs its patience, and can come back.
func TestSilentNode(t *testing.T) {
	n, l := newNode(t), loop(t)
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Close()
	silent := make(chan struct{})
	go func() {
		for {
			c, err := relay.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", n.server.Address())
			if err != nil {
				return
			}
			pass := func(to, from net.Conn) {
				b := make([]byte, 64<<10)
				for {
					n, err := from.Read(b)
					select {
					case <-silent: // what is on its way gets lost
						return
					default:
					}
					if err != nil {
						_ = to.Close()
						return
					}
					_, _ = to.Write(b[:n])
				}
			}
			go pass(to, c)
			go pass(c, to)
		}
	}()
	d, err := Open(t.Context(), l, DiskOptions{
		Addresses: []string{relay.Addr().String()}, Name: Name([16]byte{1}, Import{Epoch: 1}, "data"),
		TLS: func() *tls.Config { return n.papers },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Shut()
	if err := ask(l, d, block.Flush, nil); err != nil {
		t.Fatal(err)
	}
	// Only now: the handshake and a flush that is answered may take longer.
	do(l)(func(done func()) { d.o.Patience = 200 * time.Millisecond; done() })
	close(silent)
	if err := ask(l, d, block.Flush, nil); !errors.Is(err, block.ErrGone) {
		t.Errorf("a flush at a node that says nothing: %v", err)
	}
}
