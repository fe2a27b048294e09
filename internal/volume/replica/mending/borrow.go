package mending

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A loan is one block of another member.
type loan struct {
	lender         Lender
	volume         Volume
	offset, length int64
	answered       bool
	// data is nil if the member has not given the block.
	data []byte
	// at is a position at which the block had exactly this data. It is nil if the member knows none.
	at *replicapb.Position
}

// borrow a block, as it was when this member's volume last got a write there, or later.
func (m *Mender) borrow(l Lender, v Volume, offset, length int64) *loan {
	x := &loan{lender: l, volume: v, offset: offset, length: length}
	if !l.Lends() || m.member.Closing() {
		return x
	}
	q := &replicapb.Borrow{Chunk: &replicapb.Chunk{Volume: v.Number(), Offset: offset, Length: length}}
	if m.positioned(v, offset+length) {
		q.At = m.positionAt(min(m.log.Applied().Offset, m.unchangedSince(v, offset)))
	}
	if m.loans == nil {
		m.loans = map[uint64]*loan{}
	}
	id := m.member.Random()
	m.loans[id] = x
	isCut := l.Borrow(id, q)
	m.member.WaitFor(reachPatience+l.Timeout(), func() bool { return x.answered || isCut() })
	delete(m.loans, id)
	return x
}

// TakeLoan takes a member's answer to a question.
func (m *Mender) TakeLoan(l Lender, id uint64, answer *replicapb.Lend, data []byte) {
	x := m.loans[id]
	if x == nil || x.lender != l || x.answered {
		return
	}
	x.answered = true
	if int64(len(data)) == x.length {
		x.data, x.at = slices.Clone(data), answer.GetAt()
	}
}

// positioned reports whether the log alone says what a volume is to have up to some byte, from the applied batch to the
// last.
func (m *Mender) positioned(v Volume, end int64) bool {
	uncopied := func(c *replicapb.Config) bool {
		x := logformat.VolumeIn(c, v.Number())
		return end > x.GetLength()-x.GetUncopied()
	}
	return m.member.Usable() && !m.member.Closing() && !m.member.Leaving() && m.member.Volume(v.Number()) == v &&
		m.log.Applied().Epoch() != nil &&
		!uncopied(m.log.Applied().Config) && !slices.ContainsFunc(m.log.Configs(), uncopied)
}

// unchangedSince returns an offset after which no batch of this history has changed a block.
func (m *Mender) unchangedSince(v Volume, offset int64) int64 {
	changed := m.log.Changes().Last(logformat.VolumeIn(m.log.Head().Config, v.Number()), offset, page)
	return max(changed, m.log.Header().Horizon, m.log.Head().Epochs[0].GetFrom()+page)
}

// positionAt names an offset of this history, or nil if its epoch is forgotten.
func (m *Mender) positionAt(offset int64) *replicapb.Position {
	for _, e := range slices.Backward(m.log.Head().Epochs) {
		if e.GetFrom() < offset {
			return &replicapb.Position{Epoch: e.GetId(), Offset: offset}
		}
	}
	return nil
}

// reached reports whether the log has a position.
func (m *Mender) reached(p *replicapb.Position) bool {
	return p.GetEpoch() != 0 && p.Offset <= m.log.Written() &&
		logformat.History{Epochs: m.log.Head().Epochs, End: m.log.Written()}.Has(p)
}

// matches reports whether the loan's position lies in this history, and no batch between there and the volumes touches
// the block.
func (m *Mender) matches(x *loan) bool {
	if x.data == nil || !m.positioned(x.volume, x.offset+x.length) || !m.reached(x.at) {
		return false
	}
	if x.at.Offset < m.log.Applied().Offset {
		return m.unchangedSince(x.volume, x.offset) <= x.at.Offset
	}
	pieces, _ := m.log.Index().Find(x.volume.Number(), x.offset, x.offset+x.length, x.at.Offset)
	return len(pieces) == 0
}

// writeBack a loan between two rounds, if it is exactly what the volume should have.
func (m *Mender) writeBack(x *loan, buffer []byte) (exact bool, _ error) {
	defer m.applier.Pause()()
	if !m.member.Wait(m.applier.Idle) || !m.matches(x) {
		return false, nil
	}
	defer m.applier.Occupy()()
	copy(buffer, x.data)
	v := x.volume
	if err := m.do(v.Submit, transfer.Request(block.Write, block.FUA, x.offset, buffer)); err != nil {
		m.noteUnmended(v, x.offset)
		return true, fmt.Errorf("volume %s can't be written: %w", v.Name(), err)
	}
	m.Bad.NoteSound(BlockAt(v, x.offset))
	m.announceMended(v, x.offset, x.lender)
	return true, nil
}

// borrowHalted is for a block in a busy region. The volumes stand still during the question, and then go on exactly
// to the position of the answer.
func (m *Mender) borrowHalted(earlier *loan, buffer []byte) (exact bool, _ error) {
	defer m.fibers.Lock(&m.halting)()
	m.haltAt = max(m.log.Applied().Offset, 1)
	defer func() { m.haltAt = 0 }()
	if !m.member.Wait(m.applier.Idle) {
		return false, nil
	}
	x := m.borrow(earlier.lender, earlier.volume, earlier.offset, earlier.length)
	if x.data == nil || x.at == nil {
		return false, nil
	}
	m.haltAt = max(m.haltAt, x.at.Offset)
	relax := m.applier.Hurry()
	m.member.WaitFor(reachPatience, func() bool { return m.log.Applied().Offset >= x.at.Offset || m.matches(x) })
	relax()
	return m.writeBack(x, buffer)
}

// ReadFor another member. It returns a position from the wanted one on at which the block was exactly so, if it can.
func (m *Mender) ReadFor(v Volume, offset int64, want *replicapb.Position, to []byte) (*replicapb.Position, error) {
	q := transfer.Request(block.Read, 0, offset, to)
	m.member.WaitFor(reachPatience, func() bool {
		return want == nil || m.reached(want) || !m.member.Follows() || !m.member.Usable()
	})
	knows := func() bool { return m.reached(want) && m.positioned(v, q.End()) }
	if !knows() {
		return nil, m.member.ReadOnce(v, q, m.member.Visible())
	}
	defer m.applier.Pause()()
	// The volumes have nothing beyond this, also after a crash.
	shown := max(want.Offset, m.log.Header().Bound, m.log.Applied().Offset)
	if m.log.Header().Role == replicapb.Role_ROLE_PRIMARY {
		shown = max(shown, m.log.Durable())
	}
	at := m.positionAt(max(want.Offset, min(shown, m.unchangedSince(v, offset))))
	salt := m.log.Ring().Salt
	if err := m.member.ReadOnce(v, q, shown); err != nil || !knows() || !m.reached(at) || m.log.Ring().Salt != salt {
		return nil, err
	}
	return at, nil
}
