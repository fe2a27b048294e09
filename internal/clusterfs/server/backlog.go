package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// backlog has the changes that a client has written behind. It did not wait for one before it made the next, so the
// server keeps their order.
type backlog struct {
	queue             []*fspb.Request
	enqueued, applied uint64
	working           bool
}

func (b *backlog) enqueue(q *fspb.Request) {
	b.queue = append(b.queue, q)
	b.enqueued++
}

// startBacklog follows the last message of a batch, so that the replies travel together too.
func (s *Server) startBacklog(c *Conn) {
	if c.working || len(c.queue) == 0 {
		return
	}
	c.working = true
	c.session.running++
	s.backlogs++
	s.Go(func() {
		s.workOff(c)
		c.working = false
		s.backlogs--
		c.session.running--
	})
}

func (s *Server) workOff(c *Conn) {
	for len(c.queue) > 0 {
		q := c.queue[0]
		c.queue[0], c.queue = nil, c.queue[1:]
		r := s.change(c, q.GetChange(), q.GetData())
		r.More = q.GetMore() && len(c.queue) > 0
		s.reply(c, q, r)
		c.applied++
	}
}

// supersedes says whether the next change will bring a file's attributes, so that the reply to this one needs none.
func (b *backlog) supersedes(c *fspb.Change) bool {
	return c.GetBehind() && !fs.ChangesNames(c) && len(b.queue) > 0 && b.queue[0].GetChange().GetFile() == c.GetFile()
}
