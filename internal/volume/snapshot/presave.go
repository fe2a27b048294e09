package snapshot

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// aheadPatience is how long a write waits for blocks that are being saved, before it takes the log (S5).
const aheadPatience = 250 * time.Millisecond

// presaver saves the blocks in front of a user who writes long requests in order. Those then go straight home, which
// spares the disks a write to the log and a read from it. Whenever that fails, the writes take the log as usual.
type presaver struct {
	source *source
	// start is the offset at which the present run of writes began.
	start int64
	// end is the highest offset that the run has reached.
	end int64
	// written counts the bytes that the run has written.
	written int64
	// next is the offset at which saving goes on.
	next int64
	// from is the beginning of the range that is being saved.
	from int64
	// to is the end of that range.
	to int64
	// busy is true while a fiber saves blocks.
	busy bool
	// late is true if a write has given up waiting for the range, so that no other write waits for it.
	late bool
}

// least is the bytes that are worth a commit of the cache, most the longest lead.
func (a *presaver) least() int64 { return int64(a.source.Memory) / 32 }
func (a *presaver) most() int64  { return int64(a.source.Memory) / 4 }

// goal is the offset up to which blocks are to be saved, or 0 if the run is too short. Nobody may ever write what lies
// beyond the run, so that is at most a quarter of it.
func (a *presaver) goal() int64 {
	if a.written/4 < a.least() {
		return 0
	}
	return min(a.start+a.written+a.written/4, a.end+a.most(), a.source.volume.length()) / page * page
}

// follow a long write of a user.
func (a *presaver) follow(r *block.Request) {
	if disorder := 4 * r.Length; r.Offset < max(a.start, a.end-disorder) || r.Offset > a.end+disorder {
		a.start = r.Offset
		a.end = r.Offset
		a.written = 0
		a.next = 0
	}
	first := a.written == 0
	a.end = max(a.end, r.End())
	a.written = a.written + r.Length
	if first || a.late || a.goal() < r.End() || !a.possible() {
		a.next = max(a.next, pageCount(r.End())*page)
	}
	if !first && !a.busy && a.due() {
		a.busy = true
		a.from = a.next
		a.to = a.next
		a.source.Spawn(a.work)
	}
}

// possible reports whether no moment is being taken, and the cache has plenty of room. So blocks that nobody writes
// break nothing, and take no room from a restore.
func (a *presaver) possible() bool {
	s := a.source
	c := s.cache()
	return c != nil && s.keeps() && s.holds == 0 && !s.closing() && s.wanted.Fill == nil &&
		c.usedBytes()+a.most() <= c.volume.length()/4*3
}

func (a *presaver) due() bool {
	return a.goal() > a.next && (a.goal()-a.next >= a.least() || a.next < a.end) && a.possible()
}

// coming reports whether the blocks of a write are about to be saved.
func (a *presaver) coming(r *block.Request) bool {
	return a.busy && !a.late && r.End() > a.from && (r.Offset < a.to || r.Offset >= a.start && r.End() <= a.goal())
}

// await the blocks of a write for a short time, and try it again.
func (a *presaver) await(o *op) {
	o.awaited = true
	a.source.Spawn(func() {
		_ = a.source.changes.write() // the next try meets an error again
		if !a.source.Within(aheadPatience, func() bool { return !a.coming(o.user) }) {
			a.late = true
		}
		o.write()
	})
}

func (a *presaver) work() {
	for a.due() {
		a.from, a.to = a.next, min(a.goal(), a.next+a.most())
		a.next = a.to
		if a.save() != nil {
			a.start, a.written = a.end, 0 // the mover meets the error again, and knows what to do
		}
		a.late = false
	}
	a.busy = false
}

// save the blocks between from and to. No hold waits for this, so it serves only the moments that it began with. If a
// home is overwritten meanwhile, the cache has the old block already and ignores this one.
func (a *presaver) save() error {
	s := a.source
	c := s.cache()
	moments := slices.Clone(s.moments)
	current := s.header.Current
	var items []item
	for b, end := a.from/page, min(a.to, s.savedLength())/page; b < end; b++ {
		if !s.saved.has(b) {
			items = append(items, item{block: b})
		}
	}
	if len(items) == 0 {
		return nil
	}
	b := s.Loop.Alloc(len(items) * page)
	defer s.Loop.Free(b)
	if err := s.readItems(items, b); err != nil {
		return err
	}
	if err := c.save(s, moments, items); err != nil { // S3
		return err
	}
	if err := s.writeHeader(); err != nil { // S5
		return err
	}
	for i := 0; s.saving && s.header.Current == current && i < len(items); i++ {
		s.saved.add(items[i].block)
	}
	return nil
}
