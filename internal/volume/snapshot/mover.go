package snapshot

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// roundDelay is how long a few records wait for more.
	roundDelay = 200 * time.Millisecond
	// slowCache is the time after which a source uses its whole log rather than wait.
	slowCache = 100 * time.Millisecond
	// cachePatience is how long users wait for the cache before the snapshots break (S5). Other waits of users have the
	// same bound.
	cachePatience = 5 * time.Second
)

// round is how many pages a mover takes at a time.
func (s *Set) round() int { return max(s.Memory/4/page/(s.moving+1), 1) }

// due reports whether the mover has no reason to wait for more.
func (l *log) due() bool { return l.ready > 0 || l.enough(l.start, l.records) }

// enough reports whether so many records from a position on are worth a round.
func (l *log) enough(from int64, records int) bool {
	awaited := l.drainWaiters > 0 || l.full
	return awaited || records >= l.window/2 || l.head-from >= min(l.pages/4, int64(l.source.round()))
}

// mover empties the log, for as long as the source lives.
func (s *source) mover() {
	l := &s.log
	for {
		s.Until(func() bool { return s.closing() || len(l.batches) > 0 })
		s.Within(roundDelay, func() bool { return s.closing() || l.due() || !s.tracking })
		if s.closing() {
			return
		}
		s.report(s.move())
		if s.idle() {
			s.Changed(s.volume.id)
		}
		if l.stuck != nil { // not again at once, if it is all that is left
			s.Within(time.Second, func() bool { return s.closing() || l.head > l.carried || len(l.batches) > 2 })
		}
	}
}

// drainLog waits until all that the log has now is home.
func (s *source) drainLog() error {
	l, head := &s.log, s.log.head
	l.drainWaiters++
	s.Until(func() bool { return l.start >= head || s.workErr != nil || s.closing() })
	l.drainWaiters--
	if l.start < head {
		return cmp.Or(s.workErr, block.ErrGone)
	}
	return nil
}

// move the first batches home, and meanwhile save for those that follow. Each step can be repeated.
func (s *source) move() error {
	l := &s.log
	begun := s.Loop.Now()
	most := s.round()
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
	now := lastRecords(l.batches[:n])
	later := lastRecords(l.batches[n : n+next])
	err := s.all(func() error { return s.writeBack(n, now) }, func() error {
		if s.save(later) != nil {
			next = 0 // the next round meets the error again
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.ready = next
	if moved >= maxRecords/2 {
		rate := moved * int64(time.Second) / int64(s.Loop.Now()-begun+1)
		l.window = int(min(max(rate, maxRecords), l.pages))
	}
	return nil
}

// writeBack writes the records of the first n batches, whose old blocks are saved, and retires them.
func (s *source) writeBack(n int, records []*record) error {
	if err := s.all(s.changes.write, s.writeHeader); err != nil { // S7, S5
		return err
	}
	s.checkHome(n, records)
	last := s.log.batches[n-1]
	if err := s.durably(func() error { return s.writeHome(n, records) }, s.flushHome); err != nil {
		return err
	}
	s.header.Start, s.header.Previous = last.end, last.sum
	s.edits++
	if err := s.writeHeader(); err != nil {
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
		most -= 1 + len(b.records)
		if n > 0 && most < 0 {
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

// savedLength is how many bytes of the source some moment needs.
func (s *source) savedLength() (length int64) {
	for _, m := range s.moments {
		if m.whole() {
			length = max(length, m.Length)
		}
	}
	return length
}

// save what records will overwrite, or break the moments. Only the source's own disks make it fail.
func (s *source) save(records []*record) error {
	length := s.savedLength()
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
	ended := func() bool { return stored || s.closing() || !slices.ContainsFunc(moments, (*moment).whole) }
	s.Spawn(func() {
		defer s.Loop.Free(b)
		for !ended() {
			stored = s.store(moments, items)
		}
	})
	l := &s.log
	if !s.Within(slowCache, ended) {
		l.unthrottled, l.full = true, false
		l.kick()
		for !ended() {
			relieved := func() bool { return ended() || !s.stalled() }
			s.Until(func() bool { return ended() || s.stalled() })
			s.urgent = !s.Within(cachePatience/2, relieved)
			if !s.Within(cachePatience/2, relieved) {
				s.breakAll(moments, cacheSilent)
			}
			s.urgent = false
		}
		l.unthrottled = false
	}
	if s.closing() {
		return block.ErrGone
	}
	s.noteHoles(items)
	return nil
}

// noteHoles marks the moments as suspect for which a block could not be saved.
func (s *source) noteHoles(items []item) {
	for _, it := range items {
		if it.data != nil {
			continue
		}
		for _, m := range s.moments {
			s.markSuspect(m, it.block*page, (it.block+1)*page)
			s.persistSuspect(m, len(m.suspect.ranges) > 0)
		}
	}
}

// stalled reports whether a user may be waiting for the mover. A fill alone can wait for as long as it takes.
func (s *source) stalled() bool {
	waitsForRoom := s.log.full && slices.ContainsFunc(s.log.waiting, func(o *op) bool { return !o.own })
	waitsForCopy := len(s.fill.waiting) > 0
	waitsForPlan := len(s.held) > 0 && !s.fill.planned()
	return waitsForRoom || waitsForCopy || waitsForPlan
}

// readOld reads the blocks of items at home. One counts as lost only if it fails again a little later, while the volume
// answers elsewhere: an outage must leave no holes in snapshots.
func (s *source) readOld(items []item, b []byte) error {
	lost := func(it item) bool { return it.data == nil }
	if err := s.readEach(items, b); err != nil || !slices.ContainsFunc(items, lost) {
		return err
	}
	s.Sleep(time.Second)
	var err error
	for i, last := int64(0), s.volume.length()/page-1; i == 0 || i <= 2 && err != nil; i++ {
		err = s.read(s.volume.home, b[:page], last*i/2*page)
	}
	if err != nil {
		return err
	}
	return s.readEach(items, b)
}

func (s *source) readItems(items []item, b []byte) error {
	var t transfer
	for i := range items {
		items[i].data = pageOf(b, i)
		t.read(items[i].data, items[i].block*page)
	}
	return s.run(s.volume.home, &t)
}

// readEach leaves the items without data whose blocks are bad.
func (s *source) readEach(items []item, b []byte) error {
	err := s.readItems(items, b)
	switch half := len(items) / 2; {
	case !errors.Is(err, block.ErrIO):
		return err
	case half == 0:
		items[0].data = nil
		return nil
	default:
		return cmp.Or(s.readEach(items[:half], b), s.readEach(items[half:], b[half*page:]))
	}
}

// store tries once to save items, and else does what may help the next try.
func (s *source) store(moments []*moment, items []item) bool {
	c := s.cache()
	if c == nil {
		s.Within(retry, func() bool { return s.cache() != nil })
		return false
	}
	err := c.save(s, moments, items)
	switch {
	case err == nil:
		return true
	case errors.Is(err, errDamaged):
		s.breakAll(moments, cacheLost)
	case !errors.Is(err, errFull):
		s.Sleep(retry)
	case c.header.Sweeping || c.needsReconcile || c.volume.table.Cache.Grows && !s.urgent:
		c.awaitRoom()
	default:
		if err := c.evictMoment(); errors.Is(err, errFull) {
			s.breakAll(moments, cacheFull)
		}
	}
	return false
}
