package remote

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// A relay carries connections to a node until its cable is pulled. Then they fall silent.
type relay struct {
	net.Listener
	pulled atomic.Bool
}

func newRelay(t *testing.T, to string) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &relay{Listener: l}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			if far, err := net.Dial("tcp", to); err == nil {
				go c.carry(t, near, far)
				go c.carry(t, far, near)
			}
		}
	}()
	return c
}

func (c *relay) carry(t *testing.T, from, to net.Conn) {
	defer to.Close()
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if c.pulled.Load() {
			<-t.Context().Done()
			return
		}
		if _, failed := io.Copy(to, bytes.NewReader(buffer[:n])); err != nil || failed != nil {
			return
		}
	}
}

func (n *node) openAt(addresses ...string) *Disk {
	n.t.Helper()
	return n.openWith(DiskOptions{Addresses: addresses})
}

func (n *node) openWith(o DiskOptions) *Disk {
	n.t.Helper()
	o.Name = Name([16]byte{1}, Import{Epoch: 1, Host: [16]byte{1}}, "data")
	o.TLS = func() *tls.Config { return n.papers }
	o.Patience = 20 * time.Second
	d, err := Open(n.t.Context(), loop(n.t), o)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(d.Shut)
	return d
}

func TestRequestsGoOnOverAnotherLink(t *testing.T) {
	n := newNode(t)
	first := newRelay(t, n.server.Address())
	second := newRelay(t, n.server.Address())
	relays := map[string]*relay{first.Addr().String(): first, second.Addr().String(): second}
	d := n.openAt(first.Addr().String(), second.Addr().String())
	used := relays[*d.link.Load()]
	used.pulled.Store(true)
	_ = used.Close()
	want, got := bytes.Repeat([]byte{7}, 4096), make([]byte, 4096)
	if _, err := d.WriteAt(want, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := d.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("it reads %x…, %v", got[:4], err)
	}
}

func TestRequestsFollowNewAddresses(t *testing.T) {
	n := newNode(t)
	old := newRelay(t, n.server.Address())
	fresh := newRelay(t, n.server.Address())
	locate := func() []string {
		if old.pulled.Load() {
			return []string{fresh.Addr().String(), n.server.Address()}
		}
		return nil
	}
	d := n.openWith(DiskOptions{Addresses: []string{old.Addr().String()}, Locate: locate})
	old.pulled.Store(true)
	if _, err := d.WriteAt(make([]byte, 4096), 0); err != nil {
		t.Error(err)
	}
}

func TestSilentFirstAddressHidesNoNode(t *testing.T) {
	n := newNode(t)
	silent := newRelay(t, n.server.Address())
	silent.pulled.Store(true)
	addresses := []string{silent.Addr().String(), n.server.Address()}
	if disks, err := List(t.Context(), addresses, n.papers); err != nil || len(disks) != 1 {
		t.Errorf("the node shares %v, %v", disks, err)
	}
	if _, err := n.openAt(addresses...).ReadAt(make([]byte, 4096), 0); err != nil {
		t.Error(err)
	}
}
