package server

import (
	"maps"
	"slices"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// maxInspected is how many locks an inspection lists.
const maxInspected = 1000

// waiter is a request that waits for a lock. Waiters are served in the order in which they came.
type waiter struct {
	conn    *Conn
	request *fspb.Request
	lock    *fspb.Lock
}

// owned returns a client's lock as that of its session.
func owned(n *session, l *fspb.Lock) *fspb.Lock {
	return &fspb.Lock{
		Session: n.id, Owner: l.GetOwner(), Flock: l.GetFlock(), Kind: l.GetKind(), Pid: l.GetPid(),
		First: l.GetFirst(), Last: l.GetLast(), Exported: l.GetExported(),
	}
}

func (s *Server) setLock(n *session, f *file, l *fspb.Lock) {
	f.locks = f.locks.With(owned(n, l))
	f.index(n)
}

func (s *Server) blocker(h fs.Handle, l *fspb.Lock) *fspb.Lock {
	if held := s.locksOn(h).Blocker(l); held != nil {
		return held
	}
	return s.reservationAgainst(h, l)
}

func (s *Server) locksOn(h fs.Handle) locks.Table {
	if f := s.files[h]; f != nil {
		return f.locks
	}
	return nil
}

func (s *Server) testLock(c *Conn, q *fspb.Request) {
	s.reply(c, q, &fspb.Reply{Lock: s.blocker(q.GetFile(), owned(c.session, q.GetTestLock()))})
}

// lock sets, changes or releases a lock.
func (s *Server) lock(c *Conn, q *fspb.Request) {
	if !s.admitForExport(c, q) {
		return
	}
	w := &waiter{c, q, owned(c.session, q.GetSetLock().GetLock())}
	switch {
	case s.tryLock(w):
		s.wakeWaiters()
	case !q.GetSetLock().GetWait(), w.lock.GetExported(): // NFS clients poll, and their server has few threads
		s.reply(c, q, &fspb.Reply{Errno: fs.EAGAIN})
	case s.deadlocks(w):
		s.reply(c, q, &fspb.Reply{Errno: fs.EDEADLK})
	default:
		s.waiters = append(s.waiters, w)
	}
}

func (s *Server) tryLock(w *waiter) bool {
	h := w.request.GetFile()
	if s.blocker(h, w.lock) != nil {
		return false
	}
	f := s.file(h)
	s.reserveIfClosed(f, w.lock)
	s.setLock(w.conn.session, f, w.lock)
	s.tidy(f)
	s.reply(w.conn, w.request, &fspb.Reply{})
	return true
}

// wakeWaiters grants what has become free. A grant may free more, if it turns an exclusive lock into a shared one.
func (s *Server) wakeWaiters() {
	for i := 0; i < len(s.waiters); i++ {
		if w := s.waiters[i]; s.blocker(w.request.GetFile(), w.lock) == nil {
			s.waiters = slices.Delete(s.waiters, i, i+1)
			s.tryLock(w)
			i = -1
		}
	}
}

func (s *Server) cancelWaiters(matches func(*waiter) bool, errno fs.Errno) {
	for {
		i := slices.IndexFunc(s.waiters, matches)
		if i < 0 {
			return
		}
		w := s.waiters[i]
		s.waiters = slices.Delete(s.waiters, i, i+1)
		s.reply(w.conn, w.request, &fspb.Reply{Errno: errno})
	}
}

// deadlocks says whether a waiter would wait for itself. Like Linux, it follows ten owners, and ignores flock.
func (s *Server) deadlocks(w *waiter) bool {
	const steps = 10
	if w.lock.GetFlock() {
		return false
	}
	self := locks.OwnerOf(w.lock)
	for range steps {
		owner := locks.OwnerOf(s.blocker(w.request.GetFile(), w.lock))
		if owner == self {
			return true
		}
		i := slices.IndexFunc(s.waiters, func(other *waiter) bool { return locks.OwnerOf(other.lock) == owner })
		if i < 0 {
			break
		}
		w = s.waiters[i]
	}
	return false
}

// inspect lists the locks that are awaited, and then those that are held.
func (s *Server) inspect() *fspb.Inspection {
	var items []*fspb.Inspection_Item
	for _, w := range s.waiters {
		h := w.request.GetFile()
		items = append(items, &fspb.Inspection_Item{File: h, Lock: w.lock, Blocker: s.blocker(h, w.lock)})
	}
	for _, h := range s.reservedFiles() {
		items = append(items, &fspb.Inspection_Item{File: h, Lock: reservation()})
	}
	for _, h := range slices.Sorted(maps.Keys(s.files)) {
		for _, l := range s.files[h].locks {
			items = append(items, &fspb.Inspection_Item{File: h, Lock: l})
		}
	}
	shown := items[:min(len(items), maxInspected)]
	s.onDisk(func() {
		for _, item := range shown {
			item.Path = s.Disk.Path(item.File)
		}
	})
	return &fspb.Inspection{Locks: shown, More: uint64(len(items) - len(shown))}
}
