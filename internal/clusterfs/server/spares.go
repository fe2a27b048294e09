package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// makeSpares gives a session files for its next creates. Like deleted files, they go when nobody holds them.
func (s *Server) makeSpares(n *session, wanted *fspb.Spares) *fspb.Reply {
	r := &fspb.Reply{}
	var made []fs.Handle
	var attrs []*fspb.Attr
	s.onDisk(func() {
		made, r.Errno = s.Disk.MakeSpares(wanted)
		for i := 0; i < len(made) && r.Errno == fs.OK; i++ {
			var attr *fspb.Attr
			attr, r.Errno = s.Disk.Stat(made[i])
			attrs = append(attrs, attr)
		}
	})
	for i, h := range made {
		s.hidden[h] = true
		if r.Errno == fs.OK {
			r.Spares = append(r.Spares, s.grant(n, s.file(h), fs.Write, attrs[i]))
		} else {
			s.tidy(s.file(h))
		}
	}
	return r
}
