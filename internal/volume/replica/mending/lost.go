package mending

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/badblocks"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

var ErrLost = fmt.Errorf("%w: this copy lacks a block, and no other site could supply it", block.ErrIO)

// ApplyLimit is the offset beyond which nothing is applied now.
func (m *Mender) ApplyLimit() int64 { return cmp.Or(m.haltAt, logformat.MaxOffset) }

// noteUnmended records that no member has given a block.
func (m *Mender) noteUnmended(v Volume, offset int64) {
	m.Bad.NoteUnreadable(BlockAt(v, offset))
	m.announceRarely("replica.block-lost", time.Hour,
		"the block at byte %d of volume %s is bad, and no other site could supply it", offset, v.Name())
}

// announceRarely spares people an event for each block of a bad disk.
func (m *Mender) announceRarely(code string, pause time.Duration, format string, args ...any) {
	if m.loop.Now() < m.toldUntil[code] {
		return
	}
	if m.toldUntil == nil {
		m.toldUntil = map[string]time.Duration{}
	}
	m.toldUntil[code] = m.loop.Now() + pause
	m.member.Announce(code, format, args...)
}

func BlockAt(v Volume, offset int64) badblocks.Address {
	return badblocks.Address{Volume: v.Number(), Offset: offset}
}

// BlockLength is 4 KiB, but for the last block of some volumes.
func BlockLength(v Volume, offset int64) int64 { return min(page, v.Length()-offset) }

// Overwritten records that the whole blocks of a range are sound again.
func (m *Mender) Overwritten(v Volume, from, to int64) {
	for at := logformat.WholePages(from); m.Bad.Len() > 0 && at < to && at+BlockLength(v, at) <= to; at += page {
		m.Bad.NoteSound(BlockAt(v, at))
	}
}

// Lacks reports whether a request needs a lost block. It does not where the log has all that it wants of it.
func (m *Mender) Lacks(v Volume, q *block.Request, visible int64) bool {
	for p, lost := range m.Bad.All() {
		from := max(p.Offset, q.Offset)
		to := min(p.Offset+page, q.End())
		if !lost || p.Volume != v.Number() || from >= to {
			continue
		}
		if _, covered := m.log.Index().Find(p.Volume, from, to, visible); !covered {
			return true
		}
	}
	return false
}

// readBelow reads one block of the volume itself, and drops it.
func (m *Mender) readBelow(v Volume, offset int64) error {
	buffer := m.loop.Alloc(int(BlockLength(v, offset)))
	defer m.loop.Free(buffer)
	return m.do(v.Submit, transfer.Request(block.Read, 0, offset, buffer))
}

// Responds tells bad blocks from a disk that fails as a whole, perhaps only for a moment.
func (m *Mender) Responds(v Volume) bool {
	last := (v.Length() - 1) / page
	return slices.ContainsFunc([]int64{0, last / 2, last}, func(n int64) bool { return m.readBelow(v, n*page) == nil })
}

// WriteAround does a write that has failed because it has a part of a bad block. That block is lost from then on, and
// comes from another member later. So it holds up no other write, nor the one that would replace it.
func (m *Mender) WriteAround(v Volume, q *block.Request) bool {
	from, to := q.Offset, q.End()
	var skipped []int64
	for _, at := range slices.Compact([]int64{from / page * page, (to - 1) / page * page}) {
		end := at + BlockLength(v, at)
		if at >= q.Offset && end <= q.End() || !m.isBadBlock(v, at) {
			continue
		}
		skipped = append(skipped, at)
		if at <= from {
			from = end
		} else {
			to = at
		}
	}
	if len(skipped) == 0 {
		return false
	}
	if from < to {
		rest := &block.Request{Op: q.Op, Flags: q.Flags, Offset: from, Length: to - from}
		if q.Data != nil {
			rest.Data = m.loop.Alloc(int(to - from)) // disks need aligned memory
			defer m.loop.Free(rest.Data)
			copy(rest.Data, q.Data[from-q.Offset:])
		}
		if m.do(v.Submit, rest) != nil {
			return false
		}
	}
	return !slices.ContainsFunc(skipped, func(at int64) bool { return !m.Bad.NoteLost(BlockAt(v, at)) })
}

// isBadBlock reports whether a block is lost, or fails to read both before and after other blocks could be read.
func (m *Mender) isBadBlock(v Volume, offset int64) bool {
	fails := func() bool { return errors.Is(m.readBelow(v, offset), block.ErrIO) }
	return m.Bad.IsLost(BlockAt(v, offset)) || fails() && m.Responds(v) && fails()
}
