package client

import (
	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// Nodes that take turns at a file lock it, read its header, change it, and unlock. So the client asks for the token and
// the header together with the lock, and gives the token up with the unlock. A wrong guess costs one request.

// maxEarly is the longest read that comes with a token.
const maxEarly = 16 << 10

// turns is what the client knows of that habit.
type turns struct {
	// takesTurns: another node has changed the file since this one last had its token, which was at lastChange.
	takesTurns bool
	lastChange *fspb.Time
	// firstRead is the first read of the last turn. hasRead: this turn has had one.
	firstRead *fspb.Span
	hasRead   bool
	// early has the bytes of firstRead as they came with the token. A change drops them, as the token's end does.
	early []byte
	// ahead is the flush that the last write has begun for the unlock; nil: none.
	ahead *call
}

// noteTurn follows a grant that has brought the attributes.
func (f *file) noteTurn() {
	f.takesTurns = f.lastChange != nil && !proto.Equal(f.lastChange, f.attr.GetCtime())
	f.hasRead = false
}

// beginTurn follows the request for a lock. It takes the token from nobody: the lock may be somebody else's.
func (c *Client) beginTurn(f *file, l *fspb.Lock) {
	if !f.takesTurns || f.token >= fs.Read || f.acquiring || f.returning {
		return
	}
	wanted := fs.Read
	if l.GetKind() == locks.Exclusive {
		wanted = fs.Write
	}
	q := &fspb.Request{File: f.handle, IfFree: true, AlsoRead: f.firstRead, Op: &fspb.Request_Acquire{Acquire: wanted}}
	f.acquiring = true
	f.users++
	c.start(&call{request: q, then: func(r *fspb.Reply) {
		if len(r.GetData()) > 0 && f.firstRead == q.AlsoRead {
			f.early = r.GetData()
		}
		f.acquiring = false
		c.done(f)
	}})
}

// flushAhead begins the flush that the unlock will need. It runs while the program comes to its unlock.
func (c *Client) flushAhead(f *file) {
	f.ahead = c.beginFlush([]*file{f}, &fspb.Flush{Files: []fs.Handle{f.handle}, DataOnly: f.keepsOnlyWrites()})
}

// awaitFlushAhead only saves a second flush: the caller flushes whatever is still kept.
func (c *Client) awaitFlushAhead(f *file) {
	if k := f.ahead; k != nil {
		f.ahead = nil
		c.Until(func() bool { return k.reply != nil })
	}
}

// readEarly returns the answer to a read, if that has come with the token. The caller has pinned the token.
func (f *file) readEarly(span *fspb.Span) (data []byte) {
	if proto.Equal(span, f.firstRead) {
		data = f.early
	}
	if !f.hasRead {
		f.firstRead, f.hasRead = nil, true
		if span.GetLength() <= maxEarly {
			f.firstRead = span
		}
	}
	f.early = nil
	return data
}
