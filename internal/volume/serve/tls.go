package serve

import (
	"cmp"
	"crypto/tls"
	"io"
	"net"
	"os"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// TLS runs within the loop. Goroutines between it and the network would add four wake-ups to each round trip, which
// take longer than a fast disk's flush. Only the handshake runs outside, and the encryption of long messages: the loop
// sends one portion while a [block.Job] encrypts the next.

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
	in       []byte
	// mu guards out: TLS may answer a change of keys in the loop while a job encrypts.
	mu  sync.Mutex
	out []byte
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
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = append(w.out, b...)
	return len(b), nil
}

// unsent returns how many bytes TLS has written.
func (w *wire) unsent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.out)
}

// take what TLS has written. The next bytes go to the spare buffer.
func (w *wire) take(spare []byte) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.out
	w.out = spare[:0]
	return out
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
	// job encrypts the next portion. While jobRuns, it alone has unsent, rest, record and jobFault.
	job      block.Job
	jobRuns  bool
	jobFault error
	// sendFault is the socket's error, until the owner has been told.
	sendFault error
	// socketSends and ownerSends: a Send of that one is under way.
	socketSends, ownerSends bool
	// closing: the owner has asked for the end. closed: the socket has ended.
	closing, closed bool
}

// Secure is [ring.Loop.Stream] for the result of [Detach].
func Secure(loop *ring.Loop, socket int, t *tls.Conn, owner ring.StreamOwner) Stream {
	s := &secured{
		loop: loop, owner: owner, tls: t, wire: t.NetConn().(*wire),
		input: make([]byte, portion), record: make([]byte, 0, recordSize),
	}
	s.answer.Fire = s.decrypt
	s.job.Owner = s
	s.job.Work = func() { s.jobFault = s.encrypt() }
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
	if !s.ownerSends && s.wire.unsent() > 0 { // TLS answers a change of keys by itself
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
	s.ownerSends = !s.send()
	return !s.ownerSends
}

// send encrypts and sends until all has gone, and says so, or until it has to wait for the socket or the job.
func (s *secured) send() (done bool) {
	for !s.socketSends && !s.jobRuns {
		if s.wire.unsent() == 0 && !s.isBulk() {
			s.check(s.encrypt())
		}
		s.sending[0] = s.wire.take(s.sending[0])
		if s.isBulk() {
			s.jobRuns = true
			s.loop.Offload(&s.job)
		}
		if len(s.sending[0]) == 0 {
			return !s.jobRuns
		}
		s.socketSends = !s.socket.Send(s.sending[:])
	}
	return false
}

// isBulk says whether enough is left to encrypt for a job.
func (s *secured) isBulk() bool {
	left := len(s.rest)
	for i := 0; i < len(s.unsent) && left < block.Bulk; i++ {
		left += len(s.unsent[i])
	}
	return left >= block.Bulk
}

// check the result of encrypting. If TLS has ended, the other side must learn of it.
func (s *secured) check(err error) {
	if err != nil {
		s.unsent, s.rest = nil, nil
		s.socket.Shutdown()
	}
}

// Completed implements [block.Owner] for the job.
func (s *secured) Completed(*block.Request) {
	s.jobRuns = false
	switch {
	case s.closed:
		s.Closed()
	case !s.closing:
		s.check(s.jobFault)
		s.goOn()
	}
}

// encrypt the next portion, in records that are as full as possible.
func (s *secured) encrypt() error {
	for s.wire.unsent() < portion {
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
	if !s.closing {
		s.sendFault = cmp.Or(s.sendFault, err)
		s.goOn()
	}
}

// goOn sending, and answer the owner once nothing uses its buffers any more.
func (s *secured) goOn() {
	if s.jobRuns || s.sendFault == nil && !s.send() {
		return
	}
	err := s.sendFault
	s.unsent, s.rest, s.sendFault = nil, nil, nil
	if s.ownerSends {
		s.ownerSends = false
		s.owner.Sent(err)
	}
}

// Close implements [Stream].
func (s *secured) Close() {
	if s.closing {
		return
	}
	s.closing = true
	s.loop.Stop(&s.answer)
	if !s.socketSends && !s.jobRuns {
		s.unsent, s.rest = nil, nil
		if s.tls.CloseWrite() == nil { // other programs take an end without that for an attack
			s.send()
		}
	}
	s.socket.Close()
}

// Closed implements [ring.StreamOwner]. The owner learns of it when the job has let go of its buffers.
func (s *secured) Closed() {
	if s.closed = true; s.jobRuns {
		return
	}
	s.unsent, s.rest = nil, nil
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
