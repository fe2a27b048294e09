// Package reading reads a replicated volume together with the writes that only the log has so far: L2.
package reading

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Reader outlasts the failures of the log, as its reads may.
type Reader struct {
	*parts.Base
	mender *mending.Mender
	// freeAttempts keeps unused attempts, so that a read allocates nothing.
	freeAttempts []*attempt
	unreadable   []mending.Volume
}

// New returns a reader that has bad blocks mended.
func New(b *parts.Base, m *mending.Mender) *Reader { return &Reader{Base: b, mender: m} }

// Refuse the reads of a volume that has failed a flush. It may lack writes until recovery finds them in the log again.
func (r *Reader) Refuse(v mending.Volume) { r.unreadable = append(r.unreadable, v) }

// AllowAll volumes again, when the log has closed.
func (r *Reader) AllowAll() { r.unreadable = nil }

// Visible is the offset up to which readers see the log. A Secondary shows what it has begun to apply.
func (r *Reader) Visible() int64 {
	if r.Primary() || r.Header().Role == replicapb.Role_ROLE_PRIMARY {
		return r.Written()
	}
	return max(r.Header().Bound, r.Applied().Offset)
}

// An attempt is a read that may meet a bad block.
type attempt struct {
	reader *Reader
	volume mending.Volume
	owner  block.Owner
}

// Read for a user. Bad blocks come from other members.
func (r *Reader) Read(v mending.Volume, q *block.Request) {
	if q.Op == block.Read {
		if len(r.freeAttempts) == 0 {
			r.freeAttempts = append(r.freeAttempts, &attempt{reader: r})
		}
		a := r.freeAttempts[len(r.freeAttempts)-1]
		r.freeAttempts = r.freeAttempts[:len(r.freeAttempts)-1]
		a.volume, a.owner = v, q.Owner
		q.Owner = a
	}
	r.readAt(v, q, r.Visible())
}

// Completed implements [block.Owner].
func (a *attempt) Completed(q *block.Request) {
	r, v := a.reader, a.volume
	q.Owner = a.owner
	a.volume, a.owner = nil, nil
	r.freeAttempts = append(r.freeAttempts, a)
	if q.Err == nil || !errors.Is(q.Err, block.ErrIO) || !r.Recovered() || r.Closing() {
		q.Owner.Completed(q)
		return
	}
	r.StartWorker(func() { r.Loop.Complete(q, r.mender.ReadAgain(v, q)) })
}

// ReadNow reads for the replica itself what a user would get.
func (r *Reader) ReadNow(v mending.Volume, q *block.Request) error {
	return r.Do(func(q *block.Request) { r.Read(v, q) }, q)
}

// ReadOnce mends nothing.
func (r *Reader) ReadOnce(v mending.Volume, q *block.Request, visible int64) error {
	return r.Do(func(q *block.Request) { r.readAt(v, q, visible) }, q)
}

// readAt reads a volume together with what only the log has up to an offset: L2.
func (r *Reader) readAt(v mending.Volume, q *block.Request, visible int64) {
	if slices.Contains(r.unreadable, v) {
		r.Loop.Complete(q, fmt.Errorf("%w: it has failed a flush", block.ErrGone))
		return
	}
	if q.Op == block.Status {
		r.status(v, q)
		return
	}
	if r.mender.Bad.Len() > 0 && r.mender.Lacks(v, q, visible) {
		r.Loop.Complete(q, mending.ErrLost)
		return
	}
	pieces, covered := r.Index().Find(v.Number(), q.Offset, q.End(), visible)
	if len(pieces) == 0 {
		v.Submit(q)
		return
	}
	var cached, logged []logformat.Piece
	for _, p := range pieces {
		if p.Flags&logformat.FlagZero == 0 && p.Batch.Data == nil {
			logged = append(logged, p)
		} else {
			cached = append(cached, p)
		}
	}
	if covered && logged == nil {
		for _, p := range cached {
			p.Copy(q, p.Batch.Data, int64(p.At))
		}
		r.Loop.Complete(q, nil)
		return
	}
	for _, p := range cached {
		if p.Flags&logformat.FlagZero == 0 {
			p.Batch.Users++
		}
	}
	r.StartWorker(func() { r.overlay(v, q, visible, covered, cached, logged) })
}

func (r *Reader) overlay(
	v mending.Volume, q *block.Request, visible int64, covered bool, cached, logged []logformat.Piece,
) {
	var err error
	if !covered {
		err = r.Do(v.Submit, transfer.Request(block.Read, 0, q.Offset, q.Data))
	}
	for _, p := range cached {
		p.Copy(q, p.Batch.Data, int64(p.At))
		if p.Flags&logformat.FlagZero == 0 {
			r.Release(p.Batch)
		}
	}
	for i := 0; err == nil && i < len(logged); i++ {
		if err = r.ReadPiece(logged[i], q); err != nil && logged[i].Batch.End.Offset <= r.Applied().Offset {
			r.readAt(v, q, visible) // the volume has it by now, and its place in the log may have been used again
			return
		}
	}
	r.Loop.Complete(q, err)
}

// status of a volume. Data that only the log has, and lost blocks, are no holes.
func (r *Reader) status(v mending.Volume, q *block.Request) {
	var data []block.Span
	for e := range r.Index().Overlapping(v.Number(), q.Offset, q.End()) {
		if e.Flags&logformat.FlagZero == 0 {
			data = append(data, block.Span{From: e.Offset, To: e.End()})
		}
	}
	for at := range r.mender.Bad.All() {
		if at.Volume == v.Number() {
			data = append(data, block.Span{From: at.Offset, To: at.Offset + logformat.Page})
		}
	}
	block.MaskHoles(q, block.Joined(data))
	v.Submit(q)
}
