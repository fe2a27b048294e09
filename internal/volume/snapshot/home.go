package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// mergedBlock is what the records of one block add up to.
type mergedBlock struct {
	block         int64
	data          []byte // nil: zeroes
	sectors, kind uint8
}

// writeHome the first n batches, whose last records are given.
func (s *source) writeHome(n int, records []*record) error {
	l := &s.log
	b := s.Loop.Alloc(int(l.batches[n-1].end-l.start) * page)
	defer s.Loop.Free(b)
	blocks, err := l.compose(records, b)
	if err != nil {
		return err
	}
	refused, err := s.deliver(nil, blocks)
	if err != nil || refused == nil {
		return err
	}
	return l.carry(refused, n)
}

// compose reads the log from its start into b, and lays the records of each block over each other.
func (l *log) compose(records []*record, b []byte) ([]mergedBlock, error) {
	s := l.source
	data := func(r *record) []byte { return pageOf(b, max(r.at-l.start, 0)) }
	all := checkedTransfer()
	needed := checkedTransfer()
	for i := range pageCount(int64(len(b))) {
		all.read(pageOf(b, i), l.offset(l.start+i))
	}
	err := s.run(s.toLog, &all)
	if errors.Is(err, block.ErrIO) { // the bad page may be one that nobody needs
		for _, r := range records {
			r.visible(func(x *record, _ uint8) {
				if x.kind&kindZero == 0 {
					needed.read(data(x), l.offset(x.at))
				}
			})
		}
		err = s.run(s.toLog, &needed)
	}
	if err != nil {
		return nil, err
	}
	blocks := make([]mergedBlock, len(records))
	for i, r := range records {
		a := &blocks[i]
		a.block, a.kind = r.block, r.kind
		if r.kind&kindZero != 0 {
			a.sectors = allSectors
			continue
		}
		a.data = data(r)
		r.visible(func(x *record, _ uint8) { err = cmp.Or(err, l.choose(x, data(x))) })
		if err != nil {
			return nil, err
		}
		r.visible(func(x *record, sectors uint8) {
			if !x.lay(a.data, data(x), sectors) { // the disks have lost it, as after a failed flush
				sectors = l.salvage(x, sectors, a.data, data)
			}
			a.sectors |= sectors
		})
	}
	return blocks, nil
}

// salvage lays the records before a damaged one over its sectors, and returns those that it has found. The next flush
// of a user reports the loss.
func (l *log) salvage(lost *record, sectors uint8, to []byte, data func(*record) []byte) (found uint8) {
	if !lost.damaged {
		lost.damaged = true
		err := fmt.Errorf("the snapshot log lost a write at %d: %w", lost.block*page, errDamaged)
		_ = l.source.recordFlushResult(err)
	}
	for _, b := range l.batches {
		for i := range b.records {
			switch r := &b.records[i]; {
			case r == lost:
				return found
			case r.block == lost.block && r.lay(to, data(r), r.sectors&sectors):
				found |= r.sectors & sectors
			}
		}
	}
	return found
}

// deliver blocks, and append those to refused whose homes are bad. It fails if they are more than the log can carry.
func (s *source) deliver(refused, blocks []mergedBlock) ([]mergedBlock, error) {
	err := s.writeBlocks(blocks)
	switch half := len(blocks) / 2; {
	case !errors.Is(err, block.ErrIO) || int64(len(refused)) >= s.log.spare()/2:
		return refused, err
	case half == 0:
		return append(refused, blocks...), nil
	default:
		if refused, err = s.deliver(refused, blocks[:half]); err != nil {
			return nil, err
		}
		return s.deliver(refused, blocks[half:])
	}
}

func (s *source) writeBlocks(blocks []mergedBlock) error {
	t := transfer{parts: make([]part, 0, len(blocks))}
	for _, a := range blocks {
		switch at := a.block * page; {
		case a.kind&kindUnmap != 0:
			t.add(part{block.Zero, block.Unmap, at, page, nil})
		case a.data == nil:
			t.add(part{block.Zero, 0, at, page, nil})
		case a.sectors == allSectors:
			t.write(a.data, at, 0)
		default:
			for a.sectors != 0 { // each run of sectors needs aligned memory
				first := bits.TrailingZeros8(a.sectors)
				n := bits.TrailingZeros8(^(a.sectors >> first))
				p := s.Loop.Alloc(n * sector)
				defer s.Loop.Free(p)
				copy(p, a.data[first*sector:])
				t.write(p, at+int64(first)*sector, 0)
				a.sectors &^= (1<<n - 1) << first
			}
		}
	}
	return s.run(s.volume.home, &t)
}

// spare is the pages of the log that only carry may use.
func (l *log) spare() int64 { return min(l.pages/8, maxRecords) }

// carry blocks of the first n batches to the head of the log, so that a bad home holds up no other block, nor the
// write that repairs it.
func (l *log) carry(blocks []mergedBlock, n int) error {
	s := l.source
	l.carrying = true
	defer func() { l.carrying = false; l.kick() }()
	s.Until(func() bool { return l.writing == nil })
	newer := map[int64]uint8{}
	for _, b := range l.batches[n:] {
		for _, r := range b.records {
			newer[r.block] |= r.sectors
		}
	}
	stuck := fmt.Errorf("%w: the block at byte %d can't be written, so its data stays in the snapshot log: "+
		"overwrite all 4 KiB", block.ErrIO, blocks[0].block*page)
	blocks = slices.DeleteFunc(blocks, func(a mergedBlock) bool { return a.sectors&^newer[a.block] == 0 })
	buffer := s.Loop.Alloc((1 + len(blocks)) * page)
	defer s.Loop.Free(buffer)
	for len(blocks) > 0 {
		room, b := l.room(0), l.newBatch()
		if room <= 0 {
			return stuck
		}
		for clear(buffer); len(blocks) > 0 && b.end-b.at < room; blocks = blocks[1:] {
			a, p := blocks[0], pageOf(buffer, b.end-b.at)
			copy(p, a.data)
			b.add(record{block: a.block, sectors: a.sectors &^ newer[a.block], kind: a.kind & kindFilled, sum: sum(p)})
		}
		l.checkBatch(b)
		b.encode(buffer[:page], l.salt)
		length := (b.end - b.at) * page
		err := s.do(s.toLog, part{block.Write, block.FUA, l.offset(b.at), length, buffer[:length]})
		l.appendFailed = err != nil
		if err != nil {
			return err
		}
		l.enter(b)
		l.stuck, l.carried = stuck, b.end
	}
	return l.flush()
}
