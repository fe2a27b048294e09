package client

import (
	"time"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Under a credit, the client answers a small change as soon as it has stored it. The write token keeps other nodes from
// seeing the difference, and the server has promised the space.

const (
	// maxBehind is the longest such write. Other requests wait for these, and longer ones gain little.
	maxBehind = 128 << 10
	// Changes travel together, but wait no longer than batchTime, or for more than batchSize others.
	batchTime = 5 * time.Millisecond
	batchSize = 64
)

type writeBehind struct {
	credit bool
	// borrowed and repaid add up the costs of the changes that were written behind, and of those that have a reply.
	borrowed, repaid int64
	unsent           []*fspb.Request
	// sendDue: a timer will send them.
	sendDue bool
}

// mayWriteBehind says whether a change of pinned files can't fail, and has a result that the client can work out.
func (c *Client) mayWriteBehind(what *fspb.Change, data []byte) bool {
	const safeSize = 1 << 44 // far below XFS's limit
	if !c.credit || fs.NeedsFlush(what) || c.borrowed-c.repaid+fs.Cost(what, data) > fs.Credit {
		return false
	}
	for _, h := range fs.FilesOf(what) {
		if f := c.files[h]; !f.attr.GetPlain() || f.broken != 0 || hasPrivileges(f.attr) {
			return false
		}
	}
	switch k := what.GetKind().(type) {
	case *fspb.Change_Write:
		return len(data) <= maxBehind && k.Write < safeSize
	case *fspb.Change_SetAttr:
		return k.SetAttr.GetSize() < safeSize
	case *fspb.Change_Create:
		return string(k.Create.GetName()) != fs.HiddenName
	case *fspb.Change_Remove:
		return k.Remove.GetInUse() && fs.IsRegular(c.files[k.Remove.GetVictim()].attr)
	}
	return false
}

// answerEarly gives a stored change its outcome, and sends it soon.
func (c *Client) answerEarly(ch *change) {
	ch.owed = fs.Cost(ch.change(), ch.Data)
	c.borrowed += ch.owed
	for _, f := range ch.files {
		f.unanswered++
	}
	changed := ch.files[len(ch.files)-1]
	changed.setAttr(attrAfter(changed.attr, ch.change(), len(ch.Data)))
	c.setOutcome(ch, &fspb.Outcome{Count: uint64(len(ch.Data))})
	c.sendSoon(c.callOf(ch))
}

// attrAfter works out all attributes but the times and blocks, which only XFS knows.
func attrAfter(before *fspb.Attr, what *fspb.Change, length int) *fspb.Attr {
	a := proto.CloneOf(before)
	switch k := what.GetKind().(type) {
	case *fspb.Change_Write:
		if length > 0 {
			a.Size = max(a.Size, k.Write+uint64(length))
		}
	case *fspb.Change_SetAttr:
		setIfGiven(&a.Size, k.SetAttr.Size)
		setIfGiven(&a.Uid, k.SetAttr.Uid)
		setIfGiven(&a.Gid, k.SetAttr.Gid)
		if mode := k.SetAttr.Mode; mode != nil {
			a.Mode = a.Mode&fs.TypeMask | *mode&^fs.TypeMask
		}
	case *fspb.Change_Create:
		a.Mode = k.Create.GetMode() &^ (k.Create.GetUmask() & 0o777)
		a.Links = 1
	case *fspb.Change_Remove:
		a.Links--
	}
	return a
}

func setIfGiven[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// repay follows the reply to a change.
func (c *Client) repay(ch *change) {
	if ch.owed == 0 {
		return
	}
	c.repaid += ch.owed
	ch.owed = 0
	for _, f := range ch.files {
		f.unanswered--
		f.creator = nil
		c.discardIfUnused(f)
	}
}

// sendSoon sends a change together with those that follow.
func (c *Client) sendSoon(k *call) {
	c.register(k)
	c.unsent = append(c.unsent, k.request)
	if len(c.unsent) >= batchSize {
		c.sendUnsent()
	} else if !c.sendDue {
		c.sendDue = true
		c.After(batchTime, func() {
			c.sendDue = false
			c.sendUnsent()
		})
	}
}

// send a request after all changes before it.
func (c *Client) send(q *fspb.Request) {
	c.unsent = append(c.unsent, q)
	c.sendUnsent()
}

func (c *Client) sendUnsent() {
	for i, q := range c.unsent {
		q.More = i < len(c.unsent)-1
		c.conn.link.Send(q)
	}
	clear(c.unsent)
	c.unsent = c.unsent[:0]
}

// awaitAnswers waits until the attributes of a pinned file are the server's.
func (c *Client) awaitAnswers(f *file) {
	if f.unanswered > 0 {
		c.sendUnsent()
		c.Until(func() bool { return f.unanswered == 0 })
	}
}

// ExpectCheck tells which thread has created a file by an open. Linux asks for the attributes once more within that
// call, but only to check the rights.
func (c *Client) ExpectCheck(h fs.Handle, thread uint32) {
	if f := c.files[h]; f != nil && f.unanswered > 0 {
		f.creator = &thread
	}
}

// IsExpectedCheck says once that a request for attributes needs no times, so that [Client.PlainAttr] will do.
func (c *Client) IsExpectedCheck(h fs.Handle, thread uint32) bool {
	f := c.files[h]
	if f == nil || f.creator == nil || *f.creator != thread {
		return false
	}
	f.creator = nil
	return true
}

// awaitAllAnswers waits until the server has all that was written behind until now.
func (c *Client) awaitAllAnswers() {
	borrowed := c.borrowed
	c.sendUnsent()
	c.Until(func() bool { return c.repaid >= borrowed })
}

// returnCredit does not wait.
func (c *Client) returnCredit() {
	if !c.credit {
		return
	}
	c.credit = false
	conn := c.conn
	c.Go(func() {
		c.awaitAllAnswers()
		c.flushTruncated()
		if conn.stage != closed {
			c.send(&fspb.Request{Op: &fspb.Request_ReturnCredit{ReturnCredit: &fspb.Empty{}}})
		}
	})
}
