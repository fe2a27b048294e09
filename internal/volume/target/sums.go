package target

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// sums knows the checksum of each whole block of 4 KiB of a mirror: one for all
// plexes, which hold the same. A page of them is in memory while it is used; what
// the disks have may lag for dirty regions and those in recovery (M9).
type sums struct {
	m      *mirror
	pages  map[int64]*sumPage
	cache  *SumCache
	relief block.Timer

	// changed lists the checksums that were set since the journal was written.
	changed []sumEntry
	// overlay is what the journal of the last process says of pages that are not in memory yet.
	overlay   map[int64][]sumEntry
	postponed postponed
	journal   journal
	zero      uint32
	// unsure is true if an older program has written the maps, which could say of a plex that it had all checksums when
	// it had not. The mirror then compares what the plexes say until all have the same.
	unsure bool
	// compared is true if the plexes in service are known to agree. It matters only while unsure is true.
	compared bool
	// unread has a bit for each plex whose journal could not be read.
	unread uint32
}

// A sum of 0 says nothing.
type sumPage struct {
	of     *sums
	number int64
	sums   *[sumsPerPage]uint32
	// stale is true if the page may be newer than its place on the disks. The cache keeps it meanwhile.
	stale bool
	// sent is true if the page has not changed since it was last sent to the disks.
	sent bool
	// load is the read that fills the page, or nil once the page is ready.
	load *sumLoad
	// unchecked is true if sums.unsure held when a plex entered service, and the page was not compared since.
	unchecked bool
	// unread is true if no plex has answered, and nothing was noted since. The next request asks the disks again.
	unread bool
	// pins counts the requests that need the page in memory.
	pins    int
	waiting queue
	older   *sumPage
	newer   *sumPage
}

type sumEntry struct {
	block int64
	sum   uint32
	from  uint32 // a bit for each plex whose journal says so, in an overlay
}

// SumCache is the memory that all volumes of a process have for checksums. It belongs to their loop.
type SumCache struct {
	limit, used int // pages
	stale       int
	waiting     int // entries of journals whose pages were not in memory since the start
	// The list by last use.
	oldest, newest *sumPage
	spare          *sumPage
	notes          noteStore
}

// mostWaiting entries of journals are kept in memory after a start: 2 MiB.
const mostWaiting = 1 << 17

// sumPageSize is what a page costs, bytes.
const sumPageSize = 4096 + 160

// NewSumCache of so many bytes for pages, and half as many for notes. What is in use at one time can need more.
func NewSumCache(bytes int) *SumCache {
	return &SumCache{limit: max(bytes/sumPageSize, 64), notes: noteStore{limit: bytes / 2 / sumNoteSize}}
}

// errSuspended ends work of a mirror's own that goes on under the next table.
var errSuspended = errors.New("the table is being changed")

var errChecksum = fmt.Errorf("%w: no plex has data that matches the checksum", block.ErrIO)

func (s *sums) init(m *mirror) {
	s.m, s.cache = m, m.core.Sums
	s.postponed.store = &s.cache.notes
	s.relief.Fire = func() {
		if !s.journal.running && !s.m.suspended {
			s.journal.whole = true
			s.journal.persist(func(error) {})
		}
	}
	s.pages = map[int64]*sumPage{}
	s.overlay = map[int64][]sumEntry{}
	s.zero = sumOf(make([]byte, page))
	s.journal.init(s)
}

// pageCount is the number of pages that the mirror's checksums take.
func (s *sums) pageCount() int64 { return (s.m.size + page*sumsPerPage - 1) / (page * sumsPerPage) }

func sumOf(b []byte) uint32 { return max(crc32.Checksum(b, castagnoli), 1) }

// ensure brings the pages of a range into memory, and keeps them there until release: what is compared with them may
// come late. If it returns false, the step is resumed when more pages have come.
func (s *sums) ensure(from, to int64, who step) bool {
	first := from / page / sumsPerPage
	last := (to - 1) / page / sumsPerPage
	for n := first; n <= last; n++ {
		if !s.pin(n, last, who) {
			for pinned := first; pinned < n; pinned++ {
				s.pages[pinned].pins--
			}
			return false
		}
	}
	return true
}

// pin a page at once, because fetching the next one may evict it. If it is not ready, the step waits for it, and the
// pages up to last are read ahead.
func (s *sums) pin(n, last int64, who step) bool {
	p := s.pages[n]
	if p == nil || p.unchecked {
		if s.m.suspended {
			s.m.wait(&s.m.deferred, who)
			return false
		}
		p = s.fetch(n)
	}
	if p.load != nil {
		for ahead := n + 1; ahead <= min(last, n+32) && !s.m.suspended; ahead++ {
			if s.pages[ahead] == nil {
				s.fetch(ahead)
			}
		}
		p.waiting.add(who)
		return false
	}
	s.cache.touch(p)
	p.pins++
	return true
}

func (s *sums) release(from, to int64) {
	for n := from / page / sumsPerPage; n <= (to-1)/page/sumsPerPage; n++ {
		s.pages[n].unpin()
	}
}

func (p *sumPage) unpin() {
	p.pins--
	if p.unread && p.pins == 0 && p.load == nil {
		p.of.cache.drop(p)
	}
}

func (c *SumCache) touch(p *sumPage) {
	if c.newest == p {
		return
	}
	c.unlink(p)
	c.link(p)
}

func (c *SumCache) link(p *sumPage) {
	p.older, p.newer = c.newest, nil
	if c.newest != nil {
		c.newest.newer = p
	} else {
		c.oldest = p
	}
	c.newest = p
}

func (c *SumCache) unlink(p *sumPage) {
	if p.older != nil {
		p.older.newer = p.newer
	} else {
		c.oldest = p.newer
	}
	if p.newer != nil {
		p.newer.older = p.older
	} else {
		c.newest = p.older
	}
}

// room for one more page. If many can't go because the disks lack them, the disks get them soon.
func (c *SumCache) room() {
	p := c.oldest
	for looked := 0; c.used >= c.limit && p != nil && looked < 64; looked++ {
		next := p.newer
		switch {
		case p.stale:
			c.touch(p) // it must not hide the pages that can go
			if c.halfStale() {
				p.of.relieve()
			}
		case p.load == nil && p.pins == 0:
			c.drop(p)
		}
		p = next
	}
}

func (c *SumCache) halfStale() bool { return c.stale >= c.limit/2 }

func (c *SumCache) drop(p *sumPage) {
	c.unlink(p)
	c.used--
	p.markClean()
	delete(p.of.pages, p.number)
	p.of = nil
	c.spare = p
}

// relieve the cache of what the disks lack.
func (s *sums) relieve() {
	if s.relief.Index == 0 && !s.journal.running {
		s.m.core.Loop.Set(&s.relief, s.m.core.Loop.Now())
	}
}

// close gives the pages of a closed mirror back to the cache. Those that somebody still uses stay.
func (s *sums) close() {
	s.m.core.Loop.Stop(&s.relief)
	s.postponed.forgetAll()
	for n, entries := range s.overlay {
		s.cache.waiting -= len(entries)
		delete(s.overlay, n)
	}
	for _, p := range s.pages {
		if p.pins == 0 && p.load == nil {
			s.cache.drop(p)
		} else {
			p.markClean() // so that it can go later
		}
	}
}

// changed notes that the page is newer than its place on the disks.
func (p *sumPage) changed() {
	p.sent, p.unread = false, false
	p.of.postponed.forget(p.number)
	if !p.stale {
		p.stale = true
		p.of.cache.stale++
	}
}

// markClean notes that the page is as on the disks, or is no longer needed.
func (p *sumPage) markClean() {
	if p.stale {
		p.stale = false
		p.of.cache.stale--
	}
}

// fetch a page that is unchecked, or not in memory: then make room for it.
func (s *sums) fetch(n int64) *sumPage {
	if p := s.pages[n]; p != nil {
		s.recheck(p)
		return p
	}
	p := s.admit(n)
	p.load.next()
	return p
}

// admit a page to the cache. The caller begins its load.
func (s *sums) admit(n int64) *sumPage {
	c := s.cache
	c.room()
	p := c.spare
	c.spare = nil
	if p == nil {
		p = &sumPage{sums: new([sumsPerPage]uint32)}
	}
	p.of = s
	p.number = n
	p.unchecked = false
	p.stale = false
	p.pins = 0
	p.unread = false
	s.pages[n] = p
	c.used++
	c.link(p)
	p.load = &sumLoad{s: s, p: p}
	return p
}

// write notes the sums of what has been written to all plexes. If data is nil, zeroes were written.
func (s *sums) write(from, to int64, data []byte) {
	for at := from &^ (page - 1); at < to; at += page {
		sum := uint32(0) // a part of a block was written: nothing is known of it
		if at >= from && at+page <= to {
			sum = s.zero
			if data != nil {
				sum = sumOf(data[at-from : at-from+page])
			}
		}
		s.set(at/page, sum)
	}
}

// set the checksum of a block. Where plexes may differ since a crash, their checksums may, too: then it is written
// although it is what was read from one of them. So is 0, which a page that could not be read has, too.
func (s *sums) set(b int64, sum uint32) {
	s.m.clearDamage(b*page, b*page+1)
	p := s.pages[b/sumsPerPage]
	if p.load != nil { // the write has had the page since before it was checked again
		bitmap(p.load.written[:]).set(b % sumsPerPage)
	}
	if p.sums[b%sumsPerPage] == sum && sum != 0 && !s.m.recovery.has(b*page>>s.m.shift) {
		return
	}
	p.sums[b%sumsPerPage] = sum
	p.changed()
	s.journalLater(b, sum)
}

// journalLater notes a checksum for the next run of the journal. One that is too long writes the pages instead.
func (s *sums) journalLater(b int64, sum uint32) {
	if len(s.changed) <= journalEntries {
		s.changed = append(s.changed, sumEntry{block: b, sum: sum})
	}
}

// wrong finds the first block from at on that is not what its sum says, or -1 if there is none. The caller has ensured
// the pages.
func (s *sums) wrong(at, from int64, data []byte) int64 {
	to := from + int64(len(data))
	for at = (at + page - 1) &^ (page - 1); at+page <= to; at += page {
		sum := s.pages[at/page/sumsPerPage].sums[at/page%sumsPerPage]
		if sum != 0 && sum != sumOf(data[at-from:at-from+page]) {
			return at
		}
	}
	return -1
}

func (p *sumPage) encode(b []byte, mirror ID) {
	le := binary.LittleEndian
	copy(b, sumsMagic)
	le.PutUint64(b[8:], uint64(p.number))
	copy(b[16:], mirror[:])
	for i, sum := range p.sums {
		le.PutUint32(b[32+4*i:], sum)
	}
	le.PutUint32(b[4:], crc32.Checksum(b[8:page], castagnoli))
}

func (p *sumPage) decode(b []byte, mirror ID) bool {
	le := binary.LittleEndian
	if string(b[:4]) != sumsMagic || int64(le.Uint64(b[8:])) != p.number || ID(b[16:32]) != mirror ||
		le.Uint32(b[4:]) != crc32.Checksum(b[8:page], castagnoli) {
		return false
	}
	for i := range p.sums {
		p.sums[i] = le.Uint32(b[32+4*i:])
	}
	return true
}

// compareAgain with a plex that comes into service, if it is not sure: it may be the one that is right.
func (s *sums) compareAgain() {
	s.compared = false
	for _, p := range s.pages {
		p.unchecked = s.unsure
	}
}

// resize after the mirror has grown or shrunk: what is known beyond its end is not.
func (s *sums) resize() {
	last := (s.m.size - 1) / page
	for n, p := range s.pages {
		for i := range p.sums {
			if b := n*sumsPerPage + int64(i); b >= last && p.sums[i] != 0 && (b > last || s.m.size%page != 0) {
				p.sums[i] = 0
				p.changed()
			}
		}
	}
	s.journal.whole = true
}
