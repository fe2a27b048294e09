package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// quota sets a limit only when all earlier changes are durable. The next server would refuse their repetition.
func (s *Server) quota(c *Conn, q *fspb.Request) (r *fspb.Reply) {
	if limit := q.GetQuota(); limit.GetMaxBytes() != 0 || limit.GetMaxFiles() != 0 {
		defer s.Resume()
		if errno := s.hold(c); errno != fs.OK {
			return &fspb.Reply{Errno: errno}
		}
	}
	s.onDisk(func() { r = s.Disk.Query(q) })
	s.measure()
	return r
}
