package sitelink

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxQueue is far more than a replica has on its way. A side that pings and never reads must not fill the memory.
const maxQueue = 32 << 20

// sender is the half of a link that sends.
type sender struct {
	encoder encoder
	// queue of pieces, and the memory that they have.
	queue  []*piece
	queued int
	// number of the next piece, and the lane that is asked first.
	number uint32
	turn   int
	pace   pace
	choice choice
	// fault ends the link in the next event: the replica must not hear of it while it sends.
	fault error
}

// A piece of the stream that waits for a lane.
type piece struct {
	// plain and packed begin with room for the header. packed is nil unless compression has paid.
	plain, packed []byte
	size          int
	kind          kind
	// bulk: it has bytes of a batch or a patch.
	bulk bool
	// tried: it takes no more bytes, because a packer has it or had it, or it was passed over.
	tried, packing, dropped bool
}

func (p *piece) full() bool { return len(p.plain) == headerSize+p.size }

// takes says whether more bytes may join the piece. News must not wait for the batch behind it: K5.
func (p *piece) takes(bulk bool) bool { return !p.full() && !p.tried && (p.bulk || !bulk) }

// Arrived implements [replica.Conn]. It counts pieces, so heartbeats add nothing.
func (l *link) Arrived() int64 { return int64(l.expected) }

// Send implements [replica.Conn].
func (l *link) Send(f *replicapb.Frame, data []byte) {
	if l.ended || l.fault != nil {
		return
	}
	if hello := f.GetHello(); hello != nil {
		l.ownRole = hello.Role
		l.tune()
	}
	l.traffic.Frames++
	l.traffic.Sent += int64(len(data))
	bulk := len(data) > 0 && (f.GetBatches() != nil || f.GetPatch() != nil)
	l.fault = l.encoder.encode(f, data, func(b []byte) { l.append(b, bulk) })
	if l.queued > maxQueue {
		l.fault = errors.New(l.other.Name + " does not read what it is sent")
	}
	l.soon()
}

func (l *link) append(b []byte, bulk bool) {
	for len(b) > 0 {
		if last := len(l.queue) - 1; last < 0 || !l.queue[last].takes(bulk) {
			size := l.pace.pieceSize()
			l.queue = append(l.queue, &piece{plain: l.Loop.Alloc(headerSize + size)[:headerSize], size: size})
			l.queued += size
		}
		p := l.queue[len(l.queue)-1]
		n := min(len(b), headerSize+p.size-len(p.plain))
		p.plain, p.bulk, b = append(p.plain, b[:n]...), p.bulk || bulk, b[n:]
	}
}

// soon is when the current event is over: its frames go together.
func (l *link) soon() {
	if !l.ended {
		l.Loop.Set(&l.writing, l.Loop.Now())
	}
}

// write all that can go now, and have the rest compressed.
func (l *link) write() {
	if l.fault != nil {
		l.end(l.fault)
		return
	}
	for _, n := range l.lanes {
		n.settle()
	}
	for len(l.queue) > 0 && !l.ended {
		p := l.queue[0]
		if p.bulk && l.pace.due > l.Loop.Now() { // K5
			l.Loop.Set(&l.writing, l.pace.due)
			break
		}
		if l.awaitsPacker(p) {
			break
		}
		n := l.freeLane()
		if n == nil {
			break
		}
		l.queue = slices.Delete(l.queue, 0, 1)
		l.transmit(n, p)
	}
	if !l.ended {
		l.pack()
	}
}

func (l *link) freeLane() *lane {
	lanes := l.used()
	for range lanes {
		if l.turn = (l.turn + 1) % len(lanes); lanes[l.turn].sending == 0 {
			return lanes[l.turn]
		}
	}
	return nil
}

func (l *link) transmit(n *lane, p *piece) {
	b, h := p.plain, header{kind: kindPlain, number: l.number, plain: uint32(len(p.plain) - headerSize)}
	if p.packed != nil {
		b, h.kind = p.packed, p.kind
	}
	h.length = uint32(len(b) - headerSize)
	h.put(b)
	l.number++
	wire := n.write(b)
	n.flush()
	if p.bulk {
		l.pace.spend(wire, l.Loop.Now())
		l.choice.sent(p)
	}
	l.noteCompression(h)
	l.drop(p)
}

// drop a piece. A packer that still reads it frees it later.
func (l *link) drop(p *piece) {
	l.queued -= p.size
	if p.dropped = true; !p.packing {
		p.free(l.Loop)
	}
}

func (p *piece) free(m memory) {
	m.Free(p.plain)
	if p.packed != nil {
		m.Free(p.packed)
	}
}
