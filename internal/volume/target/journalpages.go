package target

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The journal's pass writes the pages of checksums in their places, in order.

const (
	// scatteredPages are read and written at a time, each with a request of its own.
	scatteredPages = 64
	// runPages are read and written with one request.
	runPages = 256
	// longestGap is how many pages that need no write are moved with their neighbours, to save a request.
	longestGap = 8
)

// want chooses the pages of a pass: all, or those that the disks lack.
func (j *journal) want(all bool) {
	s := j.s
	j.at = 0
	j.urgent = nil
	j.wanted = s.postponed.pages.resized(s.pageCount())
	if all {
		s.m.markUnblank(j.wanted)
	}
	add := func(n int64) {
		if n < s.pageCount() {
			j.wanted.set(n)
		} else { // the mirror has shrunk
			j.urgent = append(j.urgent, n)
		}
	}
	for n := range s.overlay {
		add(n)
	}
	for n, p := range s.pages {
		if p.stale {
			add(n)
		}
	}
	slices.Sort(j.urgent)
	j.mark()
}

// hurry the stale pages if they fill the cache. A pass over a large mirror would come to them too late.
func (j *journal) hurry() {
	s := j.s
	if len(j.urgent) > 0 || !s.cache.halfStale() {
		return
	}
	for n, p := range s.pages {
		if p.stale {
			j.urgent = append(j.urgent, n)
		}
	}
	slices.Sort(j.urgent)
}

// nextPages returns the pages that are written next, in order: a run without holes, or scattered ones.
func (j *journal) nextPages() (some []int64) {
	if len(j.urgent) > 0 {
		n := min(len(j.urgent), scatteredPages)
		some, j.urgent = j.urgent[:n], j.urgent[n:]
		return some
	}
	first := j.wanted.next(j.at)
	for n := first; n >= 0 && n < first+runPages; n = j.wanted.next(n + 1) {
		some = append(some, n)
	}
	last := some[len(some)-1]
	if len(some) > longestGap && last-first < int64(len(some))*longestGap {
		some = some[:0]
		for n := first; n <= last; n++ {
			some = append(some, n)
		}
	} else {
		for n := j.wanted.next(last + 1); n >= 0 && len(some) < scatteredPages; n = j.wanted.next(n + 1) {
			some = append(some, n)
		}
	}
	j.at = some[len(some)-1] + 1
	return some
}

// pages writes the rest of the pass. Until a flush has made pages durable they stay in memory, and count as changed.
func (j *journal) pages(end func(error)) {
	s := j.s
	isDone := len(j.urgent) == 0 && j.wanted.next(j.at) < 0
	if !isDone && (len(j.urgent) > 0 || len(j.sent) < max(scatteredPages, s.cache.limit/8)) {
		j.writePages(j.nextPages(), end)
		return
	}
	j.send(false, func(p *plex) {
		j.leg(p, 0, nil)
		j.legs[len(j.legs)-1].Op = block.Flush
	}, func(err error) {
		j.unpin(err == nil)
		if err != nil || isDone {
			j.wanted = nil
			end(err)
			return
		}
		j.mark()
		some := j.nextPages() // the pass goes on, however many pages are urgent
		j.hurry()
		j.writePages(some, end)
	})
}

// writePages brings some pages into memory, writes them, and goes on with the pass.
func (j *journal) writePages(some []int64, end func(error)) {
	s := j.s
	fail := func(err error) {
		j.unpin(false)
		end(err)
	}
	if j.interrupted() {
		fail(errSuspended)
		return
	}
	j.pin(some)
	t := &pageWait{j: j, pages: some, fail: fail}
	t.proceed = func() {
		buffer := s.m.core.Loop.Alloc(len(some) * page)
		for i, n := range some {
			p := s.pages[n]
			if s.postponed.has(n) {
				p.changed()
			}
			p.encode(buffer[i*page:], s.m.id)
			p.sent = true
		}
		j.send(false, func(p *plex) { j.places(p, some, buffer) }, func(err error) {
			s.m.core.Loop.Free(buffer)
			if err != nil {
				fail(err)
				return
			}
			j.pages(end)
		})
	}
	t.resume()
}

// pin some pages until they are durable, and begin to read those that are not in memory.
func (j *journal) pin(some []int64) {
	s := j.s
	var run *sumRun
	if isRun := some[len(some)-1]-some[0] == int64(len(some)-1); isRun && !s.unsure {
		run = &sumRun{s: s}
	}
	for _, n := range some {
		p := s.pages[n]
		switch {
		case p == nil:
			p = s.admit(n)
			p.pins++
			p.load.run = run
			p.load.next()
		case p.unchecked:
			p.pins++
			s.recheck(p)
		default:
			p.pins++
		}
	}
	j.sent = append(j.sent, some...)
	if run != nil {
		run.read()
	}
}

// places adds the writes of the pages that a plex lacks. Short gaps between them are written, too.
func (j *journal) places(p *plex, some []int64, buffer []byte) {
	s := j.s
	lacks := func(i int) bool { return s.pages[some[i]].stale || s.m.summed&(1<<p.number) == 0 }
	follows := func(i int) bool { return i < len(some) && some[i] == some[i-1]+1 && !s.pages[some[i]].unread }
	for from := 0; from < len(some); {
		if !lacks(from) {
			from++
			continue
		}
		to := from + 1
		for i := to; follows(i) && i-to <= longestGap; i++ {
			if lacks(i) {
				to = i + 1
			}
		}
		j.leg(p, sumsJournal+some[from]*page, buffer[from*page:to*page])
		from = to
	}
}

// mark the plexes before pages are sent: if one fails a flush until they are durable, it may have forgotten them.
func (j *journal) mark() {
	for _, p := range j.s.m.plexes {
		j.flushFailures[p.number] = p.flushFailures
	}
}

// unpin the pages that were sent. If they are durable the disks have them, as far as they have not changed since.
func (j *journal) unpin(durable bool) {
	for _, n := range j.sent {
		p := j.s.pages[n]
		if durable && p.sent {
			p.markClean()
		}
		p.unpin()
	}
	j.sent = j.sent[:0]
}

// pageWait waits until some pages are in memory.
type pageWait struct {
	j       *journal
	pages   []int64
	proceed func()
	fail    func(error)
}

func (t *pageWait) resume() {
	if t.j.interrupted() {
		t.fail(errSuspended)
		return
	}
	for len(t.pages) > 0 {
		if p := t.j.s.pages[t.pages[0]]; p.load != nil {
			p.waiting.add(t)
			return
		}
		t.pages = t.pages[1:]
	}
	t.proceed()
}

func (t *pageWait) abandon(err error) { t.fail(err) }
