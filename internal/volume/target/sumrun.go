package target

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A sumRun reads neighbouring pages of checksums with one request, on behalf of their loads.
type sumRun struct {
	block.Request
	s *sums
	// waiting has the loads that want a plex read, in the order of their pages.
	waiting []*sumLoad
	// served has those for which the request is on its way.
	served []*sumLoad
	until  time.Duration
}

// read for all loads that want the same plex as the first one.
func (r *sumRun) read() {
	if len(r.waiting) == 0 {
		return
	}
	m, first := r.s.m, r.waiting[0]
	r.served = r.served[:0]
	for _, l := range r.waiting {
		if l.plex == first.plex {
			r.served = append(r.served, l)
		} else {
			l.readAlone()
		}
	}
	r.waiting = r.waiting[:0]
	pages := r.served[len(r.served)-1].p.number - first.p.number + 1
	r.until = first.until
	r.Op = block.Read
	r.Offset = sumsJournal + first.p.number*page
	r.Length = pages * page
	r.Data = m.core.Loop.Alloc(int(r.Length))
	r.Owner = r
	r.Until = &r.until
	m.core.busy++
	first.plex.sums.Submit(&r.Request)
}

// Completed implements [block.Owner].
func (r *sumRun) Completed(*block.Request) {
	m, first := r.s.m, r.served[0].p.number
	for _, l := range r.served {
		if r.Err != nil { // one bad page must not cost its neighbours their checksums
			l.readAlone()
			continue
		}
		at := (l.p.number - first) * page
		l.answered(r.Data[at:at+page], nil)
	}
	m.core.Loop.Free(r.Data)
	r.read()
	m.core.release()
}
