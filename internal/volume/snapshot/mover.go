package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// gather is how long a few records wait for more.
	gather = 200 * time.Millisecond
	// slowCache is the time after which a source uses its whole log rather than wait.
	slowCache = 100 * time.Millisecond
	// patience of writes with a full log, before the snapshots break (S5).
	patience = 5 * time.Second
)

// round is how many pages a mover takes at a time.
func (s *Set) round() int { return max(s.Memory/4/page/(s.moving+1), 1) }

// due: the mover has no reason to wait for more.
func (l *log) due() bool { return l.ready > 0 || l.enough(l.start, l.records) }

// enough: so many records from a position on are worth a round.
func (l *log) enough(from int64, records int) bool {
	return l.hurry > 0 || l.full || records >= l.window/2 || l.head-from >= min(l.pages/4, int64(l.source.round()))
}

// mover empties the log, for as long as the source lives.
func (s *source) mover() {
	l := &s.log
	for {
		s.until(func() bool { return s.over() || len(l.batches) > 0 })
		if s.within(gather, func() bool { return s.over() || l.due() || !s.tracking }); s.over() {
			return
		}
		if s.report(s.move()); s.idle() {
			s.Changed(s.volume.id)
		}
	}
}

// sendHome what the log has now.
func (s *source) sendHome() error {
	l, head := &s.log, s.log.head
	l.hurry++
	s.until(func() bool { return l.start >= head || s.trouble != nil || s.over() })
	if l.hurry--; l.start < head {
		return cmp.Or(s.trouble, block.ErrGone)
	}
	return nil
}

// move the first batches home, and meanwhile save for those that follow. Each step can be repeated.
func (s *source) move() error {
	l, begun, most := &s.log, s.Loop.Now(), s.round()
	s.moving++
	defer func() { s.moving-- }()
	if l.ready == 0 {
		n := l.pick(0, most)
		if err := s.save(lastRecords(l.batches[:n])); err != nil { // S3
			return err
		}
		l.ready = n
	}
	n, moved := l.ready, int64(0)
	for _, b := range l.batches[:n] {
		moved += int64(len(b.records))
	}
	next := 0
	if len(l.batches) > n && l.enough(l.batches[n].at, l.records-int(moved)) {
		next = l.pick(n, most)
	}
	now, later := lastRecords(l.batches[:n]), lastRecords(l.batches[n:n+next])
	err := s.all(func() error { return s.goHome(n, now) }, func() error {
		if s.save(later) != nil {
			next = 0 // the next round meets the error again
		}
		return nil
	})
	if err != nil {
		return err
	}
	if l.ready = next; moved >= maxRecords/2 {
		rate := moved * int64(time.Second) / int64(s.Loop.Now()-begun+1)
		l.window = int(min(max(rate, maxRecords), l.pages))
	}
	return nil
}

// goHome writes the records of the first n batches, whose old blocks are saved, and retires them.
func (s *source) goHome(n int, records []*record) error {
	if err := s.all(s.changes.write, s.note); err != nil { // S7, S5
		return err
	}
	last := s.log.batches[n-1]
	if err := s.durably(func() error { return s.writeHome(records, last.end) }, s.flushHome); err != nil {
		return err
	}
	s.header.Start, s.header.Previous = last.end, last.sum
	s.edits++
	if err := s.note(); err != nil {
		return err
	}
	for i := 0; s.saving && i < len(records); i++ {
		s.saved.add(records[i].block)
	}
	s.log.retire(n)
	return nil
}

// pick returns how many batches from the given one on make a round.
func (l *log) pick(from, most int) (n int) {
	for _, b := range l.batches[from:] {
		if most -= 1 + len(b.records); n > 0 && most < 0 {
			break
		}
		n++
	}
	return n
}

// lastRecords of each block in some batches, by block.
func lastRecords(batches []*batch) (last []*record) {
	for _, b := range batches {
		for i := range b.records {
			last = append(last, &b.records[i])
		}
	}
	seen := make(map[int64]bool, len(last))
	slices.Reverse(last)
	last = slices.DeleteFunc(last, func(r *record) (superseded bool) {
		superseded, seen[r.block] = seen[r.block], true
		return superseded
	})
	slices.SortFunc(last, func(a, b *record) int { return cmp.Compare(a.block, b.block) })
	return last
}

// save what records will overwrite, or break the moments. Only the source's own disks make it fail.
func (s *source) save(records []*record) error {
	var length int64
	for _, m := range s.moments {
		if m.whole() {
			length = max(length, m.Length)
		}
	}
	items := make([]item, 0, len(records))
	for _, r := range records {
		if r.block*page < length && !s.saved.has(r.block) {
			items = append(items, item{block: r.block})
		}
	}
	if len(items) == 0 {
		return nil
	}
	b := s.Loop.Alloc(len(items) * page)
	if err := s.readOld(items, b); err != nil {
		s.Loop.Free(b)
		return err
	}
	// The cache may never answer, so another fiber asks it, and owns the buffer.
	moments, stored := slices.Clone(s.moments), false
	ended := func() bool { return stored || s.over() || !slices.ContainsFunc(moments, (*moment).whole) }
	s.spawn(func() {
		defer s.Loop.Free(b)
		for !ended() {
			stored = s.store(moments, items)
		}
	})
	if l := &s.log; !s.within(slowCache, ended) {
		l.lenient, l.full = true, false
		l.kick()
		for !ended() {
			s.until(func() bool { return ended() || l.full })
			if !s.within(patience, func() bool { return ended() || !l.full }) {
				s.breakAll(moments, cacheSilent)
			}
		}
		l.lenient = false
	}
	if s.over() {
		return block.ErrGone
	}
	return nil
}

// readOld reads the blocks of items at home. One that the medium has lost is saved as such.
func (s *source) readOld(items []item, b []byte) error {
	var t transfer
	for i := range items {
		items[i].data = pageOf(b, i)
		t.read(items[i].data, items[i].block*page)
	}
	err := s.run(s.volume.home, &t)
	switch half := len(items) / 2; {
	case !errors.Is(err, block.ErrIO):
		return err
	case half == 0:
		items[0].data = nil
		return nil
	default:
		return cmp.Or(s.readOld(items[:half], b), s.readOld(items[half:], b[half*page:]))
	}
}

// store tries once to save items, and else does what may help the next try.
func (s *source) store(moments []*moment, items []item) bool {
	c := s.cache()
	if c == nil {
		s.within(retry, func() bool { return s.cache() != nil })
		return false
	}
	err := c.save(s, moments, items)
	switch urgent := s.log.full && s.log.lenient && s.Loop.Now()-s.log.since > patience/2; {
	case err == nil:
		return true
	case errors.Is(err, errDamaged):
		s.breakAll(moments, cacheLost)
	case !errors.Is(err, errFull):
		s.sleep(retry)
	case c.header.Sweeping || c.review || c.volume.table.Cache.Grows && !urgent:
		c.awaitRoom()
	case errors.Is(c.sacrifice(), errFull):
		s.breakAll(moments, cacheFull)
	}
	return false
}

// writeHome reads the log up to a position, and writes the blocks of records.
func (s *source) writeHome(records []*record, end int64) error {
	l := &s.log
	b := s.Loop.Alloc(int(end-l.start) * page)
	defer s.Loop.Free(b)
	var logged, home transfer
	for at := l.start; at < end; at++ {
		logged.read(pageOf(b, at-l.start), l.offset(at))
	}
	if err := s.run(s.toLog, &logged); err != nil {
		return err
	}
	data := func(r *record) []byte { return pageOf(b, max(r.at-l.start, 0)) }
	for _, r := range records {
		if r.kind&kindZero != 0 {
			zero := part{op: block.Zero, offset: r.block * page, length: page}
			if r.kind&kindUnmap != 0 {
				zero.flags = block.Unmap
			}
			home.add(zero)
			continue
		}
		// A record that the disks have lost, as after a failed flush, gives way to the one before it.
		var good uint8
		r.visible(func(x *record, sectors uint8) {
			if x.lay(data(r), data(x), sectors) {
				good |= sectors
			} else {
				good |= l.salvage(x, sectors, data(r), data)
			}
		})
		if good == allSectors {
			home.write(data(r), r.block*page, 0)
			continue
		}
		for good != 0 { // each run of sectors needs aligned memory
			first := bits.TrailingZeros8(good)
			n := bits.TrailingZeros8(^(good >> first))
			p := s.Loop.Alloc(n * sector)
			defer s.Loop.Free(p)
			copy(p, data(r)[first*sector:])
			home.write(p, r.block*page+int64(first)*sector, 0)
			good &^= (1<<n - 1) << first
		}
	}
	return s.run(s.volume.home, &home)
}

// salvage lays the records before a damaged one over its sectors, and returns those that it has found. The next flush
// of a user reports the loss.
func (l *log) salvage(lost *record, sectors uint8, to []byte, data func(*record) []byte) (found uint8) {
	if !lost.damaged {
		lost.damaged = true
		_ = l.source.lapsed(fmt.Errorf("the snapshot log lost a write at %d: %w", lost.block*page, errDamaged))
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
