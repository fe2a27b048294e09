package sitelink

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// unsent bytes that the kernel may hold for a connection. The rest waits here, where it can still be compressed or take
// another connection, and where heartbeats pass it.
const unsent = 256 << 10

// A socket is what TLS reads and writes: first the connection itself, and then two buffers that the loop moves.
type socket struct {
	net.Conn
	detached bool
	// in has arrived, and out is to go. out never grows beyond its capacity.
	in, out []byte
}

// errLater is an error after which TLS can go on reading.
var errLater = os.ErrDeadlineExceeded

func (s *socket) Read(b []byte) (int, error) {
	if !s.detached {
		return s.Conn.Read(b)
	}
	if len(s.in) == 0 {
		return 0, errLater
	}
	n := copy(b, s.in)
	s.in = s.in[n:]
	return n, nil
}

func (s *socket) Write(b []byte) (int, error) {
	if !s.detached {
		return s.Conn.Write(b)
	}
	if len(b) > cap(s.out)-len(s.out) {
		return 0, errors.New("the other side asks for more answers than it reads")
	}
	s.out = append(s.out, b...)
	return len(b), nil
}

// detach returns a descriptor for the loop, which outlasts the connection's own.
func (s *socket) detach() (fd int, err error) {
	raw, err := s.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return -1, err
	}
	if gone := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) }); gone != nil {
		return -1, gone
	}
	if err != nil {
		return -1, err
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		closeSocket(fd)
		return -1, err
	}
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsent) // it works without, less well
	s.detached = true
	return fd, nil
}

func closeSocket(fd int) { _ = unix.Close(fd) }
