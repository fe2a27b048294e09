package serve

import (
	"crypto/tls"
	"io"
	"net"
	"os"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// TLS runs within the loop. Goroutines between it and the network would add four wake-ups to each round trip, which
// take longer than a fast disk's flush. Only the handshake runs outside.

const (
	// portion is how much is encrypted for one system call, and the most that one receives.
	portion = 256 << 10
	// recordSize is the most that TLS puts into one record.
	recordSize = 16 << 10
)

// A Stream is a [ring.Stream], with TLS or without.
type Stream interface {
	Receive(b []byte)
	Send(buffers [][]byte) bool
	Close()
}

// wire lies below TLS. It is the network at first, and two buffers once the loop has the socket.
type wire struct {
	net.Conn
	detached bool
	in, out  []byte
}

// Wire prepares a TCP connection for [Detach]. TLS goes on top of the result.
func Wire(c net.Conn) net.Conn { return &wire{Conn: c} }

// errDrained is temporary, so crypto/tls keeps the part of a record that it has, and can be asked again.
var errDrained = os.ErrDeadlineExceeded

func (w *wire) Read(b []byte) (int, error) {
	if !w.detached {
		return w.Conn.Read(b)
	}
	if len(w.in) == 0 {
		return 0, errDrained
	}
	n := copy(b, w.in)
	w.in = w.in[n:]
	return n, nil
}

func (w *wire) Write(b []byte) (int, error) {
	if !w.detached {
		return w.Conn.Write(b)
	}
	w.out = append(w.out, b...)
	return len(b), nil
}

// Detach takes the socket from a connection over a [Wire], after its handshake. Both are then for [Secure] alone.
func Detach(t *tls.Conn) (socket int, err error) {
	w := t.NetConn().(*wire)
	w.detached = true
	return descriptor(w.Conn.(*net.TCPConn))
}

// secured is a stream with TLS. It owns the stream of the socket.
type secured struct {
	loop   *ring.Loop
	owner  ring.StreamOwner
	socket *ring.Stream
	tls    *tls.Conn
	wire   *wire

	// space is the owner's, while a Receive is under way. It is answered by the timer, never within Receive.
	space  []byte
	answer block.Timer
	// input is the socket's buffer. broken is how the socket's input has ended.
	input  []byte
	broken error

	// unsent are the owner's buffers that are not encrypted yet, and rest is what is left of the one before them.
	unsent [][]byte
	rest   []byte
	// record gathers short buffers. sending is what the socket has.
	record  []byte
	sending [1][]byte
	// socketSends and ownerSends: a Send of that one is under way.
	socketSends, ownerSends bool
	closing                 bool
}

// Secure is [ring.Loop.Stream] for the result of [Detach].
func Secure(loop *ring.Loop, socket int, t *tls.Conn, owner ring.StreamOwner) Stream {
	s := &secured{
		loop: loop, owner: owner, tls: t, wire: t.NetConn().(*wire),
		input: make([]byte, portion), record: make([]byte, 0, recordSize),
	}
	s.answer.Fire = s.decrypt
	s.socket = loop.Stream(socket, s)
	return s
}

// Receive implements [Stream].
func (s *secured) Receive(b []byte) {
	s.space = b
	s.loop.Set(&s.answer, s.loop.Now())
}

// decrypt answers the owner's Receive, or asks the socket for more.
func (s *secured) decrypt() {
	filled, err := 0, error(nil)
	for filled < len(s.space) && err == nil {
		var n int
		n, err = s.tls.Read(s.space[filled:])
		filled += n
	}
	if err == errDrained {
		err = s.broken
	}
	if len(s.wire.out) > 0 && !s.socketSends { // TLS answers a change of keys by itself
		s.send()
	}
	if filled == 0 && err == nil {
		s.socket.Receive(s.input)
		return
	}
	if filled > 0 {
		err = nil // the next Receive meets it again
	}
	s.space = nil
	s.owner.Received(filled, err)
}

// Received implements [ring.StreamOwner].
func (s *secured) Received(n int, err error) {
	if !s.closing {
		s.wire.in, s.broken = s.input[:n], err
		s.decrypt()
	}
}

// Send implements [Stream].
func (s *secured) Send(buffers [][]byte) bool {
	s.unsent = buffers
	s.ownerSends = s.socketSends || !s.send()
	return !s.ownerSends
}

// send encrypts and sends until all has gone, and says so, or until the socket is full.
func (s *secured) send() (done bool) {
	for {
		if err := s.encrypt(); err != nil { // TLS has ended, and the other side must learn of it
			s.unsent, s.rest = nil, nil
			s.socket.Shutdown()
		}
		if len(s.wire.out) == 0 {
			return true
		}
		s.sending[0], s.wire.out = s.wire.out, s.sending[0][:0]
		if s.socketSends = !s.socket.Send(s.sending[:]); s.socketSends {
			return false
		}
	}
}

// encrypt the next portion, in records that are as full as possible.
func (s *secured) encrypt() error {
	for len(s.wire.out) < portion {
		record := s.nextRecord()
		if len(record) == 0 {
			break
		}
		if _, err := s.tls.Write(record); err != nil {
			return err
		}
	}
	return nil
}

func (s *secured) nextRecord() []byte {
	if len(s.rest) >= recordSize {
		record := s.rest[:recordSize]
		s.rest = s.rest[recordSize:]
		return record
	}
	record := s.record
	for len(record) < recordSize && (len(s.rest) > 0 || len(s.unsent) > 0) {
		if len(s.rest) == 0 {
			s.rest, s.unsent = s.unsent[0], s.unsent[1:]
		}
		n := min(len(s.rest), recordSize-len(record))
		record, s.rest = append(record, s.rest[:n]...), s.rest[n:]
	}
	return record
}

// Sent implements [ring.StreamOwner].
func (s *secured) Sent(err error) {
	s.socketSends = false
	if s.closing || err == nil && !s.send() || !s.ownerSends {
		return
	}
	s.ownerSends, s.unsent, s.rest = false, nil, nil
	s.owner.Sent(err)
}

// Close implements [Stream].
func (s *secured) Close() {
	if s.closing {
		return
	}
	s.closing = true
	s.loop.Stop(&s.answer)
	s.unsent, s.rest = nil, nil
	if !s.socketSends && s.tls.CloseWrite() == nil { // other programs take an end without that for an attack
		s.send()
	}
	s.socket.Close()
}

// Closed implements [ring.StreamOwner].
func (s *secured) Closed() {
	if s.space != nil {
		s.space = nil
		s.owner.Received(0, io.EOF)
	}
	if s.ownerSends {
		s.ownerSends = false
		s.owner.Sent(net.ErrClosed)
	}
	s.owner.Closed()
}
