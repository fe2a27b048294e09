package server

import (
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// file is what sessions hold of a file.
type file struct {
	handle  fs.Handle
	holders []holder
	locks   locks.Table
	// queue counts the requests that have or await the file's turn. Only the one that has it may recall tokens.
	queue int
	taken bool
	// dirty: it was changed under its present write token.
	dirty bool
}

type holder struct {
	session *session
	token   fspb.Token
	// grant is the number of the newest one.
	grant uint64
}

func (s *Server) file(h fs.Handle) *file {
	f := s.files[h]
	if f == nil {
		f = &file{handle: h}
		s.files[h] = f
	}
	return f
}

// awaitTurn reports false if the connection has ended first.
func (s *Server) awaitTurn(c *Conn, f *file) bool {
	f.queue++
	s.Until(func() bool { return !f.taken || c.closed })
	f.queue--
	if c.closed {
		return false
	}
	f.enter()
	return true
}

// enter takes the file's turn, which is free.
func (f *file) enter() {
	f.queue++
	f.taken = true
}

func (f *file) leave() {
	f.queue--
	f.taken = false
}

func (f *file) holder(n *session) holder {
	for _, h := range f.holders {
		if h.session == n {
			return h
		}
	}
	return holder{}
}

func (f *file) tokenOf(n *session) fspb.Token { return f.holder(n).token }

func (f *file) setToken(n *session, token fspb.Token, grant uint64) {
	f.holders = slices.DeleteFunc(f.holders, func(h holder) bool { return h.session == n })
	if token != fs.None {
		f.holders = append(f.holders, holder{n, token, grant})
	}
	f.index(n)
}

// index keeps the session's list of files current.
func (f *file) index(n *session) {
	locked := slices.ContainsFunc(f.locks, func(l *fspb.Lock) bool { return l.GetSession() == n.id })
	if locked || f.tokenOf(n) != fs.None {
		n.files[f.handle] = f
	} else {
		delete(n.files, f.handle)
	}
}

// tolerated is the most that others may hold beside a token.
func tolerated(token fspb.Token) fspb.Token {
	if token == fs.Write {
		return fs.Open
	}
	return fs.Read
}

// inTheWay returns the other sessions that hold too much for a token.
func (f *file) inTheWay(n *session, token fspb.Token) (others []*session) {
	for _, h := range f.holders {
		if h.session != n && h.token > tolerated(token) {
			others = append(others, h.session)
		}
	}
	return others
}

// acquire recalls what is in the way of a token, and grants it with the file's attributes.
func (s *Server) acquire(c *Conn, q *fspb.Request) {
	n, f, wanted := c.session, s.file(q.GetFile()), q.GetAcquire()
	defer s.tidy(f)
	if q.GetIfFree() && (f.queue > 0 || f.inTheWay(n, wanted) != nil) {
		s.reply(c, q, &fspb.Reply{})
		return
	}
	if !s.awaitTurn(c, f) {
		return
	}
	r := &fspb.Reply{}
	if s.recall(c, f, wanted) {
		var attr *fspb.Attr
		s.onDisk(func() {
			attr, r.Errno = s.Disk.Stat(f.handle)
			if span := q.GetAlsoRead(); span != nil && r.Errno == fs.OK {
				r.Data = s.Disk.Query(&fspb.Request{File: f.handle, Op: &fspb.Request_Read{Read: span}}).GetData()
			}
		})
		if r.Errno == fs.OK {
			r.Grant = s.grant(n, f, max(wanted, f.tokenOf(n)), attr)
		}
		s.reply(c, q, r)
	}
	f.leave()
}

// recall waits until nobody is in the way of a token. It reports false if the asker's connection has ended.
func (s *Server) recall(asker *Conn, f *file, wanted fspb.Token) bool {
	// A recall is lost with its connection, so each connection gets its own.
	var told []*Conn
	untold := func(other *session) bool { return other.ready() && !slices.Contains(told, other.conn) }
	for !asker.closed {
		others := f.inTheWay(asker.session, wanted)
		if len(others) == 0 {
			return true
		}
		for _, other := range others {
			if untold(other) {
				told = append(told, other.conn)
				s.send(other.conn, &fspb.Reply{Recall: &fspb.Recall{File: f.handle, Keep: tolerated(wanted)}})
			}
		}
		s.Until(func() bool {
			others := f.inTheWay(asker.session, wanted)
			return asker.closed || len(others) == 0 || slices.ContainsFunc(others, untold)
		})
	}
	return false
}

func (s *Server) grant(n *session, f *file, token fspb.Token, attr *fspb.Attr) *fspb.Grant {
	s.grants++
	f.setToken(n, token, s.grants)
	return &fspb.Grant{File: f.handle, Token: token, Number: s.grants, Attr: attr}
}

// release takes a token back. One that has crossed a newer grant does not count: the client then has that grant.
func (s *Server) release(n *session, h fs.Handle, r *fspb.Release) {
	f := s.files[h]
	if f == nil {
		return
	}
	held := f.holder(n)
	if r.GetDiscard() && held.token == fs.Write && len(f.holders) == 1 && f.queue == 0 && s.hidden[h] && s.serving {
		s.unhide(f)
	}
	if held.grant != r.GetGrant() || held.token <= r.GetKeep() {
		return
	}
	if held.token == fs.Write {
		f.dirty = false // the client has flushed it
	}
	f.setToken(n, r.GetKeep(), held.grant)
	s.tidy(f)
}

// tidy forgets a file that nobody holds. If only its hidden link has kept it, it goes.
func (s *Server) tidy(f *file) {
	if len(f.holders) > 0 || len(f.locks) > 0 || f.queue > 0 || s.files[f.handle] != f {
		return
	}
	if !s.hidden[f.handle] || !s.serving {
		delete(s.files, f.handle)
		return
	}
	s.unhide(f)
}

// unhide frees a file whose turn is free. It does not wait.
func (s *Server) unhide(f *file) {
	delete(s.hidden, f.handle)
	f.enter()
	s.unhiding++
	s.Go(func() {
		var errno fs.Errno
		spendable := s.spendable()
		s.onDisk(func() { errno = s.Disk.Unhide(f.handle) })
		s.noteFreed(spendable)
		if isFailure(errno) {
			s.resign(errno)
		}
		s.unhiding--
		delete(s.leaving, f.handle)
		f.leave()
		s.tidy(f)
	})
}

func (s *Server) tidyAll(files []*file) {
	for _, f := range files {
		s.tidy(f)
	}
}
