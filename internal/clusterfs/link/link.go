// Package link carries the messages between a client and a server of a cluster file system
// (docs/formats/cluster-fs.md). It closes a connection that has fallen silent, so that the client tries another link.
package link

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/wire"
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

const (
	// pingEvery is how often an idle side sends an empty message, and silence how long the other waits for any.
	pingEvery = 250 * time.Millisecond
	silence   = 1500 * time.Millisecond
	// maxFrame has room for the Hello of a client with a million open files.
	maxFrame = 64 << 20
	// copied is the most data that is copied behind its frame, to be sent with it.
	copied = 16 << 10
	// batch is how much goes to the kernel at once.
	batch = 256 << 10
)

// message is a request or a reply.
type message interface {
	*fspb.Request | *fspb.Reply
	proto.Message
	GetMore() bool
}

// bulk returns the fields of a message's data.
func bulk(m proto.Message) (*[]byte, *uint32) {
	if q, ok := m.(*fspb.Request); ok {
		return &q.Data, &q.DataLength
	}
	r := m.(*fspb.Reply)
	return &r.Data, &r.DataLength
}

// A Link sends messages of one kind.
type Link[M message] struct {
	conn   net.Conn
	socket *socket
	// writing is held by whoever writes to them.
	writing sync.Mutex
	wake    chan struct{}
	closed  chan struct{}
	once    sync.Once

	mu sync.Mutex
	// queue has what is to be written, before tail.
	queue []piece
	tail  []byte
}

type piece struct {
	bytes   []byte
	recycle bool
}

// New starts to write to a connection. One with TLS must lie on a [Socket].
func New[M message](conn net.Conn) *Link[M] {
	l := &Link[M]{wake: make(chan struct{}, 1), closed: make(chan struct{})}
	l.conn, l.socket = gathering(conn)
	go l.write()
	return l
}

// Send queues a message. A request's data must stay as they are until its reply. A reply's data are recycled.
func (l *Link[M]) Send(m M) {
	l.enqueue(m)
	if m.GetMore() || l.sendAtOnce() {
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Link[M]) enqueue(m M) {
	field, length := bulk(m)
	data := *field
	*field, *length = nil, uint32(len(data))
	l.mu.Lock()
	l.tail, _ = wire.AppendFrame(l.tail, m) // these messages have nothing that could fail
	_, isReply := any(m).(*fspb.Reply)
	if len(data) > copied {
		l.queue, l.tail = append(l.queue, piece{bytes: l.tail}, piece{data, isReply}), nil
	} else if l.tail = append(l.tail, data...); isReply {
		Recycle(data)
	}
	l.mu.Unlock()
	*field = data
}

// sendAtOnce sends a short queue without waking the writer, if that needs no wait. It says whether nothing is left.
func (l *Link[M]) sendAtOnce() bool {
	if !l.writing.TryLock() {
		return false
	}
	defer l.writing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) > 0 || len(l.tail) > 2*copied {
		return false
	}
	if _, err := l.conn.Write(l.tail); err != nil {
		return false // the writer meets it again
	}
	l.tail = l.tail[:0]
	return l.socket.tryFlush()
}

func (l *Link[M]) write() {
	tick := time.NewTicker(pingEvery)
	defer tick.Stop()
	defer l.conn.Close()
	for last := false; !last; {
		select {
		case <-l.wake:
		case <-tick.C:
			l.mu.Lock()
			l.tail, _ = wire.AppendFrame(l.tail, &fspb.Empty{})
			l.mu.Unlock()
		case <-l.closed:
			last = true // a server's resignation is still to be sent
		}
		if l.writeQueue(last) != nil {
			return
		}
	}
}

func (l *Link[M]) writeQueue(last bool) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	queue, tail := l.queue, l.tail
	l.queue, l.tail = nil, nil
	l.mu.Unlock()
	if last && len(queue) > 0 {
		return net.ErrClosed // a client may have given the memory of these data to other changes
	}
	for _, p := range append(queue, piece{bytes: tail}) {
		for part := range slices.Chunk(p.bytes, batch) {
			if _, err := l.conn.Write(part); err != nil {
				return err
			}
			if len(part) <= copied {
				continue // it goes with what follows
			}
			if err := l.socket.flush(); err != nil {
				return err
			}
		}
		if p.recycle {
			Recycle(p.bytes)
		}
	}
	return l.socket.flush()
}

// Close ends the connection in a moment. It does not wait.
func (l *Link[M]) Close() {
	l.once.Do(func() {
		_ = l.conn.SetWriteDeadline(time.Now().Add(pingEvery))
		close(l.closed)
	})
}

// Receive calls each for the messages of a connection, until that fails or falls silent.
func Receive[M message](conn net.Conn, empty func() M, each func(M)) error {
	in := bufio.NewReaderSize(&watched{Conn: conn}, 32<<10)
	for {
		m := empty()
		if err := wire.ReadFrame(in, m, maxFrame); err != nil {
			return err
		}
		data, length := bulk(m)
		if *length > fs.MaxData {
			return fmt.Errorf("a message announces %d bytes of data; %d are allowed", *length, fs.MaxData)
		}
		if *length > 0 {
			*data = Buffer(int(*length))
			if _, err := io.ReadFull(in, *data); err != nil {
				return err
			}
		}
		if !isPing(m) {
			each(m)
		}
	}
}

func isPing(m proto.Message) bool {
	if q, ok := m.(*fspb.Request); ok {
		return q.GetOp() == nil
	}
	r := m.(*fspb.Reply)
	return r.GetId() == 0 && r.GetRecall() == nil && r.GetNotice() == nil && r.GetAge() == 0
}

// watched is a connection whose reads fail after a silence.
type watched struct {
	net.Conn
	renewed time.Time
}

func (w *watched) Read(b []byte) (int, error) {
	if time.Since(w.renewed) > pingEvery {
		w.renewed = time.Now()
		_ = w.SetReadDeadline(w.renewed.Add(silence))
	}
	return w.Conn.Read(b)
}
