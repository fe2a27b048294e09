package peer

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// apiServer serves HTTP on connections whose certificates, if any, have been checked.
type apiServer struct {
	srv   *http.Server
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}

	mu sync.Mutex
	// browsers are the connections without a certificate.
	browsers map[net.Conn]netip.Addr
}

// Connections without a certificate, in all and from one address. They keep no other client out.
const browsersMax, browsersPerIP = 512, 128

func (a *apiServer) admitBrowser(c net.Conn, from netip.Addr) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	same := 0
	for _, other := range a.browsers {
		if other == from {
			same++
		}
	}
	if len(a.browsers) >= browsersMax || same >= browsersPerIP {
		return errors.New("too many connections are without a certificate")
	}
	a.browsers[c] = from
	return nil
}

func (a *apiServer) connState(c net.Conn, s http.ConnState) {
	if s == http.StateClosed {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.browsers, c)
	}
}

func newAPIServer(h http.Handler, gate *identity.Gate) *apiServer {
	a := &apiServer{conns: make(chan net.Conn), done: make(chan struct{}), browsers: map[net.Conn]netip.Addr{}}
	a.srv = &http.Server{
		ConnState: func(c net.Conn, s http.ConnState) {
			gate.ConnState(c, s)
			a.connState(c, s)
		},
		Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: log.New(io.Discard, "", 0),
	}
	return a
}

func (a *apiServer) serve() { _ = a.srv.Serve(a) }

func (a *apiServer) push(c net.Conn) {
	select {
	case a.conns <- c:
	case <-a.done:
		_ = c.Close()
	}
}

// Accept, Close and Addr make it a listener for http.Server.
func (a *apiServer) Accept() (net.Conn, error) {
	select {
	case c := <-a.conns:
		return c, nil
	case <-a.done:
		return nil, net.ErrClosed
	}
}

func (a *apiServer) Close() error {
	a.once.Do(func() { close(a.done) })
	return nil
}

func (a *apiServer) Addr() net.Addr { return &net.TCPAddr{} }

func (a *apiServer) close() {
	_ = a.Close()
	_ = a.srv.Close()
}
