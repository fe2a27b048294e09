package vold

import (
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/linux/rights"
)

// sharedPort is the listener for other nodes. The servers of cluster file systems need no ports of their own: vold
// passes their connections on, before TLS begins, and has nothing to do with them afterwards.
type sharedPort struct {
	net.Listener
	runDir string
	own    chan net.Conn
	// ended is closed after err is set.
	ended chan struct{}
	err   error
}

func sharePort(l net.Listener, runDir string) net.Listener {
	p := &sharedPort{Listener: l, runDir: runDir, own: make(chan net.Conn), ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		for {
			conn, err := l.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				p.err = err
				return
			case err != nil:
				time.Sleep(10 * time.Millisecond) // descriptors may be short
			default:
				go p.sort(conn.(*net.TCPConn))
			}
		}
	}()
	return p
}

// Accept returns the next connection that is for vold itself.
func (p *sharedPort) Accept() (net.Conn, error) {
	select {
	case conn := <-p.own:
		return conn, nil
	case <-p.ended:
		return nil, p.err
	}
}

var fsPreamble = regexp.MustCompile("^" + mountdir.Preamble + "([0-9a-f]+)$")

func (p *sharedPort) sort(conn *net.TCPConn) {
	// TLS's first message is longer than this.
	first := make([]byte, len(mountdir.Preamble)+mountdir.NameLength)
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadFull(conn, first); err != nil {
		conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	if name := fsPreamble.FindSubmatch(first); name != nil {
		passOn(conn, mountdir.Named(p.runDir, string(name[1])).Arrivals())
		return
	}
	select {
	case p.own <- begun{conn, io.MultiReader(strings.NewReader(string(first)), conn)}:
	case <-p.ended:
		conn.Close()
	}
}

// passOn gives a connection to a server. If there is none, the client sees the connection end, and tries again.
func passOn(conn *net.TCPConn, socket string) {
	defer conn.Close()
	server, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: socket, Net: "unixpacket"})
	if err != nil {
		return
	}
	defer server.Close()
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = rights.Send(server, []byte{1}, int(fd)) })
	}
}

// begun is a connection whose first bytes have been read.
type begun struct {
	net.Conn
	whole io.Reader
}

func (b begun) Read(into []byte) (int, error) { return b.whole.Read(into) }
