package client

import (
	"maps"
	"slices"
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// failureMemory is how long the next server answers I/O errors of a file over which one has resigned. So a bad block
// does not move the server at each read.
const failureMemory = time.Minute

// Link sends requests to one server, in order. It never waits.
type Link interface {
	Send(*fspb.Request)
	Close()
}

// Conn is one connection to a server.
type Conn struct {
	link  Link
	stage stage
}

type stage uint8

const (
	connected stage = iota
	greeting        // Hello is on its way
	repeating       // the server knows what the session holds
	serving
	closed
)

// call is a request that awaits its reply.
type call struct {
	request *fspb.Request
	reply   *fspb.Reply
	// file learns of a server's resignation. May be nil.
	file *file
	// once: the request belongs to one connection. Others go to the next.
	once bool
	// then takes in the reply before any later message. May be nil.
	then func(*fspb.Reply)
}

func (c *Client) ready() bool { return c.conn != nil && c.conn.stage == serving }

// Connected says whether a server takes requests.
func (c *Client) Connected() bool { return c.ready() }

// Connect gives the client a connection to the server of a number. It replaces the one before.
func (c *Client) Connect(link Link, server uint64) *Conn {
	c.Disconnect(c.conn)
	conn := &Conn{link: link}
	c.conn = conn
	c.Go(func() { c.recover(conn, server) })
	return conn
}

// Disconnect ends a connection. Requests wait for the next one.
func (c *Client) Disconnect(conn *Conn) {
	if conn == nil || conn.stage == closed {
		return
	}
	conn.stage = closed
	conn.link.Close()
	c.conn = nil
	c.credit, c.unsent = false, nil
	maps.DeleteFunc(c.calls, func(_ uint64, k *call) bool { return k.once })
}

// recover tells a server what the session holds, and repeats its changes. Then it sends the requests that wait.
func (c *Client) recover(conn *Conn, server uint64) {
	if left := c.quietUntil - c.Now(); left > 0 {
		fs.Sleep(c, left)
	}
	if conn.stage == closed {
		return
	}
	conn.stage = greeting
	hello := &call{request: &fspb.Request{Op: &fspb.Request_Hello{Hello: c.hello(server)}}}
	if !c.exchange(conn, hello) {
		return
	}
	conn.stage, c.version = repeating, hello.reply.GetVersion()
	for _, number := range slices.Sorted(maps.Keys(c.kept)) {
		if ch := c.kept[number]; ch != nil && !c.repeat(conn, ch) {
			return
		}
	}
	if !c.exchange(conn, &call{request: &fspb.Request{Op: &fspb.Request_Recovered{Recovered: &fspb.Empty{}}}}) {
		return
	}
	conn.stage, c.resuming = serving, false
	for _, id := range slices.Sorted(maps.Keys(c.calls)) {
		conn.link.Send(c.calls[id].request)
	}
	c.recheckDirectories()
}

// repeat a change, and report whether the connection still lasts.
func (c *Client) repeat(conn *Conn, ch *change) bool {
	k := c.callOf(ch)
	if !ch.change().GetBehind() || c.version < fs.Version {
		return c.exchange(conn, k)
	}
	c.sendSoon(k) // the server keeps the order
	return true
}

func (c *Client) hello(server uint64) *fspb.Hello {
	hello := &fspb.Hello{Session: c.Session, Server: server, Age: c.age, Version: fs.Version}
	for _, f := range c.sortedFiles() {
		f.grant = 0
		switch f.token {
		case fs.Open:
			hello.Open = append(hello.Open, f.handle)
		case fs.Read:
			hello.Read = append(hello.Read, f.handle)
		case fs.Write:
			hello.Write = append(hello.Write, f.handle)
		}
		for _, o := range f.owners {
			hello.Locks = append(hello.Locks, o.record())
		}
	}
	return hello
}

// exchange sends a request on one connection, and reports whether that has outlived the reply.
func (c *Client) exchange(conn *Conn, k *call) bool {
	k.once = true
	c.register(k)
	c.send(k.request)
	c.Until(func() bool { return k.reply != nil || conn.stage == closed })
	return conn.stage != closed
}

func (c *Client) register(k *call) {
	c.lastID++
	k.request.Id = c.lastID
	if k.file != nil {
		k.request.AfterFailure = c.Now() < k.file.failingUntil
	}
	c.calls[c.lastID] = k
}

// start sends a request, now or when there is a server.
func (c *Client) start(k *call) {
	c.register(k)
	if c.ready() {
		c.send(k.request)
	}
}

// call waits for the reply to a request about a file, or about none.
func (c *Client) call(f *file, q *fspb.Request) *fspb.Reply {
	k := &call{request: q, file: f}
	if f != nil {
		q.File = f.handle
	}
	c.start(k)
	c.Until(func() bool { return k.reply != nil })
	return k.reply
}

// callNew is call for a request of version 2. An older server would not answer, so then the reply is ENOSYS.
func (c *Client) callNew(k *call) *fspb.Reply {
	for k.reply == nil {
		c.Until(c.ready)
		if c.version < fs.Version {
			return &fspb.Reply{Errno: fs.ENOSYS}
		}
		c.exchange(c.conn, k)
	}
	return k.reply
}

// Receive takes the next message of a connection. It does not wait.
func (c *Client) Receive(conn *Conn, r *fspb.Reply) {
	if conn.stage == closed {
		return
	}
	c.age = max(c.age, r.GetAge())
	if recall := r.GetRecall(); recall != nil {
		if f := c.files[recall.GetFile()]; f != nil {
			c.giveUpSoon(f, recall.GetKeep())
		}
		return
	}
	if notice := r.GetNotice(); notice != nil {
		c.takeNotice(conn, notice)
		return
	}
	c.credit = c.credit || r.GetCredit()
	k := c.calls[r.GetId()]
	switch {
	case k == nil:
	case r.GetResigned():
		k.request.AfterFailure = true
		if k.file != nil {
			k.file.failingUntil = c.Now() + failureMemory
		}
		c.Disconnect(conn)
	default:
		delete(c.calls, r.GetId())
		k.reply = r
		if r.GetGrant() != nil {
			c.granted(r.GetGrant())
		}
		if k.then != nil {
			k.then(r)
		}
	}
}

func (c *Client) takeNotice(conn *Conn, notice *fspb.Notice) {
	switch kind := notice.GetKind().(type) {
	case *fspb.Notice_Deleted:
		c.noteDeleted(notice.GetFile())
	case *fspb.Notice_Moved:
		c.moved = append(c.moved, notice.GetFile())
	case *fspb.Notice_RecallCredit:
		c.returnCredit()
	case *fspb.Notice_FinishCloses:
		c.Go(func() {
			c.finishCloses(notice.GetFile())
			if conn.stage != closed {
				c.send(&fspb.Request{Op: &fspb.Request_ClosesFinished{ClosesFinished: kind.FinishCloses}})
			}
		})
	}
}
