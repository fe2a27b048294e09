package server

import (
	"maps"
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// notify a session, if it is connected and understands notices.
func (s *Server) notify(n *session, notice *fspb.Notice) {
	if n.ready() && n.conn.version >= fs.Version {
		s.send(n.conn, &fspb.Reply{Notice: notice})
	}
}

func (s *Server) notifyOthers(n *session, notice *fspb.Notice) {
	f := s.files[notice.GetFile()]
	if f == nil {
		return
	}
	for _, h := range f.holders {
		if h.session != n {
			s.notify(h.session, notice)
		}
	}
}

func deletion(h fs.Handle) *fspb.Notice {
	return &fspb.Notice{File: h, Kind: &fspb.Notice_Deleted{Deleted: &fspb.Empty{}}}
}

// tellOfNames tells other sessions what a change has done to files that their kernels may hold.
func (s *Server) tellOfNames(n *session, c *fspb.Change, victim fs.Handle, r *fspb.Reply) {
	if victim != 0 && fs.AttrOf(r, victim).GetLinks() == 0 {
		s.notifyOthers(n, deletion(victim))
	}
	for _, h := range [...]fs.Handle{c.GetRename().GetSource(), c.GetRename().GetVictim()} {
		if fs.IsDirectory(fs.AttrOf(r, h)) {
			s.notifyOthers(n, &fspb.Notice{File: h, Kind: &fspb.Notice_Moved{Moved: &fspb.Empty{}}})
		}
	}
}

// retellDeletions is for a new connection. A session that has missed one would keep the file's space.
func (s *Server) retellDeletions(n *session) {
	for _, h := range slices.Sorted(maps.Keys(s.hidden)) {
		if n.files[h] != nil {
			s.notify(n, deletion(h))
		}
	}
}

// closeQuestions are the notices finish_closes of a connection.
type closeQuestions struct {
	asked      uint64
	unanswered map[uint64]bool
}

// finishCloses returns when no lock of a file belongs to a descriptor that is closed by now. Linux tells a client of a
// last close only after that has returned.
func (s *Server) finishCloses(asker *Conn, h fs.Handle) {
	for _, n := range s.sortedSessions() {
		hasLock := func() bool {
			f := n.files[h]
			return f != nil && slices.ContainsFunc(f.locks, func(l *fspb.Lock) bool { return l.GetSession() == n.id })
		}
		for {
			s.Until(func() bool { return asker.closed || n.ready() || !hasLock() })
			if asker.closed || !hasLock() || s.askForCloses(asker, n.conn, h) {
				break
			}
		}
	}
}

// askForCloses reports false if a connection has ended first.
func (s *Server) askForCloses(asker, c *Conn, h fs.Handle) bool {
	if c.version < fs.Version {
		return true
	}
	if c.unanswered == nil {
		c.unanswered = map[uint64]bool{}
	}
	c.asked++
	number := c.asked
	c.unanswered[number] = true
	s.notify(c.session, &fspb.Notice{File: h, Kind: &fspb.Notice_FinishCloses{FinishCloses: number}})
	s.Until(func() bool { return !c.unanswered[number] || c.closed || asker.closed })
	return !c.unanswered[number]
}
