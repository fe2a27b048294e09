package server

import "github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"

// backlog has the changes that a client has written behind. It did not wait for one before it made the next, so the
// server keeps their order.
type backlog struct {
	queue             []*fspb.Request
	enqueued, applied uint64
}

func (s *Server) enqueue(c *Conn, q *fspb.Request) {
	idle := c.applied == c.enqueued
	c.queue = append(c.queue, q)
	c.enqueued++
	if !idle {
		return
	}
	c.session.running++
	s.backlogs++
	s.Go(func() {
		s.workOff(c)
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
