package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// Hold keeps new changes waiting, and makes all others durable. Until Resume the volume has one moment of all files.
// XFS itself is not frozen, since that would outlast the server's death. Call Resume also after an error.
func (s *Server) Hold() fs.Errno { return s.hold(nil) }

// hold is Hold for a client, or for none.
func (s *Server) hold(asker *Conn) fs.Errno {
	s.Until(func() bool { return s.serving || s.stopped }) // else it would lack changes that are still to be repeated
	complete := s.awaitCredits(asker, outstanding...)      // likewise, those that clients have not sent yet
	s.holds++
	s.Until(func() bool { return s.changing == 0 || s.stopped })
	if s.stopped || !complete {
		return fs.ESHUTDOWN
	}
	errno := s.flush(nil, false)
	if isFailure(errno) {
		s.resign(errno)
	}
	return errno
}

// Resume ends a hold. It reports false if another server may have changed the volume meanwhile.
func (s *Server) Resume() bool {
	s.holds--
	return !s.stopped && s.Lease() > 0
}
