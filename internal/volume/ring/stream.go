package ring

import (
	"fmt"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Stream is a connected socket, unix or TCP.
type Stream struct {
	loop  *Loop
	owner StreamOwner
	fd    int
	in    op
	out   output
	// receiving and sending: a system call is on its way.
	receiving, sending bool
	closing            bool
	broken             bool
}

// A StreamOwner is told within the loop.
type StreamOwner interface {
	// Received answers Receive: n bytes, or the end of the stream with io.EOF, or an error.
	Received(n int, err error)
	// Sent answers Send if that returned false.
	Sent(err error)
	// Closed: nothing of the stream is used any more. It may come from within Close.
	Closed()
}

// Parts are how many buffers one Send takes: the kernel's limit.
const Parts = 1024

// output lies in memory that does not move: the kernel reads it while the loop goes on.
type output struct {
	op
	memory  []byte
	vectors []vector
	left    int
}

// vector is a unix.Iovec without a pointer: the collector must not take what lies in memory that is not its own for one, long
// after the buffer has gone. The caller of Send keeps the buffers.
type vector struct {
	base   uintptr
	length uint64
}

// buffer of a socket: a large reply goes at once, and the client need not wait for this loop in the middle of it.
const buffer = 2 << 20

// Stream takes over a connected socket, which must be in blocking mode.
func (l *Loop) Stream(fd int, owner StreamOwner) *Stream {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, buffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, buffer) // as much as everybody may have
	}
	s := &Stream{loop: l, owner: owner, fd: fd}
	s.in.owner, s.in.fd, s.in.kind = s, fd, opReceive
	header := int(unsafe.Sizeof(unix.Msghdr{}))
	s.out.memory = l.Alloc(header + Parts*int(unsafe.Sizeof(vector{})))
	s.out.message = (*unix.Msghdr)(unsafe.Pointer(&s.out.memory[0]))
	s.out.vectors = unsafe.Slice((*vector)(unsafe.Pointer(&s.out.memory[header])), Parts)
	s.out.owner, s.out.fd, s.out.kind = s, fd, opSend
	return s
}

// Receive up to len(b) bytes. One Receive is on its way at a time.
func (s *Stream) Receive(b []byte) {
	if s.receiving || s.closing {
		panic("ring: receive on a stream that is receiving or closed")
	}
	s.receiving = true
	s.in.data = b
	s.loop.machine.start(&s.in)
}

// Send all of the buffers in order. True: they have gone and belong to the caller
// again. False: Sent will be called. One Send is on its way at a time.
func (s *Stream) Send(buffers [][]byte) bool {
	if s.sending || s.closing {
		panic("ring: send on a stream that is sending or closed")
	}
	n, left := 0, 0
	for _, b := range buffers {
		if len(b) == 0 {
			continue
		}
		if n == Parts {
			panic(fmt.Sprintf("ring: a message of more than %d parts", Parts))
		}
		s.out.vectors[n] = vector{uintptr(unsafe.Pointer(&b[0])), uint64(len(b))}
		left += len(b)
		n++
	}
	*s.out.message = unix.Msghdr{Iov: (*unix.Iovec)(unsafe.Pointer(&s.out.vectors[0])), Iovlen: uint64(n)}
	s.out.left = left
	// Most replies fit into the socket: then the client has them before this loop does anything else.
	for s.out.left > 0 {
		n, _, e := unix.RawSyscall(unix.SYS_SENDMSG, uintptr(s.fd), uintptr(unsafe.Pointer(s.out.message)), unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT)
		if e == unix.EINTR {
			continue
		}
		if e != 0 {
			s.failed(e)
			break // told by the call that waits
		}
		s.out.advance(int(n))
	}
	if s.out.left == 0 {
		return true
	}
	s.sending = true
	s.loop.machine.start(&s.out.op)
	return false
}

// advance past what was sent.
func (o *output) advance(n int) {
	o.left -= n
	m := o.message
	for n > 0 {
		v := (*vector)(unsafe.Pointer(m.Iov))
		if uint64(n) < v.length {
			v.base += uintptr(n)
			v.length -= uint64(n)
			return
		}
		n -= int(v.length)
		m.Iov = (*unix.Iovec)(unsafe.Add(unsafe.Pointer(m.Iov), unsafe.Sizeof(*m.Iov)))
		m.Iovlen--
	}
}

// ended implements [ender].
func (s *Stream) ended(o *op, res int) {
	var err error
	if res < 0 {
		e := unix.Errno(-res)
		s.failed(e)
		if (e == unix.EAGAIN || e == unix.EINTR) && !s.closing {
			s.loop.machine.start(o)
			return
		}
		err = e
	}
	if o == &s.in {
		s.receiving, s.in.data = false, nil
		if res == 0 {
			err = io.EOF
		}
		s.owner.Received(max(res, 0), err)
	} else {
		if err == nil {
			s.out.advance(res)
			if s.out.left > 0 {
				s.loop.machine.start(o)
				return
			}
		}
		s.sending = false
		s.owner.Sent(err)
	}
	s.settle()
}

// failed takes the error of a call. The kernel tells only one call why a connection has ended.
func (s *Stream) failed(e unix.Errno) {
	switch e {
	case unix.EAGAIN, unix.EINTR, unix.ECANCELED, unix.ECONNRESET, unix.EPIPE:
	default:
		s.broken = true
	}
}

// Broken says that the connection has ended without the other side, as by a time limit. Calls may have got io.EOF or
// EPIPE all the same.
func (s *Stream) Broken() bool { return s.broken }

// Interrupt the Receive on its way: it is answered soon, with what has come, or with ECANCELED. False: this machine can't.
func (s *Stream) Interrupt() bool { return s.loop.machine.cancel(&s.in) }

// Release ends the stream, and not the connection: its socket is the caller's. Nothing may be on its way; Closed is not called.
func (s *Stream) Release() (socket int) {
	if s.receiving || s.sending || s.closing {
		panic("ring: release of a stream that is in use or closed")
	}
	socket, s.fd, s.closing = s.fd, -1, true
	s.loop.Free(s.out.memory)
	return socket
}

// Close ends the connection. What is on its way is answered, with an error or not,
// and then the owner is told.
func (s *Stream) Close() {
	if s.closing {
		return
	}
	s.closing = true
	s.Shutdown() // ends the calls
	s.settle()
}

// Shutdown ends the connection, and not the stream: calls fail from now on.
func (s *Stream) Shutdown() { _ = unix.Shutdown(s.fd, unix.SHUT_RDWR) }

// Leave is Close, but ends only this side of the connection: keep gets a socket that shows when the other side has
// ended, too. Where the machine can't do that, keep is not called.
func (s *Stream) Leave(keep func(socket int)) {
	if s.closing || !s.loop.machine.cancel(&s.in) {
		s.Close()
		return
	}
	s.loop.machine.cancel(&s.out.op) // else the shutdown ends it
	if socket, err := unix.FcntlInt(uintptr(s.fd), unix.F_DUPFD_CLOEXEC, 0); err == nil {
		keep(socket)
	}
	s.closing = true
	_ = unix.Shutdown(s.fd, unix.SHUT_WR)
	s.settle()
}

func (s *Stream) settle() {
	if !s.closing || s.receiving || s.sending || s.fd < 0 {
		return
	}
	_ = unix.Close(s.fd)
	s.fd = -1
	s.loop.Free(s.out.memory)
	s.owner.Closed()
}
