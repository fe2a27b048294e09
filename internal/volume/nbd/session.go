package nbd

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// What one client may have on its way: N2.
const (
	// MaxPayload of a read or write, in bytes.
	MaxPayload = 32 << 20
	// requests that were read and whose replies have not been sent
	mostRequests = 256
	// bytes of their data, before one more request is taken
	mostBytes = 32 << 20
	// bytes of one option
	mostOption = 32 << 10
	// What is received at a time: 32 writes of 4 KiB fit. The rest of larger payloads goes straight to where it belongs.
	inputSize = 160 << 10
	direct    = 32 << 10
)

// An Export is a device that clients may ask for by name.
type Export struct {
	Name        string
	Description string
	Device      block.Device
	ReadOnly    bool
	// Bitmaps are offered as block status; nil: there are none.
	Bitmaps Bitmaps
	// Ended is called when a client no longer uses it; nil: nobody wants to know.
	Ended func()
	// Disconnected is called before that if the client has said that it leaves; nil: nobody wants to know.
	Disconnected func()

	account account
}

// Config of a session.
type Config struct {
	Loop block.Loop
	// Exports that this client may see. The first is also the one without a name.
	Exports func() []*Export
	// Open makes an export for this client alone, when it begins to use it; nil: only Exports has some. An error is for the client.
	Open func(name string) (*Export, error)
	// NeedTLS: the client can do nothing before it has started TLS.
	NeedTLS bool
	// Ready is called when there is something to send after there was nothing, or [Session.Continue] would do something.
	Ready func()
	// Alloc returns memory of the loop, or nil if the machine has none. Nil: Loop.Alloc, which always has some.
	Alloc func(n int) []byte
	// Has says whether there is memory for n bytes now. If not, the request waits for [Session.Continue]. Nil: always.
	Has func(n int) bool
	// Budget that this client shares with others; nil: none.
	Budget *Budget
	// Most bytes of data before one more request is taken. 0: 32 MiB.
	Most int64
}

// Idle: no request of the client has memory.
func (s *Session) Idle() bool { return s.requests == 0 }

// A Session is one connection of a client.
type Session struct {
	Config
	phase phase
	// secure: TLS runs below.
	secure bool
	// noZeroes, structured, extended: what the client has asked for.
	noZeroes, structured, extended bool
	// context is the export whose status may be asked for, in the contexts that were selected.
	context  *Export
	selected []metaContext
	export   *Export
	err      error

	input      []byte
	begin, end int // what was received of input, and not yet understood
	// A write that waits for the rest of its payload, or a number of bytes to pass over.
	writing *request
	lent    bool // Space has given out memory of writing
	skip    int64

	free     *request
	requests int // taken, and their replies not sent
	flying   int // of them, at the device
	bytes    int64
	next     *batch // replies to be sent
	sending  *batch
	waiting  bool // Ready was called
	starved  bool // the next request waits for memory
	parting  bool // no further request is begun
}

type phase uint8

const (
	phaseFlags phase = iota // the client's, after the greeting
	phaseOptions
	phaseTLS
	phaseTransmission
	phaseClosing // replies are still sent
	phaseClosed  // nothing more is sent
)

// batch of replies. Headers lie one after another in heads, which never grows, as
// parts points into it.
type batch struct {
	parts    [][]byte
	heads    []byte
	data     [][]byte // of the loop's memory
	requests int
	bytes    int64
}

func (b *batch) empty() bool { return len(b.parts) == 0 }

// most bytes of a reply without its data
const headSize = 64

func newBatch() *batch {
	return &batch{heads: make([]byte, 0, mostRequests*headSize), parts: make([][]byte, 0, 2*mostRequests)}
}

// New session of a client that has just connected.
func New(config Config) *Session {
	s := &Session{Config: config, input: make([]byte, inputSize), next: newBatch(), sending: newBatch()}
	greeting := be.AppendUint64(nil, magicGreeting)
	greeting = be.AppendUint64(greeting, magicOption)
	s.say(be.AppendUint16(greeting, flagFixedNewstyle|flagNoZeroes))
	return s
}

// Secured goes on with a client that has started TLS. Nothing else of what it had
// asked for counts any more.
func Secured(s *Session, config Config) *Session {
	n := &Session{Config: config, input: make([]byte, inputSize), next: newBatch(), sending: newBatch()}
	n.phase, n.secure, n.noZeroes = phaseOptions, true, s.noZeroes
	return n
}

// Kernel is a session with the nbd driver of this machine, which was told everything when its device was made.
func Kernel(config Config, export *Export) *Session {
	s := &Session{Config: config, input: make([]byte, inputSize), next: newBatch(), sending: newBatch()}
	s.begins(export)
	return s
}

// Flags that a client of the export gets in the handshake, and the kernel's driver when its device is made.
func (e *Export) Flags() uint16 { return new(Session).flags(e) }

// StartsTLS: everything up to here has been said, and TLS begins with the next byte.
func (s *Session) StartsTLS() bool { return s.phase == phaseTLS && s.next.empty() && s.sending.empty() }

// Export that the client uses; nil: it still negotiates.
func (s *Session) Export() *Export { return s.export }

// Err is how the client broke the protocol.
func (s *Session) Err() error { return s.err }

// Done: the connection can be closed. If the caller still has Space, Received follows all the same.
func (s *Session) Done() bool {
	half := 0 // a write whose payload does not count any more
	if s.writing != nil {
		half = 1
	}
	return s.phase == phaseClosed && s.flying == 0 ||
		s.phase == phaseClosing && s.requests == half && s.next.empty() && s.sending.empty()
}

// Space is where the client's next bytes go: the caller's until Received. Empty:
// none are wanted before the next Sent.
func (s *Session) Space() []byte {
	if s.phase >= phaseClosing || s.phase == phaseTLS || s.parting && s.writing == nil {
		return nil
	}
	if w := s.writing; w != nil && len(w.Data)-w.filled >= direct {
		s.lent = true
		return w.Data[w.filled:]
	}
	if s.begin == s.end {
		s.begin, s.end = 0, 0
	} else if s.end == len(s.input) {
		s.end = copy(s.input, s.input[s.begin:s.end])
		s.begin = 0
	}
	return s.input[s.end:]
}

// Received n bytes in Space; 0 if there will be none.
func (s *Session) Received(n int) {
	if !s.lent {
		s.end += n
		s.understand()
		return
	}
	s.lent = false
	if s.phase >= phaseClosing {
		s.abandon()
		return
	}
	s.fill(n)
}

// fill the payload of the write that waits for it.
func (s *Session) fill(n int) {
	w := s.writing
	if w.filled += n; w.filled == len(w.Data) {
		s.writing = nil
		s.submit(w)
	}
}

// abandon a write whose payload is not whole: N4.
func (s *Session) abandon() {
	if w := s.writing; w != nil && !s.lent {
		s.writing = nil
		s.Loop.Free(w.Data)
		s.drop(w)
	}
}

// understand what was received, as far as it is whole and there is room for it.
func (s *Session) understand() {
	for {
		data := s.input[s.begin:s.end]
		n := 0
		switch {
		case s.phase >= phaseClosing || s.phase == phaseTLS || s.parting && s.writing == nil:
			return
		case s.skip > 0:
			n = int(min(s.skip, int64(len(data))))
			s.skip -= int64(n)
		case s.writing != nil:
			n = copy(s.writing.Data[s.writing.filled:], data)
			s.fill(n)
		case s.phase == phaseFlags:
			n = s.clientFlags(data)
		case s.phase == phaseOptions:
			n = s.option(data)
		default:
			n = s.request(data)
		}
		if n == 0 {
			return
		}
		s.begin += n
	}
}

// fail: the client has broken the protocol.
func (s *Session) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
	s.Hangup()
}

// Hangup ends the session at once: the connection is gone. Requests on their way are completed.
func (s *Session) Hangup() {
	if s.phase == phaseClosed {
		return
	}
	s.phase = phaseClosed
	s.leave()
	s.abandon()
	s.release(s.next)
	s.ready()
}

// Close the session in order: what was asked is answered, nothing more is taken.
func (s *Session) Close() {
	if s.phase >= phaseClosing {
		return
	}
	s.phase = phaseClosing
	s.leave()
	s.abandon()
	s.ready()
}

// Output is what the client gets next. It stays as it is until Sent. Empty: nothing.
func (s *Session) Output() [][]byte {
	if !s.sending.empty() {
		return nil
	}
	if s.waiting = false; s.phase == phaseClosed {
		return nil
	}
	s.next, s.sending = s.sending, s.next
	return s.sending.parts
}

// Sent all of Output, or given up on it.
func (s *Session) Sent() {
	s.release(s.sending)
	if s.phase != phaseClosed {
		s.understand() // there is room again
	}
}

func (s *Session) release(b *batch) {
	for i, data := range b.data {
		s.Loop.Free(data)
		b.data[i] = nil
	}
	clear(b.parts)
	s.requests -= b.requests
	bytes := b.bytes
	b.parts, b.heads, b.data, b.requests, b.bytes = b.parts[:0], b.heads[:0], b.data[:0], 0, 0
	s.refund(bytes)
}

func (s *Session) ready() {
	if !s.waiting && s.Ready != nil {
		s.waiting = true
		s.Ready()
	}
}

// say something while options are negotiated: all in one part.
func (s *Session) say(b []byte) {
	if parts := s.next.parts; len(parts) > 0 {
		parts[0] = append(parts[0], b...)
	} else {
		s.next.parts = append(parts, b)
	}
	s.ready()
}

// head has room for the header of a reply.
func (s *Session) head() []byte {
	b := s.next.heads
	return b[len(b):len(b):cap(b)]
}

// reply with a header that began as head, and data.
func (s *Session) reply(r *request, head, data []byte) {
	b := s.next
	from := len(b.heads)
	b.heads = b.heads[:from+len(head)]
	// Headers in a row are one part.
	if n := len(b.parts); n > 0 && from > 0 && len(b.parts[n-1]) > 0 && &b.parts[n-1][len(b.parts[n-1])-1] == &b.heads[from-1] {
		last := b.parts[n-1]
		b.parts[n-1] = last[:len(last)+len(head)]
	} else {
		b.parts = append(b.parts, b.heads[from:])
	}
	if data != nil {
		b.parts = append(b.parts, data)
	}
	b.requests++
	b.bytes += r.charge
	s.ready()
}
