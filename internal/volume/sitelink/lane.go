package sitelink

import (
	"crypto/tls"
	"errors"
	"io"

	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// A lane is one connection of a link.
type lane struct {
	link   *link
	stream *ring.Stream
	socket *socket
	tls    *tls.Conn
	// arrivals are encrypted. piece has so many bytes of the next piece.
	arrivals, piece []byte
	have            int
	receiving       bool
	// sending is the number of bytes of socket.out that the kernel has not answered for.
	sending int
	// silence counts heartbeats since something has arrived.
	silence int
	// What it owes to the other side. echo is the number of the ping that pong answers.
	chosen, ping, pong bool
	echo               uint32
}

func (l *link) add(m meeting, fd int) *lane {
	n := &lane{link: l, socket: m.socket, tls: m.tls, ping: true}
	n.arrivals, n.piece, n.socket.out = l.Loop.Alloc(bufferSize), l.Loop.Alloc(bufferSize), l.Loop.Alloc(bufferSize)[:0]
	n.stream = l.Loop.Stream(fd, n)
	l.work.Add(1)
	l.lanes = append(l.lanes, n)
	l.Loop.Set(&l.reading, l.Loop.Now()) // TLS may have read beyond the greeting
	l.soon()
	return n
}

// next returns the header of a piece that has arrived whole, or asks the kernel for more.
func (n *lane) next() (h header, whole bool, err error) {
	for !n.receiving {
		end := headerSize
		if n.have >= headerSize {
			h = readHeader(n.piece)
			if err := h.check(); err != nil {
				return h, false, err
			}
			if end += int(h.length); n.have == end {
				return h, true, nil
			}
		}
		got, err := n.tls.Read(n.piece[n.have:end])
		n.have += got
		if errors.Is(err, errLater) {
			n.receiving = true
			n.stream.Receive(n.arrivals)
		} else if err != nil {
			return h, false, err
		}
	}
	return h, false, nil
}

// Received implements [ring.StreamOwner].
func (n *lane) Received(got int, err error) {
	n.receiving, n.silence, n.socket.in = false, 0, n.arrivals[:got]
	n.link.traffic.ReceivedWire += int64(got)
	if errors.Is(err, io.EOF) {
		err = errSpare
	}
	if err != nil {
		n.link.end(err)
	}
	n.link.read()
}

// write a piece with its header. It returns the bytes that this takes on the wire.
func (n *lane) write(piece []byte) int {
	before := len(n.socket.out)
	if _, err := n.tls.Write(piece); err != nil {
		n.link.end(err)
	}
	return len(n.socket.out) - before
}

func (n *lane) signal(k kind, number uint32) {
	b := n.link.signal[:]
	header{kind: k, number: number}.put(b)
	n.write(b)
}

// settle what the lane owes, unless it is busy.
func (n *lane) settle() {
	if n.sending > 0 {
		return
	}
	if n.chosen {
		n.signal(kindChosen, 0)
	}
	if n.pong {
		n.signal(kindPong, n.echo)
	}
	if n.ping {
		n.signal(kindPing, n.link.microseconds())
	}
	n.chosen, n.pong, n.ping = false, false, false
	n.flush()
}

// flush what was written.
func (n *lane) flush() {
	out := n.socket.out
	if n.sending > 0 || len(out) == 0 {
		return
	}
	n.link.traffic.SentWire += int64(len(out))
	if n.stream.Send([][]byte{out}) {
		n.socket.out = out[:0]
	} else {
		n.sending = len(out)
	}
}

// Sent implements [ring.StreamOwner].
func (n *lane) Sent(err error) {
	n.socket.out = append(n.socket.out[:0], n.socket.out[n.sending:]...)
	n.sending = 0
	if err != nil {
		n.link.end(err)
	}
	n.link.soon()
}

// Closed implements [ring.StreamOwner].
func (n *lane) Closed() {
	loop := n.link.Loop
	loop.Free(n.arrivals)
	loop.Free(n.piece)
	loop.Free(n.socket.out)
	n.link.work.Done()
}
