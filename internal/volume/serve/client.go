package serve

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// client is one connection: all of it belongs to the loop.
type client struct {
	server             *Server
	session            *nbd.Session
	stream             Stream
	receiving, sending bool
	closed             bool
	interrupted        bool // it is to go on in another process
	// why this side ends the connection; empty: it does not.
	why string
	// replies are sent when all of a turn are there: clients get them, and wake, together.
	flush block.Timer
	// patience ends with a client that does not say what it wants.
	patience block.Timer
	unwatch  func()
}

func (s *Server) attach(fd int, t *tls.Conn, begin func(nbd.Config) *nbd.Session) {
	c := &client{server: s, unwatch: func() {}}
	if t != nil && s.Watch != nil {
		c.unwatch = s.Watch(t.ConnectionState(), func() { _ = s.Loop.Do(c.expel) })
	}
	c.flush.Fire = c.move
	if t != nil {
		c.stream = Secure(s.Loop, fd, t, c)
	} else {
		c.stream = s.Loop.Stream(fd, c)
	}
	c.patience.Fire = func() {
		if c.session.Export() == nil {
			c.because("it has not chosen a volume in time")
			c.session.Hangup()
		}
	}
	s.Loop.Set(&c.patience, s.Loop.Now()+negotiation)
	s.clients[c] = struct{}{}
	c.session = begin(nbd.Config{
		Loop: s.Loop, Exports: s.Exports, Alloc: s.Loop.TryAlloc, Budget: s.Budget, Most: s.most, Has: c.has,
		Ready: func() { s.Loop.Set(&c.flush, s.Loop.Now()) },
	})
	c.move()
}

func (c *client) expel() {
	if !c.closed {
		c.because("its certificate counts no more")
		c.session.Hangup()
		c.move()
	}
}

// has says whether there is memory for a request. If not, the client is moved again soon.
func (c *client) has(n int) bool {
	loop := c.server.Loop
	if c.server.kernel && c.session.Idle() {
		return true // new memory may be waiting for this request
	}
	if loop.Provide(n) {
		return true
	}
	loop.Set(&c.flush, loop.Now()+time.Millisecond)
	return false
}

// move what can be moved now.
func (c *client) move() {
	if c.closed {
		return
	}
	c.session.Continue()
	for !c.sending {
		out := c.session.Output()
		if len(out) == 0 {
			break
		}
		if c.sending = !c.stream.Send(out); !c.sending {
			c.session.Sent()
		}
	}
	if !c.receiving {
		if space := c.session.Space(); len(space) > 0 {
			c.receiving = true
			c.stream.Receive(space)
		}
	}
	switch {
	case c.session.Done():
		c.closed = true
		c.stream.Close()
	case !c.session.Parted() || c.sending:
	case !c.receiving:
		c.closed, c.why = true, "" // the connection goes on
		c.server.parted = append(c.server.parted, Parted{c.session.Export(), c.plain().Release(), c.session.State()})
		c.Closed()
	case !c.interrupted:
		if c.interrupted = c.plain().Interrupt(); !c.interrupted {
			c.because("iod is being replaced, and can't pass the connection on")
			c.session.Close()
			c.move()
		}
	}
}

// plain returns the stream of a client that parts: none with TLS does.
func (c *client) plain() *ring.Stream { return c.stream.(*ring.Stream) }

// Received implements [ring.StreamOwner].
func (c *client) Received(n int, err error) {
	c.receiving = false
	c.session.Received(n)
	if err != nil && !(c.interrupted && errors.Is(err, unix.ECANCELED)) {
		c.failed(err)
	}
	c.move()
}

// Sent implements [ring.StreamOwner].
func (c *client) Sent(err error) {
	c.sending = false
	if err != nil {
		c.failed(err)
	}
	c.session.Sent()
	c.move()
}

// because notes why the connection ends. The first reason counts.
func (c *client) because(why string) { c.why = cmp.Or(c.why, why) }

// failed: the socket has an error. That a client just leaves is no news.
func (c *client) failed(err error) {
	left := errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)
	if !left && !c.closed {
		c.because(err.Error())
	}
	c.session.Hangup()
}

// logEnd of a connection that this side has ended.
func (c *client) logEnd() {
	s, volume := c.server, ""
	if e := c.session.Export(); e != nil {
		volume = e.Name
	}
	const text = "an NBD connection was ended"
	if err := c.session.Err(); err != nil {
		s.Log.Warn(text, "address", s.address, "volume", volume, "because", "the client broke the protocol",
			"error", err)
	} else if c.why != "" {
		s.Log.Info(text, "address", s.address, "volume", volume, "because", c.why)
	}
}

// Closed implements [ring.StreamOwner].
func (c *client) Closed() {
	s := c.server
	s.Loop.Stop(&c.flush)
	s.Loop.Stop(&c.patience)
	c.unwatch()
	delete(s.clients, c)
	c.logEnd()
	if e := c.session.Export(); e != nil && e.Ended != nil {
		e.Ended()
	}
	if s.drained != nil && len(s.clients) == 0 {
		close(s.drained)
		s.drained = nil
	}
}
