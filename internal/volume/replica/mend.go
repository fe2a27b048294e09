package replica

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Prover is a [Body] that may have checksums.
type Prover interface {
	// Offer a block as the Data of a Read. The body writes it back if a checksum proves that it had just that.
	Offer(r *block.Request)
}

// lend a block to the member. It mends nothing here, or two members could wait for each other.
func (l *link) lend(id uint64, q *replicapb.Borrow) {
	r, connection := l.replica, l.end
	answer := func(at *replicapb.Position, data []byte) {
		if l.end == connection {
			l.send(&replicapb.Frame{Session: id, Kind: &replicapb.Frame_Lend{Lend: &replicapb.Lend{At: at}}}, data)
		}
	}
	c := q.GetChunk()
	v := r.volume(c.GetVolume())
	canLend := r.open && !r.closing() && connection.lending < 4*mending.AtOnce
	isOneBlock := func() bool {
		return c.Offset >= 0 && c.Offset%page == 0 && c.Offset <= logformat.MaxVolume && c.Length > 0 &&
			c.Length <= page
	}
	if !canLend || v == nil || !isOneBlock() || !v.has(c.Offset, c.Length) {
		answer(nil, nil)
		return
	}
	connection.lending++
	r.startWorker(func() {
		buffer := r.Loop.Alloc(int(c.Length))
		defer r.Loop.Free(buffer)
		at, err := r.mender.ReadFor(v.bare(), c.Offset, q.At, buffer)
		if errors.Is(err, block.ErrIO) {
			r.mender.SuspectBlock(v.bare(), c.Offset)
		}
		if err != nil {
			answer(nil, nil)
		} else {
			answer(at, buffer)
		}
		connection.lending--
	})
}
