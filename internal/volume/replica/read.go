package replica

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// maxLogReaders bounds the buffers of reads that need the log's disk.
const maxLogReaders = 4

// visible is the offset up to which readers see the log. A Secondary shows what it has begun to apply.
func (r *replica) visible() int64 {
	if r.primary() || r.header.Role == primary {
		return r.written
	}
	return max(r.header.Bound, r.applied.offset)
}

// readAt reads a volume together with what only the log has up to an offset: L2.
func (r *replica) readAt(v *Volume, q *block.Request, visible int64) {
	if slices.Contains(r.unreadable, v) {
		r.Loop.Complete(q, fmt.Errorf("%w: it has failed a flush", block.ErrGone))
		return
	}
	if q.Op == block.Status {
		r.status(v, q)
		return
	}
	if len(r.bad) > 0 && r.lacks(v, q, visible) {
		r.Loop.Complete(q, errLost)
		return
	}
	pieces, covered := r.index.find(v.number(), q.Offset, q.End(), visible)
	if len(pieces) == 0 {
		v.below(q)
		return
	}
	var cached, logged []piece
	for _, p := range pieces {
		if p.flags&flagZero == 0 && p.batch.data == nil {
			logged = append(logged, p)
		} else {
			cached = append(cached, p)
		}
	}
	if covered && logged == nil {
		for _, p := range cached {
			p.copy(q, p.batch.data, int64(p.at))
		}
		r.Loop.Complete(q, nil)
		return
	}
	for _, p := range cached {
		if p.flags&flagZero == 0 {
			p.batch.users++
		}
	}
	r.startWorker(func() { r.overlay(v, q, visible, covered, cached, logged) })
}

// copy a piece into a request, from bytes in which its entry's data begins at an offset.
func (p piece) copy(q *block.Request, data []byte, at int64) {
	to := q.Data[p.from-q.Offset : p.to-q.Offset]
	if p.flags&flagZero != 0 {
		clear(to)
	} else {
		copy(to, data[at+p.from-p.offset:])
	}
}

func (r *replica) overlay(v *Volume, q *block.Request, visible int64, covered bool, cached, logged []piece) {
	var err error
	if !covered {
		err = r.do(v.below, request(block.Read, 0, q.Offset, q.Data))
	}
	for _, p := range cached {
		p.copy(q, p.batch.data, int64(p.at))
		if p.flags&flagZero == 0 {
			r.release(p.batch)
		}
	}
	for i := 0; err == nil && i < len(logged); i++ {
		if err = r.readPiece(logged[i], q); err != nil && logged[i].batch.end.offset <= r.applied.offset {
			r.readAt(v, q, visible) // the volume has it by now, and its place in the log may have been used again
			return
		}
	}
	r.Loop.Complete(q, err)
}

func (r *replica) readPiece(p piece, q *block.Request) error {
	r.Until(func() bool { return r.logReaders < maxLogReaders })
	r.logReaders++
	defer func() { r.logReaders-- }()
	at := p.batch.from + int64(p.at)
	buffer := r.Loop.Alloc(int(roundUpToPage(int64(p.length))))
	defer r.Loop.Free(buffer)
	if at >= r.ring().Floor {
		if _, err := r.checkedEntry(at, buffer, p.length, p.sum).Choose(); err != nil {
			return err
		}
	}
	if checksum(0, buffer[:p.length]) != p.sum {
		return fmt.Errorf("%w: the log is damaged at offset %d", block.ErrIO, at)
	}
	p.copy(q, buffer, 0)
	return nil
}

// readNow reads for the replica itself what a user would get.
func (r *replica) readNow(v *Volume, q *block.Request) error {
	return r.do(func(q *block.Request) { r.read(v, q) }, q)
}
