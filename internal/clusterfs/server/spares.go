package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// makeSpares gives a session files for its next creates. Like deleted files, they go when nobody holds them.
func (s *Server) makeSpares(c *Conn, wanted *fspb.Spares) *fspb.Reply {
	return s.makeHidden(c, wanted.GetCount(), func() ([]fs.Handle, fs.Errno) { return s.Disk.MakeSpares(wanted) })
}

// makeUnnamed is O_TMPFILE.
func (s *Server) makeUnnamed(c *Conn, dir fs.Handle, create *fspb.Create) *fspb.Reply {
	return s.makeHidden(c, 1, func() ([]fs.Handle, fs.Errno) {
		h, errno := s.Disk.MakeUnnamed(dir, create)
		if h == 0 {
			return nil, errno
		}
		return []fs.Handle{h}, errno
	})
}

// makeHidden grants the write tokens of new files without names.
func (s *Server) makeHidden(c *Conn, count uint32, create func() ([]fs.Handle, fs.Errno)) *fspb.Reply {
	const inodeCost = 4 << 10
	cost := int64(count) * inodeCost
	defer s.spend(cost)
	if !s.admit(c, nil, cost) {
		return &fspb.Reply{Errno: fs.ESHUTDOWN}
	}
	r := &fspb.Reply{}
	var made []fs.Handle
	var attrs []*fspb.Attr
	s.onDisk(func() {
		made, r.Errno = create()
		for i := 0; i < len(made) && r.Errno == fs.OK; i++ {
			var attr *fspb.Attr
			attr, r.Errno = s.Disk.Stat(made[i])
			attrs = append(attrs, attr)
		}
	})
	for i, h := range made {
		s.hidden[h] = true
		if r.Errno == fs.OK {
			r.Spares = append(r.Spares, s.grant(c.session, s.file(h), fs.Write, attrs[i]))
		} else {
			s.tidy(s.file(h))
		}
	}
	return r
}
