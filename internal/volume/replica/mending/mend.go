package mending

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

const (
	// AtOnce blocks are in work, each with a buffer.
	AtOnce = 16
	// reachPatience is how long a member waits to reach the position that a block belongs to.
	reachPatience = time.Second
)

// ReadAgain what has failed, and give up at the first block that nobody has.
func (m *Mender) ReadAgain(v Volume, q *block.Request) error {
	for from := q.Offset; from < q.End(); {
		to := min(q.End(), from/page*page+AtOnce*page)
		failed, err := m.ReadBlocks(v, from, q.Data[from-q.Offset:to-q.Offset])
		if err != nil || len(failed) > 0 || !m.member.Usable() { // a pass may have begun meanwhile
			return q.Err
		}
		from = to
	}
	return nil
}

// EachBlock runs f for the blocks that a range touches, and returns those for which it had an error of the medium.
func (m *Mender) EachBlock(from, to int64, f func(offset int64) error) (failed []int64, err error) {
	var all []int64
	for at := from / page * page; at < to; at += page {
		all = append(all, at)
	}
	for some := range slices.Chunk(all, AtOnce) {
		err = transfer.Each(m.fibers, some, func(offset int64) error {
			m.fibers.Until(func() bool { return m.inWork < AtOnce })
			m.inWork++
			defer func() { m.inWork-- }()
			err := f(offset)
			if !errors.Is(err, block.ErrIO) {
				return err
			}
			failed = append(failed, offset)
			return nil
		})
		if err != nil {
			break
		}
	}
	slices.Sort(failed)
	return failed, err
}

// ReadBlocks of a range one by one, as users see them, and mend the bad ones. It returns those that stay bad.
func (m *Mender) ReadBlocks(v Volume, offset int64, data []byte) (failed []int64, _ error) {
	end := offset + int64(len(data))
	return m.EachBlock(offset, end, func(at int64) error {
		buffer := m.loop.Alloc(int(BlockLength(v, at)))
		defer m.loop.Free(buffer)
		from, to := max(at, offset), min(at+page, end)
		read := func() error {
			err := m.member.ReadOnce(v, transfer.Request(block.Read, 0, from, buffer[:to-from]), m.member.Visible())
			copy(data[from-offset:to-offset], buffer)
			return err
		}
		if err := read(); !errors.Is(err, block.ErrIO) {
			return err
		}
		exact, err := m.Mend(v, at, buffer)
		if pieces, _ := m.log.Index().Find(v.Number(), from, to, m.member.Visible()); exact && len(pieces) == 0 {
			copy(data[from-offset:to-offset], buffer[from-at:]) // even if the disk has not taken it
			return nil
		}
		if errors.Is(err, ErrStopped) {
			return err
		}
		return read()
	})
}

// Mend a block of the volume itself, if it is bad. exact says that the buffer has what the volume should have now.
func (m *Mender) Mend(v Volume, offset int64, buffer []byte) (exact bool, err error) {
	p := BlockAt(v, offset)
	sound := func() bool {
		if !m.Bad.IsLost(p) {
			err = m.do(v.Submit, transfer.Request(block.Read, 0, offset, buffer))
		}
		if m.Bad.IsLost(p) {
			err = ErrLost
		}
		if err == nil {
			m.Bad.NoteSound(p)
		}
		return err == nil
	}
	if sound() || !errors.Is(err, block.ErrIO) {
		return false, err
	}
	for _, l := range m.member.Lenders() {
		x := m.borrow(l, v, offset, int64(len(buffer)))
		if x.data == nil {
			continue
		}
		if offer := v.Prover(); offer != nil && !m.Bad.IsLost(p) {
			copy(buffer, x.data)
			if m.do(offer, transfer.Request(block.Read, 0, offset, buffer)) == nil && sound() {
				m.announceMended(v, offset, l)
				return false, nil
			}
		}
		if x.at == nil || l.Differs() { // its positions prove nothing
			continue
		}
		exact, err = m.writeBack(x, buffer)
		if !exact {
			exact, err = m.borrowHalted(x, buffer)
		}
		if exact {
			return true, err
		}
	}
	if m.member.Closing() {
		return false, ErrStopped
	}
	if !sound() && errors.Is(err, block.ErrIO) { // a write may have replaced it meanwhile
		m.noteUnmended(v, offset)
	}
	return false, err
}

func (m *Mender) announceMended(v Volume, offset int64, l Lender) {
	m.announceRarely("replica.block-mended", time.Minute, "the bad block at byte %d of volume %s was repaired from %s",
		offset, v.Name(), l.Name())
}
