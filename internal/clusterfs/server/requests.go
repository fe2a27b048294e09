package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Receive takes the next request of a connection. It does not wait.
func (s *Server) Receive(c *Conn, q *fspb.Request) {
	n := c.session
	switch {
	case c.closed || s.stopped:
		return
	case q.GetHello() != nil:
		s.Go(func() { s.hello(c, q) })
		return
	case !c.greeted:
		s.Disconnect(c)
		return
	}
	switch op := q.GetOp().(type) {
	case *fspb.Request_Release:
		s.release(n, q.GetFile(), op.Release)
	case *fspb.Request_Cancel:
		s.cancelWaiters(func(w *waiter) bool { return w.conn == c && w.request.GetId() == op.Cancel }, fs.EINTR)
	case *fspb.Request_SetLock:
		s.lock(c, q)
	case *fspb.Request_TestLock:
		s.testLock(c, q)
	case *fspb.Request_ClosesFinished:
		delete(c.unanswered, op.ClosesFinished)
	case *fspb.Request_ReturnCredit:
		n.credit = noCredit
	default:
		s.begin(c, q)
	}
	if !q.GetMore() {
		s.startBacklog(c)
	}
}

// begin a request that may wait.
func (s *Server) begin(c *Conn, q *fspb.Request) {
	if q.GetChange().GetBehind() {
		c.enqueue(q)
		return
	}
	earlier := c.enqueued
	c.session.running++
	s.Go(func() {
		s.Until(func() bool { return c.applied >= earlier }) // S9
		s.carryOut(c, q)
		c.session.running--
	})
}

// IsQuick says whether a request is likely to be done before another thread would have woken for it.
func (s *Server) IsQuick(q *fspb.Request) bool {
	const small = 16 << 10
	if s.backlogs > 0 { // it may have to wait for them
		return false
	}
	if q.GetIfFree() { // it waits for no recall, and the file's last user has just left it in the cache
		return true
	}
	_, writes := q.GetChange().GetKind().(*fspb.Change_Write)
	return writes && !q.GetChange().GetFlush() && len(q.GetData()) <= small && s.holds == 0 && s.admitsAtOnce()
}

// carryOut a request that may wait. A client sends only repeated changes until it has the reply to Recovered.
func (s *Server) carryOut(c *Conn, q *fspb.Request) {
	switch op := q.GetOp().(type) {
	case *fspb.Request_Recovered:
		c.session.recovered = true
		c.session.credit = noCredit
		s.Until(func() bool { return s.serving || c.closed })
		s.reply(c, q, &fspb.Reply{})
		s.retellDeletions(c.session)
	case *fspb.Request_Acquire:
		s.acquire(c, q)
	case *fspb.Request_Lookup:
		s.lookup(c, q)
	case *fspb.Request_Change:
		r := s.change(c, op.Change, q.GetData())
		r.Credit = s.offerCredit(c)
		s.reply(c, q, r)
	case *fspb.Request_FinishCloses:
		s.finishCloses(c, q.GetFile())
		s.reply(c, q, &fspb.Reply{})
	case *fspb.Request_Unnamed:
		s.reply(c, q, s.makeUnnamed(c, q.GetFile(), op.Unnamed))
	case *fspb.Request_Flush:
		s.reply(c, q, &fspb.Reply{Errno: s.flush(op.Flush.GetFiles(), op.Flush.GetDataOnly())})
	case *fspb.Request_Spares:
		s.reply(c, q, s.makeSpares(c, op.Spares))
	case *fspb.Request_Quota:
		s.reply(c, q, s.quota(c, q))
	case *fspb.Request_Export:
		s.reply(c, q, s.stepExport(c.session, op.Export))
	case *fspb.Request_Inspect:
		s.reply(c, q, &fspb.Reply{Inspection: s.inspect()})
	default:
		var r *fspb.Reply
		s.onDisk(func() { r = s.Disk.Query(q) })
		s.reply(c, q, r)
	}
}

// lookup finds a name. The client will want the file's attributes next, so it gets a token if nobody has to be asked.
func (s *Server) lookup(c *Conn, q *fspb.Request) {
	r, n := &fspb.Reply{}, c.session
	s.onDisk(func() { r.File, r.Errno = s.Disk.Lookup(q.GetFile(), q.GetLookup()) })
	if r.Errno != fs.OK {
		s.reply(c, q, r)
		return
	}
	f := s.file(r.File)
	if f.queue == 0 && f.tokenOf(n) < fs.Read && f.inTheWay(n, fs.Read) == nil {
		f.enter()
		if attr, errno := s.stat(f.handle); errno == fs.OK {
			r.Grant = s.grant(n, f, fs.Read, attr)
		}
		f.leave()
	}
	if f.tokenOf(n) == fs.None {
		r.Grant = s.grant(n, f, fs.Open, nil)
	}
	s.reply(c, q, r)
}
