// Package server is the core of a cluster file system's server. It grants tokens and locks, and carries requests out
// on a [Disk]. It stores nothing of its own: the clients tell a new server what they hold.
//
//	S1  A write token excludes the read and write tokens of all other sessions.
//	S2  A token or lock leaves a session only by its word, or when the cluster has ended the session.
//	S3  No new work begins before each session has repeated its changes or has ended.
//	S4  A change of names is durable before its reply, unless the client can repeat it after later ones.
//	S5  Nothing is sent without a lease, nor after an I/O error.
//	S6  The requests of a session's former connection have ended before those of the next one begin.
//	S7  A session that has seen a later state of the volume is not served: its cache and its changes do not fit.
//	S8  An NFS client gets a lock only on a file that the volume lists. If the lock goes without the client's word, no
//	    program gets one on that file until the client has reclaimed it, or never can.
//	S9  A change that was written behind finds room, and comes before each hold and each later request of its client.
package server

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Patience with a session that has no connection. Then the server asks the cluster to end it.
const Patience = 10 * time.Second

// ageEvery is the least time between two rises of the age. No restore is done as quickly as that.
const ageEvery = 100 * time.Millisecond

// ErrRestored: the volume is older than what a client has seen of it.
var ErrRestored = errors.New("the volume has gone back to an earlier state")

// Link sends replies to one client, in order. It never waits.
type Link interface {
	Send(*fspb.Reply)
	Close()
}

// Config of a server.
type Config struct {
	fs.Runtime
	Disk Disk
	// Number of this start, from the cluster's log.
	Number uint64
	// Age is the one that the disk has.
	Age uint64
	// Export is the record that the disk has; nil: none. SetExport replaces it durably, or removes it.
	Export    *fspb.ExportRecord
	SetExport func(*fspb.ExportRecord) fs.Errno
	// Expel asks the cluster to end a session. It must not wait.
	Expel func(session uint64)
	// Resign tells that this server has given up, with ErrRestored if no other could go on either. It must not wait.
	Resign func(why error)
}

// Server of one file system. Its runtime makes all calls.
type Server struct {
	Config
	sessions map[uint64]*session
	// newest is the highest number that the cluster is known to have given to a session.
	newest uint64
	files  map[fs.Handle]*file
	// hidden are the files that only a hidden link keeps.
	hidden  map[fs.Handle]bool
	waiters []*waiter
	grants  uint64
	// serving: the recovery is over.
	serving bool
	stopped bool
	// changed: since the age last rose.
	changed bool
	// working counts the calls of the disk that are under way.
	working int
	// holds counts the snapshots that new changes wait for, and changing the changes that are under way.
	holds, changing int
	export          export

	space
	freed
}

type session struct {
	id   uint64
	conn *Conn
	// lostAt is since when it has had no connection.
	lostAt time.Duration
	// running counts its requests.
	running   int
	recovered bool
	ended     bool
	credit    creditState
	// files on which it has a token or lock.
	files map[fs.Handle]*file
}

// Conn is one connection of a client.
type Conn struct {
	link    Link
	session *session
	// greeted: the server has taken in its Hello.
	greeted bool
	closed  bool
	version uint32
	backlog
	closeQuestions
}

// ready says whether the session can take a recall.
func (n *session) ready() bool { return n.conn != nil && n.conn.greeted }

// New starts a server for the sessions that the cluster lists. The disk names its hidden files.
func New(c Config, sessions []uint64, hidden []fs.Handle) *Server {
	s := &Server{
		Config: c, sessions: map[uint64]*session{}, files: map[fs.Handle]*file{}, hidden: map[fs.Handle]bool{},
	}
	for _, h := range hidden {
		s.hidden[h] = true
	}
	s.resumeExport()
	s.SetSessions(sessions)
	s.Go(s.recover)
	s.Go(s.watchSessions)
	s.Go(s.raiseAge)
	return s
}

// Serving says whether the recovery is over.
func (s *Server) Serving() bool { return s.serving }

// SetSessions tells which sessions the cluster lists now.
func (s *Server) SetSessions(ids []uint64) {
	known := s.newest
	for _, id := range ids {
		if id > known {
			s.sessions[id] = &session{id: id, lostAt: s.Now(), files: map[fs.Handle]*file{}}
			s.newest = max(s.newest, id)
		}
	}
	for _, n := range s.sortedSessions() {
		if !n.ended && !slices.Contains(ids, n.id) {
			n.ended = true
			s.Disconnect(n.conn)
			s.Go(func() { s.end(n) })
		}
	}
}

func (s *Server) sortedSessions() (list []*session) {
	for _, id := range slices.Sorted(maps.Keys(s.sessions)) {
		list = append(list, s.sessions[id])
	}
	return list
}

// end takes all from a session. Nobody will repeat its changes, so they become durable before others see them.
func (s *Server) end(n *session) {
	s.Until(func() bool { return n.running == 0 })
	var dirty []fs.Handle
	for _, h := range slices.Sorted(maps.Keys(n.files)) {
		if n.files[h].tokenOf(n) == fs.Write && n.files[h].dirty {
			dirty = append(dirty, h)
		}
	}
	if len(dirty) > 0 {
		if errno := s.flush(dirty, false); isFailure(errno) {
			s.resign(errno)
			return
		}
	}
	s.tidyAll(s.strip(n))
	delete(s.sessions, n.id)
	s.wakeWaiters()
}

// strip takes a session's tokens and locks away, and returns their files.
func (s *Server) strip(n *session) (files []*file) {
	for _, h := range slices.Sorted(maps.Keys(n.files)) {
		f := n.files[h]
		f.setToken(n, fs.None, 0)
		s.reserveIfExported(f, func(l *fspb.Lock) bool { return l.GetSession() == n.id })
		f.locks = f.locks.Without(n.id)
		files = append(files, f)
	}
	clear(n.files)
	return files
}

func (s *Server) recover() {
	s.Until(func() bool {
		for _, n := range s.sessions {
			if !n.recovered {
				return false
			}
		}
		return true
	})
	for _, h := range slices.Sorted(maps.Keys(s.hidden)) {
		s.unhideIfNamed(h)
	}
	s.serving = true
	for _, h := range slices.Sorted(maps.Keys(s.hidden)) {
		s.tidy(s.file(h))
	}
}

// unhideIfNamed is for a file whose unlink was lost with its node and the server, and whose hidden link was not.
func (s *Server) unhideIfNamed(h fs.Handle) {
	attr, errno := s.stat(h)
	if errno == fs.OK && attr.GetLinks() > 0 {
		delete(s.hidden, h)
		s.onDisk(func() { errno = s.Disk.Unhide(h) })
	}
	if isFailure(errno) {
		s.resign(errno)
	}
}

// watchSessions has the cluster end those that hold the others up. A timer alone takes nothing away.
func (s *Server) watchSessions() {
	for !s.stopped {
		fs.Sleep(s, time.Second)
		for _, n := range s.sortedSessions() {
			if n.conn == nil && !n.ended && !s.stopped && s.Now()-n.lostAt >= Patience {
				s.Expel(n.id)
			}
		}
	}
}

// raiseAge marks the volume after changes, and tells the clients once that is durable.
func (s *Server) raiseAge() {
	for {
		s.Until(func() bool { return s.changed })
		s.changed = false
		var errno fs.Errno
		s.onDisk(func() { errno = s.Disk.SetAge(s.Age + 1) })
		if errno == fs.OK { // else a request will meet the error
			s.Age++
			for _, n := range s.sortedSessions() {
				if n.ready() {
					s.send(n.conn, &fspb.Reply{Age: s.Age})
				}
			}
		}
		fs.Sleep(s, ageEvery)
	}
}

// Connect tells of a new connection.
func (s *Server) Connect(link Link) *Conn { return &Conn{link: link} }

// Disconnect ends a connection. The session keeps what it holds.
func (s *Server) Disconnect(c *Conn) {
	if c == nil || c.closed {
		return
	}
	c.closed = true
	c.link.Close()
	if n := c.session; n != nil && n.conn == c {
		n.conn, n.lostAt = nil, s.Now()
	}
	s.cancelWaiters(func(w *waiter) bool { return w.conn == c }, fs.ESHUTDOWN)
}

// hello gives a session its new connection, and takes its word for what it holds.
func (s *Server) hello(c *Conn, q *fspb.Request) {
	hello := q.GetHello()
	s.Until(func() bool { return hello.GetSession() <= s.newest || c.closed })
	n := s.sessions[hello.GetSession()]
	if c.closed || c.session != nil || n == nil || n.ended || hello.GetServer() != s.Number {
		s.Disconnect(c)
		return
	}
	if hello.GetAge() > s.Age {
		s.giveUp(ErrRestored)
		return
	}
	s.Disconnect(n.conn)
	c.session, n.conn = n, c
	s.Until(func() bool { return n.running == 0 || c.closed })
	if c.closed {
		return
	}
	before := s.strip(n)
	byToken := [][]fs.Handle{fs.Open: hello.GetOpen(), fs.Read: hello.GetRead(), fs.Write: hello.GetWrite()}
	for token, files := range byToken {
		for _, h := range files {
			s.file(h).setToken(n, fspb.Token(token), 0)
		}
	}
	for _, held := range hello.GetLocks() {
		for _, l := range held.GetLocks() {
			s.setLock(n, s.file(held.GetFile()), l)
		}
	}
	c.greeted, c.version = true, hello.GetVersion()
	n.credit = repeating
	s.reply(c, q, &fspb.Reply{Age: s.Age, Version: fs.Version})
	s.tidyAll(before)
	s.wakeWaiters()
}

// Stop ends the service, and waits until the disk is idle.
func (s *Server) Stop() {
	s.stopped = true
	for _, n := range s.sortedSessions() {
		s.Disconnect(n.conn)
	}
	s.Until(func() bool { return s.working == 0 })
}

func (s *Server) resign(errno fs.Errno) {
	s.giveUp(fmt.Errorf("XFS has answered with error %d", errno))
}

func (s *Server) giveUp(why error) {
	if !s.stopped {
		s.stopped = true
		s.Resign(why)
	}
}

// send a message, unless the connection or the service has ended. It does not wait, so that a grant and the recall
// after it stay in order. A server without a lease drops the connection: the client asks again.
func (s *Server) send(c *Conn, r *fspb.Reply) {
	switch {
	case c.closed || s.stopped:
	case s.Lease() <= 0:
		s.Disconnect(c)
	default:
		c.link.Send(r)
	}
}

// reply to a request. The first I/O error of a request ends this server, since another node may have a working disk.
func (s *Server) reply(c *Conn, q *fspb.Request, r *fspb.Reply) {
	if isFailure(r.GetErrno()) && !q.GetAfterFailure() {
		s.send(c, &fspb.Reply{Id: q.GetId(), Resigned: true})
		s.resign(r.GetErrno())
		return
	}
	r.Id = q.GetId()
	s.send(c, r)
}

// isFailure says whether an error is the disk's, and not the request's.
func isFailure(errno fs.Errno) bool {
	return errno == fs.EIO || errno == fs.EUCLEAN || errno == fs.EBADMSG || errno == fs.EROFS
}
