package link

import (
	"crypto/tls"
	"net"
	"sync"
	"syscall"
)

// A socket lies below TLS. It gathers records, since a system call for each of them would halve the speed.
type socket struct {
	net.Conn

	mu sync.Mutex
	// gathers is false during the handshake.
	gathers  bool
	gathered []byte

	// unsent is the rest of what a flush has taken, and taken all of it. Only the link's writer uses them.
	unsent, taken []byte
}

// Socket prepares a connection for a link. TLS goes on top of the result.
func Socket(conn net.Conn) net.Conn { return &socket{Conn: conn} }

// gathering returns a connection that only gathers what is written, and the socket that sends it.
func gathering(conn net.Conn) (net.Conn, *socket) {
	var s *socket
	if secure, ok := conn.(*tls.Conn); ok {
		s = secure.NetConn().(*socket)
	} else {
		s = &socket{Conn: conn}
		conn = s
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gathers = true
	return conn, s
}

func (s *socket) Write(b []byte) (int, error) {
	s.mu.Lock()
	if !s.gathers {
		s.mu.Unlock()
		return s.Conn.Write(b)
	}
	defer s.mu.Unlock()
	s.gathered = append(s.gathered, b...)
	return len(b), nil
}

// take moves what was gathered to unsent, which is empty.
func (s *socket) take() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken, s.gathered = s.gathered, s.taken[:0]
	s.unsent = s.taken
}

// flush sends all that was written.
func (s *socket) flush() error {
	if err := s.sendUnsent(); err != nil {
		return err
	}
	s.take()
	return s.sendUnsent()
}

func (s *socket) sendUnsent() (err error) {
	if len(s.unsent) > 0 {
		_, err = s.Conn.Write(s.unsent)
		s.unsent = nil
	}
	return err
}

// tryFlush sends what the kernel takes at once, and says whether that was all.
func (s *socket) tryFlush() bool {
	conn, ok := s.Conn.(syscall.Conn)
	if !ok || len(s.unsent) > 0 {
		return false
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	s.take()
	_ = raw.Write(func(fd uintptr) bool { // flush meets any error again
		n, _ := syscall.Write(int(fd), s.unsent)
		s.unsent = s.unsent[max(n, 0):]
		return true
	})
	return len(s.unsent) == 0
}
