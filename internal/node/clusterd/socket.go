//go:build linux

package clusterd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/linux/peercred"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// apiSocket serves the API on a unix socket. It is private to root and this
// daemon's own user until the cluster has users; then anybody may connect, the
// kernel says who it is, and package api what that user may do.
type apiSocket struct {
	path string
	srv  *http.Server
	open bool
	mu   sync.Mutex
	// users of the cluster, and connections by system user, root and this daemon's user aside.
	users []string
	conns map[int64]int
}

const (
	// connsMax of each user of the cluster, and of all other system users together: nobody can keep another out.
	connsMax = 64
	// strangers stands for those others.
	strangers = -1
)

func serveAPI(ctx context.Context, path string, h http.Handler) (*apiSocket, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("API socket: %w", err)
	}
	old := unix.Umask(0o177)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	unix.Umask(old)
	if err != nil {
		return nil, fmt.Errorf("API socket: %w", err)
	}
	a := &apiSocket{path: path, conns: map[int64]int{}}
	a.srv = &http.Server{
		Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, userKey{}, c.(*userConn))
		},
		ErrorLog:  log.New(io.Discard, "", 0),
		Protocols: new(http.Protocols),
	}
	a.srv.Protocols.SetHTTP1(true)
	a.srv.Protocols.SetUnencryptedHTTP2(true) // gRPC
	go func() { _ = a.srv.Serve(known{l, a}) }()
	return a, nil
}

func (a *apiSocket) close() { _ = a.srv.Close() }

// setOpen lets everybody connect, or only root and this daemon's user. The run
// directory can then be passed through, not listed; what else is in it stays private.
func (a *apiSocket) setOpen(open bool) error {
	if a.open == open {
		return nil
	}
	dir, socket := fs.FileMode(0o700), fs.FileMode(0o600)
	if open {
		dir, socket = 0o711, 0o666
	}
	if err := errors.Join(os.Chmod(a.path, socket), os.Chmod(filepath.Dir(a.path), dir)); err != nil {
		return err
	}
	a.open = open
	return nil
}

type userKey struct{}

// userConn knows who is at the other end.
type userConn struct {
	*net.UnixConn
	uid uint32
	a   *apiSocket
	// login is the user behind sudo, or else uid.
	login uint32
	// counted are the entries of a.conns that count this connection, under a.mu.
	counted []int64
	// stranger is asked by the first Read. Accept must not: a name service may hang.
	stranger sync.Once
}

func (c *userConn) Read(p []byte) (int, error) {
	c.stranger.Do(func() {
		if !trustedUser(c.uid) && !c.a.isUser(c.uid) && !c.count(strangers) {
			_ = c.Close()
		}
	})
	return c.UnixConn.Read(p)
}

// count the connection as one of who; false: there are too many.
func (c *userConn) count(who int64) bool {
	c.a.mu.Lock()
	defer c.a.mu.Unlock()
	c.a.conns[who]++
	c.counted = append(c.counted, who)
	return c.a.conns[who] <= connsMax
}

func (c *userConn) Close() error {
	c.a.mu.Lock()
	for _, who := range c.counted {
		if c.a.conns[who]--; c.a.conns[who] == 0 {
			delete(c.a.conns, who)
		}
	}
	c.counted = nil
	c.a.mu.Unlock()
	return c.UnixConn.Close()
}

// known lets in whom the kernel vouches for.
type known struct {
	*net.UnixListener
	a *apiSocket
}

func (l known) Accept() (net.Conn, error) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		cred, err := peercred.Of(c)
		if err != nil {
			_ = c.Close()
			continue
		}
		if conn := l.a.admit(c, cred.Uid); conn != nil {
			conn.login = peercred.Login(cred)
			return conn, nil
		}
	}
}

// admit a connection of a system user, or close it and return nil.
func (a *apiSocket) admit(c *net.UnixConn, uid uint32) *userConn {
	conn := &userConn{UnixConn: c, uid: uid, a: a}
	if trustedUser(uid) || conn.count(int64(uid)) {
		return conn
	}
	_ = conn.Close()
	return nil
}

func (a *apiSocket) isUser(uid uint32) bool {
	u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	a.mu.Lock()
	defer a.mu.Unlock()
	return err == nil && slices.Contains(a.users, u.Username)
}

func trustedUser(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }

// openAPI to system users while there are users, and to browsers while there is a console.
func (n *node) openAPI(s *statepb.State) {
	n.browsers.Store(!s.GetCluster().GetConsole().GetDisabled())
	if n.api == nil {
		return
	}
	n.api.mu.Lock()
	n.api.users = slices.Collect(maps.Keys(s.GetUsers()))
	n.api.mu.Unlock()
	if err := n.api.setOpen(len(s.GetUsers()) > 0); err != nil {
		n.log.Error("users can't reach the API on this node", "error", err)
	}
}

// caller of a request: by the certificate on a connection from elsewhere, by
// the kernel's word on the socket.
func (n *node) caller(r *http.Request) api.Caller {
	if r.TLS != nil {
		from, _, err := net.SplitHostPort(r.RemoteAddr)
		if err != nil {
			from = r.RemoteAddr
		}
		p, err := n.id.Verify(*r.TLS) // again for each request: it may have been taken back
		switch {
		case err != nil:
			return api.Caller{Who: "somebody without a valid certificate", From: from}
		case p.Kind == identity.KindNode:
			return api.Caller{Trusted: true, Node: true, Who: "node " + p.Name, From: from}
		}
		n.noteUserCertificate(p.Name, r.TLS.PeerCertificates[0].NotAfter) // it may have been issued offline
		return api.Caller{User: p.Name, Who: "user " + p.Name, From: from}
	}
	conn, ok := r.Context().Value(userKey{}).(*userConn)
	if !ok {
		return api.Caller{Who: "somebody", From: n.id.Node}
	}
	if conn.login == conn.uid {
		return n.systemUser(conn.uid)
	}
	return n.systemUser(conn.uid).UsedBy(peercred.Name(conn.login))
}

func (n *node) systemUser(uid uint32) api.Caller {
	switch {
	case uid == 0:
		return api.Caller{Trusted: true, Who: "root", From: n.id.Node}
	case trustedUser(uid):
		return api.Caller{Trusted: true, Who: fmt.Sprintf("the daemon's user %d", uid), From: n.id.Node}
	}
	u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	if err != nil || u.Username == "root" {
		return api.Caller{Who: fmt.Sprintf("system user %d", uid), From: n.id.Node}
	}
	return api.Caller{User: u.Username, Who: "user " + u.Username, From: n.id.Node}
}
