package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

const (
	// negotiation lasts so long at most, TLS included.
	negotiation = 30 * time.Second
	// MostClients of one server at a time.
	MostClients = 256
)

// Config of a server.
type Config struct {
	Loop *ring.Loop
	// Exports that clients may see, the default one first. Called within the loop.
	Exports func() []*nbd.Export
	// Open makes an export for one client that has shown its certificate; nil: only Exports has some. Called within the loop.
	Open func(client tls.ConnectionState, name string) (*nbd.Export, error)
	// Opens says whether Open knows a name. Only servers that have joined need it. Called within the loop.
	Opens func(name string) bool
	// Budget of memory that clients share with those of other servers; nil: each has its own.
	Budget *nbd.Budget
	// Inherited is the socket of a former process that listened on this address: whoever connects meanwhile waits there. Nil: none.
	// It stays the caller's.
	Inherited *os.File
	// TLS has the certificates, and asks for the client's.
	TLS *tls.Config
	// Watch is told of each client with TLS, and may end it from any goroutine. Nil: nobody does.
	Watch func(client tls.ConnectionState, end func()) (stop func())
	Log   *slog.Logger
}

// A Server has the exports and the clients of one loop on one address.
type Server struct {
	Config
	*port

	// Of the loop.
	clients map[*client]struct{}
	drained chan struct{}
	closing bool
	parted  []Parted
	// most bytes of a client's data; 0: as many as a session allows.
	most int64
	// kernel: the client is the nbd driver of this machine.
	kernel bool
}

// Unix serves clients on a socket that only this user can open.
func Unix(path string, config Config) (*Server, error) {
	if l := inherited(config); l != nil {
		if _, err := os.Lstat(path); err == nil {
			return start(l, path, config), nil
		}
		_ = l.Close() // nobody finds it any more
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	// The name appears when the mode is right: S1.
	private := path + ".new"
	_ = os.Remove(private)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: private, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err = os.Chmod(private, 0o600); err == nil {
		err = os.Rename(private, path)
	}
	if err != nil {
		_ = os.Remove(private)
		_ = l.Close()
		return nil, err
	}
	return start(l, path, config), nil
}

// removeStale takes away the socket of a server that has died, and nothing else.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode().Type() != os.ModeSocket {
		return fmt.Errorf("%s exists and is not a socket", path)
	}
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return fmt.Errorf("%s: another server listens there already", path)
	}
	return os.Remove(path)
}

// TLS serves clients on host:port that have a certificate. The configurations of other loops [Server.Join] it before
// the first client comes.
func TLS(address string, config Config, others ...Config) (*Server, error) {
	if config.TLS == nil || config.TLS.ClientAuth != tls.RequireAndVerifyClientCert && (config.TLS.ClientAuth != tls.RequireAnyClientCert || config.TLS.VerifyConnection == nil) {
		return nil, errors.New("a TCP address needs TLS with certificates of the clients")
	}
	if l := inherited(config); l != nil {
		return start(l, address, config, others...), nil
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return start(l, l.Addr().String(), config, others...), nil
}

func inherited(c Config) net.Listener {
	if c.Inherited == nil {
		return nil
	}
	l, err := net.FileListener(c.Inherited)
	if err != nil {
		return nil
	}
	if u, ok := l.(*net.UnixListener); ok {
		u.SetUnlinkOnClose(false)
	}
	return l
}

// Socket that it listens on: another descriptor, for a process that comes after this one.
func (s *Server) Socket() (socket int, err error) {
	raw, err := s.listener.(syscall.Conn).SyscallConn()
	if err != nil {
		return -1, err
	}
	// Not by File: that would make the socket block, for this process, too.
	if cerr := raw.Control(func(fd uintptr) { socket, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }); cerr != nil {
		return -1, cerr
	}
	return socket, err
}

func start(l net.Listener, address string, config Config, others ...Config) *Server {
	if config.Log == nil {
		config.Log = slog.Default()
	}
	s := (&port{listener: l, address: address}).add(config)
	s.stopped, s.stop = context.WithCancel(context.Background())
	for _, other := range others {
		s.Join(other)
	}
	s.accepts.Go(s.accept)
	return s
}

// Address is the socket's path, or host:port.
func (s *Server) Address() string { return s.address }

// Clients of an export, or with nil all that are connected. It is called within the loop.
func (s *Server) Clients(e *nbd.Export) (n int) {
	for c := range s.clients {
		if e == nil || c.session.Export() == e {
			n++
		}
	}
	return n
}

// End the clients of an export, once they have their replies. It is called within the loop.
func (s *Server) End(e *nbd.Export) {
	s.EndAll("the volume is not served there any more", func(x *nbd.Export) bool { return x == e })
}

// EndAll clients of the exports that are meant, as End does. The log says why.
func (s *Server) EndAll(why string, meant func(*nbd.Export) bool) {
	for c := range s.clients {
		if e := c.session.Export(); e != nil && meant(e) {
			c.because(why)
			c.session.Close()
			c.move()
		}
	}
}

func (s *Server) accept() {
	for {
		c, err := s.listener.Accept()
		switch {
		case s.stopped.Err() != nil:
			if err == nil {
				_ = c.Close()
			}
			return
		case err != nil: // as when there are no descriptors left
			s.Log.Warn("no NBD client can connect", "address", s.address, "error", err)
			select {
			case <-s.stopped.Done():
			case <-time.After(100 * time.Millisecond):
			}
		case s.TLS != nil:
			go func() {
				if err := s.secure(c); err != nil && !hungUp(err) {
					s.Log.Info("an NBD client was refused", "address", s.address, "client", c.RemoteAddr(), "error", err)
				}
			}()
		default:
			fd, err := descriptor(c.(*net.UnixConn))
			if err != nil {
				s.Log.Warn("an NBD client was refused", "address", s.address, "error", err)
				continue
			}
			s.hand(fd, nbd.New)
		}
	}
}

// descriptor of a connection, in blocking mode, for the loop alone.
func descriptor(c interface {
	File() (*os.File, error)
	Close() error
}) (int, error) {
	defer c.Close()
	f, err := c.File()
	if err != nil {
		return -1, err
	}
	defer f.Close()
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0) // Fd has made it block
	if err != nil {
		return -1, err
	}
	return fd, nil
}

// hand a connection without TLS to the loop.
func (s *Server) hand(fd int, begin func(nbd.Config) *nbd.Session) {
	err := s.Loop.Do(func() {
		if why := s.refusal(); why != nil {
			s.Log.Warn("an NBD client was refused", "address", s.address, "because", why)
			_ = unix.Close(fd)
			return
		}
		s.attach(fd, nil, begin)
	})
	if err != nil {
		_ = unix.Close(fd)
	}
}

// refusal says why the loop takes no further client.
func (s *Server) refusal() error {
	switch {
	case s.closing, s.TLS != nil && s.stopped.Err() != nil: // a loop may have joined too late to be closed
		return errors.New("the server stops")
	case len(s.clients) >= MostClients:
		return fmt.Errorf("the address has %d clients already", MostClients)
	}
	return nil
}

// Close stops listening and ends the clients: each once it has its replies, or all
// when ctx ends; then the device may still have requests of theirs. It is called by
// any goroutine, not within the loop.
func (s *Server) Close(ctx context.Context) {
	if s.TLS == nil {
		_ = os.Remove(s.address)
	}
	s.end(ctx, (*nbd.Session).Close)
}

// Parted is a client that goes on in another process.
type Parted struct {
	Export *nbd.Export
	// Socket belongs to whoever has this.
	Socket int
	State  []byte
}

// Part is Close, and leaves the address and the clients of a unix socket to another process, which serves them with Adopt. TLS can't go on
// elsewhere, and who does not get his replies before ctx ends has to connect again, too.
func (s *Server) Part(ctx context.Context) (all []Parted) {
	if s.TLS != nil {
		s.end(ctx, (*nbd.Session).Close)
		return nil
	}
	s.end(ctx, (*nbd.Session).Part)
	_ = s.Loop.Call(func() { all = s.parted })
	return all
}

// Adopt a client of another process. Its export is the one that it had there.
func (s *Server) Adopt(p Parted) {
	s.hand(p.Socket, func(config nbd.Config) *nbd.Session {
		session, err := nbd.Resume(config, p.Export, p.State)
		if err != nil {
			s.Log.Warn("an NBD client has to connect again", "address", s.address, "error", err)
			session = nbd.New(config)
			session.Hangup()
		}
		return session
	})
}

func (s *Server) end(ctx context.Context, how func(*nbd.Session)) {
	s.stop()
	_ = s.listener.Close()
	s.accepts.Wait()
	var ended sync.WaitGroup
	for _, server := range s.all() {
		ended.Go(func() { server.drain(ctx, how) })
	}
	ended.Wait()
}

// drain the clients of the loop.
func (s *Server) drain(ctx context.Context, how func(*nbd.Session)) {
	drained := make(chan struct{})
	err := s.Loop.Do(func() {
		s.closing = true
		if len(s.clients) == 0 {
			close(drained)
			return
		}
		s.drained = drained
		for c := range s.clients {
			c.because("the server stops")
			how(c.session)
			c.move()
		}
	})
	if err != nil {
		return
	}
	select {
	case <-drained:
	case <-ctx.Done():
		_ = s.Loop.Call(func() {
			for c := range s.clients {
				c.session.Hangup()
				c.move()
			}
		})
	}
}
