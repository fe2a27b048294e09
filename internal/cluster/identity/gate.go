package identity

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// recheckEvery is how long a connection may outlast the revocation of its certificate.
const recheckEvery = time.Second

// A Gate ends the connections of a daemon whose certificates count no more. It follows the files that clusterd keeps
// in the state directory.
type Gate struct {
	dir string
	// served has the function that stops the watch, by the connections of an HTTP server.
	served sync.Map

	mu       sync.Mutex
	open     map[*watched]bool // true: last has judged it
	last     Judge
	sweeping bool
}

type watched struct {
	shown *x509.Certificate
	end   func()
}

// NewGate for the node of a state directory. It costs nothing while it watches no connection.
func NewGate(stateDir string) *Gate { return &Gate{dir: stateDir, open: map[*watched]bool{}} }

// Watch calls end once if the other side's certificate is revoked, or its authority replaced. The caller has admitted
// the connection, and calls stop when it is closed.
func (g *Gate) Watch(cs tls.ConnectionState, end func()) (stop func()) {
	w := &watched{shown: cs.PeerCertificates[0], end: end}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open[w] = false
	if !g.sweeping {
		g.sweeping = true
		time.AfterFunc(recheckEvery, g.sweep)
	}
	return func() { g.forget(w) }
}

// Guard watches an admitted connection until the one that it returns is closed.
func (g *Gate) Guard(c *tls.Conn) net.Conn { return guarded{c, g.WatchConn(c)} }

type guarded struct {
	*tls.Conn
	stop func()
}

func (c guarded) Close() error {
	c.stop()
	return c.Conn.Close()
}

// WatchConn is Watch that closes the connection.
func (g *Gate) WatchConn(c *tls.Conn) (stop func()) {
	return g.Watch(c.ConnectionState(), func() { _ = c.NetConn().Close() })
}

// ConnState watches those connections of an [http.Server] that have shown a certificate.
func (g *Gate) ConnState(conn net.Conn, state http.ConnState) {
	c, isTLS := conn.(*tls.Conn)
	stop, isWatched := g.served.Load(conn)
	switch {
	case !isTLS:
	case state == http.StateActive && !isWatched && len(c.ConnectionState().PeerCertificates) > 0:
		g.served.Store(conn, g.WatchConn(c))
	case (state == http.StateClosed || state == http.StateHijacked) && isWatched:
		g.served.Delete(conn)
		stop.(func())()
	}
}

// sweep holds the lock neither while it reads nor while it verifies: iod's loop calls Watch.
func (g *Gate) sweep() {
	// If the files can't be read, nothing is known against those who were admitted.
	if judge, err := loadJudge(g.dir); err == nil {
		for _, w := range g.unjudgedBy(judge) {
			if _, err := judge.Keep(w.shown); err != nil && g.forget(w) {
				w.end()
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sweeping = len(g.open) > 0; g.sweeping {
		time.AfterFunc(recheckEvery, g.sweep)
	}
}

func (g *Gate) unjudgedBy(judge Judge) (due []*watched) {
	g.mu.Lock()
	defer g.mu.Unlock()
	same := judge.Revocations.Equal(g.last.Revocations) &&
		slices.EqualFunc(judge.Authorities, g.last.Authorities, (*x509.Certificate).Equal)
	g.last = judge
	for w, judged := range g.open {
		if !judged || !same {
			g.open[w] = true
			due = append(due, w)
		}
	}
	return due
}

func (g *Gate) forget(w *watched) (wasOpen bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, wasOpen = g.open[w]
	delete(g.open, w)
	return wasOpen
}

func loadJudge(dir string) (Judge, error) {
	f, err := loadFile(dir)
	if err != nil {
		return Judge{}, err
	}
	j := Judge{ClusterUUID: f.ClusterUUID}
	if j.Authorities, err = loadAuthorities(dir, f.ClusterUUID); err != nil {
		return j, err
	}
	j.Revocations, err = loadRevocations(dir)
	return j, err
}
