package server

import (
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// An NFS client keeps a lock that its server has lost, and reclaims it from the next. Meanwhile the file is reserved.

const (
	// maxListed files fit into an extended attribute.
	maxListed = 8000
	// listedFor so long after its last lock was asked for, a file's next lock does not wait for the disks.
	listedFor = 10 * time.Second
)

// listedFile is one on which NFS clients may have locks.
type listedFile struct {
	// version is the first of the record that has it.
	version uint64
	// loss is the number of its reservation; 0: it has none.
	loss   uint64
	usedAt time.Duration
}

// reservation stands for the locks that may be reclaimed.
func reservation() *fspb.Lock {
	return &fspb.Lock{Kind: locks.Exclusive, Last: locks.End, Exported: true}
}

// reservationAgainst returns nil unless a reservation is in a lock's way. An owner may keep or weaken what it has.
func (s *Server) reservationAgainst(h fs.Handle, l *fspb.Lock) *fspb.Lock {
	f := s.export.files[h]
	if f == nil || f.loss == 0 || l.GetExported() || !locks.Excludes(reservation(), l) {
		return nil
	}
	weaker := func(held *fspb.Lock) bool { return held.GetKind() < l.GetKind() }
	if slices.DeleteFunc(slices.Clone(s.locksOn(h)), weaker).Covers(l) {
		return nil
	}
	return reservation()
}

func (s *Server) reserve(h fs.Handle) {
	s.export.losses++
	s.export.files[h].loss = s.export.losses
}

// reserveIfExported is for locks that are about to go.
func (s *Server) reserveIfExported(f *file, goes func(*fspb.Lock) bool) {
	lost := func(l *fspb.Lock) bool { return l.GetExported() && goes(l) }
	if s.export.files[f.handle] != nil && slices.ContainsFunc(f.locks, lost) {
		s.reserve(f.handle)
	}
}

// reserveIfClosed tells a client's unlock from the close by which a stopping NFS server drops its locks.
func (s *Server) reserveIfClosed(f *file, set *fspb.Lock) {
	if !set.GetExported() {
		s.reserveIfExported(f, func(l *fspb.Lock) bool { return locks.OwnerOf(l) == locks.OwnerOf(set) })
	}
}

func (s *Server) reservedFiles() (reserved []fs.Handle) {
	for h, f := range s.export.files {
		if f.loss != 0 {
			reserved = append(reserved, h)
		}
	}
	slices.Sort(reserved)
	return reserved
}

func (s *Server) hasExportedLock(h fs.Handle) bool {
	return slices.ContainsFunc(s.locksOn(h), (*fspb.Lock).GetExported)
}

// admitForExport says whether a request for a lock may go on now (S8). If not, it answers or repeats the request.
func (s *Server) admitForExport(c *Conn, q *fspb.Request) bool {
	if l := q.GetSetLock().GetLock(); !l.GetExported() || l.GetKind() == locks.Unlock {
		return true
	}
	if c.session.id != s.exporter() || !s.list(q.GetFile()) {
		s.reply(c, q, &fspb.Reply{Errno: fs.ENOLCK})
		return false
	}
	version := s.export.files[q.GetFile()].version
	if version <= s.export.stored {
		return true
	}
	s.Go(func() {
		if errno := s.storeExport(version); errno != fs.OK {
			s.reply(c, q, &fspb.Reply{Errno: errno})
		} else if !c.closed {
			s.lock(c, q)
		}
	})
	return false
}

// list puts a file into the record, and reports false if that is full.
func (s *Server) list(h fs.Handle) bool {
	e := &s.export
	if e.files[h] == nil {
		if len(e.files) >= maxListed {
			s.unlistIdle(0)
		}
		if len(e.files) >= maxListed {
			return false
		}
		e.version++
		e.files[h] = &listedFile{version: e.version}
	}
	e.files[h].usedAt = s.Now()
	return true
}

// unlistIdle takes the files out of the record on which no client has a lock, nor has asked for one for some time.
func (s *Server) unlistIdle(idle time.Duration) {
	for h, f := range s.export.files {
		if f.loss == 0 && s.Now()-f.usedAt >= idle && !s.hasExportedLock(h) {
			delete(s.export.files, h)
			s.export.version++
		}
	}
}
