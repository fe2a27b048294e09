package sitelink

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// MaxConnections of one link.
	MaxConnections = 16
	defaultTimeout = 5 * time.Second
	leastTimeout   = 100 * time.Millisecond
)

// A link is all connections to a peer. It implements [replica.Conn].
type link struct {
	*peer
	sender
	id uint64
	// round of the other side when it began.
	round    uint64
	address  string
	began    time.Duration
	receiver replica.Receiver
	lanes    []*lane
	// dialled by this side. widening: it dials one more lane.
	dialled, widening bool
	// The roles that the two sides have last announced.
	ownRole, otherRole replicapb.Role
	// expected number of the next piece.
	expected uint32
	// stuck counts heartbeats at which no lane could bring it.
	stuck   int
	decoder decoder
	signal  [headerSize]byte
	ended   bool

	reading, writing, beat, closing block.Timer
}

func newLink(p *peer, m meeting) *link {
	l := &link{
		peer: p, id: m.own.Link, round: m.theirs.Round, address: m.address, dialled: m.config != nil,
		began: p.Loop.Now(), decoder: decoder{memory: p.Loop},
	}
	l.reading.Fire, l.writing.Fire, l.beat.Fire = l.read, l.write, l.heartbeat
	return l
}

// settings are those of the Secondary.
func (l *link) settings() *replicapb.Settings {
	if l.otherRole == replicapb.Role_ROLE_PRIMARY && l.ownRole != replicapb.Role_ROLE_PRIMARY {
		return l.member.settings
	}
	return l.other.Settings
}

// width is the number of lanes that it should have.
func (l *link) width() int {
	if (l.ownRole == replicapb.Role_ROLE_PRIMARY) == (l.otherRole == replicapb.Role_ROLE_PRIMARY) {
		return 1
	}
	return int(min(max(l.settings().GetConnections(), 1), MaxConnections))
}

// used are the lanes that this side sends the stream on. Others are left from a higher setting.
func (l *link) used() []*lane { return l.lanes[:min(len(l.lanes), l.width())] }

// takes says whether a further connection can join. The link may be nil.
func (l *link) takes(id uint64) bool { return l != nil && l.id == id && len(l.lanes) < MaxConnections }

// rhythm is the time between heartbeats, and the silence that ends the link.
func (l *link) rhythm() (every, timeout time.Duration) {
	timeout = max(cmp.Or(time.Duration(l.settings().GetTimeout())*time.Millisecond, defaultTimeout), leastTimeout)
	return min(timeout/10, time.Second/2), timeout
}

// limit on what this side sends now; 0: none. A takeover that fetches a log has none: its application waits, and
// without a Primary nobody could lift it.
func (l *link) limit() int64 {
	if l.ownRole != replicapb.Role_ROLE_PRIMARY {
		return 0
	}
	return bandwidthAt(l.other.Settings, l.Date())
}

// tune the link to its settings and to the time of day.
func (l *link) tune() {
	l.pace.set(l.limit(), l.Loop.Now())
	every, _ := l.rhythm()
	if at := l.Loop.Now() + every; l.beat.Index == 0 || at < l.beat.At {
		l.Loop.Set(&l.beat, at)
	}
	l.widen()
	l.soon()
}

// heartbeat counts its own calls rather than time: a machine that stood still must not blame the other side.
func (l *link) heartbeat() {
	every, timeout := l.rhythm()
	listening := false
	for _, n := range l.lanes {
		if n.ping = true; !n.receiving {
			continue // its piece waits for that of another lane
		}
		listening = true
		if n.silence++; time.Duration(n.silence)*every > timeout {
			l.end(fmt.Errorf("%s %w from %s for %v", l.table.Member, replica.ErrSilence, l.other.Name, timeout))
			return
		}
	}
	// The missing piece may be on a lane that this side is about to adopt.
	if l.stuck++; listening {
		l.stuck = 0
	} else if time.Duration(l.stuck)*every > timeout {
		l.end(fmt.Errorf("piece %d from %s is missing", l.expected, l.other.Name))
		return
	}
	l.tune()
}

func (l *link) microseconds() uint32 { return uint32(l.Loop.Now() / time.Microsecond) }

// read all pieces whose turn has come: K3. The others stay where they are, and their lanes are not read on: K4.
func (l *link) read() {
	for again := true; again; {
		again = false
		for _, n := range l.lanes {
			for !l.ended {
				h, whole, err := n.next()
				if err == nil && (!whole || h.kind.numbered() && h.number != l.expected) {
					break
				}
				if err == nil {
					n.have, again = 0, true
					err = l.take(n, h, n.piece[headerSize:headerSize+h.length])
				}
				if err != nil {
					l.end(err)
				}
			}
		}
	}
}

func (l *link) take(n *lane, h header, body []byte) error {
	switch h.kind {
	case kindPing:
		n.pong, n.echo = true, h.number
		l.soon()
		return nil
	case kindPong:
		l.traffic.RoundTrip = int64(max(l.microseconds()-h.number, 1))
		return nil
	case kindBye:
		return errors.New(PeerText(string(body)))
	case kindLZ4, kindZstd:
		plain := l.Loop.Alloc(int(h.plain))
		defer l.Loop.Free(plain)
		if err := l.unpacker.unpack(h.kind, body, plain); err != nil {
			return err
		}
		body = plain
	}
	l.expected++
	l.noteCompression(h)
	return l.decoder.decode(body, l.deliver)
}

func (l *link) deliver(f *replicapb.Frame, data []byte) bool {
	l.traffic.Frames++
	l.traffic.Received += int64(len(data))
	if hello := f.GetHello(); hello != nil {
		l.otherRole = hello.Role
		l.tune()
	}
	l.receiver.Receive(f, data)
	return !l.ended
}

// Close implements [replica.Conn].
func (l *link) Close(why error) {
	l.receiver = nil
	l.end(cmp.Or(why, errSpare))
}

// end the link. Its memory goes in a later event, because the caller may be in the middle of a piece.
func (l *link) end(why error) {
	if l.ended {
		return
	}
	l.ended = true
	for _, t := range []*block.Timer{&l.reading, &l.writing, &l.beat} {
		l.Loop.Stop(t)
	}
	l.closing.Fire = func() { l.close(why) }
	l.Loop.Set(&l.closing, l.Loop.Now())
	l.lost(l.Loop.Now() - l.began)
	if l.receiver != nil {
		l.receiver.Closed(why)
	}
}

// close the lanes. Each that is free tells the other side why: whichever it reads first ends the link there.
func (l *link) close(why error) {
	text := PeerText(why.Error())
	bye := append(make([]byte, headerSize), text...)
	header{kind: kindBye, length: uint32(len(text)), plain: uint32(len(text))}.put(bye)
	for _, n := range l.lanes {
		if n.settle(); n.sending == 0 {
			n.write(bye)
			n.flush()
		}
		n.stream.Close()
	}
	l.decoder.release()
	for _, p := range l.queue {
		l.drop(p)
	}
	l.queue = nil
}
