package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
)

// A TCP address may have exports of several loops, and only the client's last option says which one it wants. So a
// goroutine speaks with the client until then. Each option is answered within the loop that has the export it names.

// secure speaks with a TCP client until it has chosen an export, and then hands it to that one's loop.
func (s *Server) secure(c net.Conn) error {
	defer c.Close()
	defer context.AfterFunc(s.stopped, func() { _ = c.Close() })()
	_ = c.SetDeadline(time.Now().Add(negotiation))
	first, err := plain(c)
	if err != nil {
		return err
	}
	t := tls.Server(Wire(c), s.TLS)
	if err := t.Handshake(); err != nil {
		return err
	}
	defer s.negotiating.Add(-1)
	if s.negotiating.Add(1) > MostClients {
		return fmt.Errorf("%d clients have not chosen a volume yet", MostClients)
	}
	if s.Watch != nil {
		defer s.Watch(t.ConnectionState(), func() { _ = c.Close() })()
	}
	return s.negotiate(t, nbd.Secured(first, nbd.Config{}))
}

// hungUp reports whether a client has left by itself, as one does that only tests its link.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)
}

// plain is what a client may say before TLS: that it wants it.
func plain(c net.Conn) (*nbd.Session, error) {
	s := nbd.New(nbd.Config{NeedTLS: true})
	for {
		if err := sendOutput(c, s); err != nil {
			return nil, err
		}
		if s.StartsTLS() {
			return s, nil
		}
		if s.Done() {
			return nil, errors.Join(errors.New("it has left before TLS"), s.Err())
		}
		n, err := c.Read(s.Space())
		if err != nil {
			return nil, err
		}
		s.Received(n)
	}
}

func sendOutput(c net.Conn, s *nbd.Session) error {
	for out := s.Output(); len(out) > 0; out = s.Output() {
		buffers := net.Buffers(slices.Clone(out))
		if _, err := buffers.WriteTo(c); err != nil {
			return err
		}
		s.Sent()
	}
	return nil
}

func (s *Server) negotiate(t *tls.Conn, session *nbd.Session) error {
	for !session.Done() {
		option, err := nbd.ReadOption(t)
		if err != nil {
			return err
		}
		if name, named := option.Export(); named {
			if taken, err := s.owner(name).answer(t, session, option); taken || err != nil {
				return err
			}
		} else {
			session.Exports = s.allExports
			session.Received(copy(session.Space(), option))
		}
		if err := sendOutput(t, session); err != nil {
			return err
		}
	}
	_ = t.CloseWrite() // other programs take an end without that for an attack
	return session.Err()
}

// allExports of the address. Only their names and descriptions may be read outside of their loops.
func (s *Server) allExports() (all []*nbd.Export) {
	for _, server := range s.all() {
		_ = server.Loop.Call(func() { all = append(all, server.Exports()...) })
	}
	return all
}

// owner returns the server whose loop has an export. If none has, any of them can say so.
func (s *Server) owner(name string) *Server {
	for _, server := range s.all() {
		has := false
		_ = server.Loop.Call(func() {
			has = nbd.Find(server.Exports(), name) != nil || server.Opens != nil && server.Opens(name)
		})
		if has {
			return server
		}
	}
	return s
}

// answer an option within the loop. If the client has chosen an export by it, the loop has taken the client.
func (s *Server) answer(t *tls.Conn, session *nbd.Session, option nbd.Option) (taken bool, err error) {
	state := t.ConnectionState()
	gone := s.Loop.Call(func() {
		if err = s.refusal(); err != nil {
			return
		}
		session.Exports, session.Open = s.Exports, nil
		if s.Open != nil {
			session.Open = func(name string) (*nbd.Export, error) { return s.Open(state, name) }
		}
		session.Received(copy(session.Space(), option))
		if session.Export() != nil {
			taken, err = true, s.take(t, session)
		}
	})
	return taken, errors.Join(gone, err)
}

// take a client that has just chosen an export. It is called within the same turn, so nobody can end the export without
// ending the client.
func (s *Server) take(t *tls.Conn, session *nbd.Session) error {
	socket, err := Detach(t)
	if err != nil {
		if ended := session.Export().Ended; ended != nil {
			ended()
		}
		return err
	}
	s.attach(socket, t, func(config nbd.Config) *nbd.Session {
		session.Config = config
		return session
	})
	return nil
}
