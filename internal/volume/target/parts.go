package target

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A checksum is one of a whole block of 4 KiB. Who reads or writes a part of a block, as file systems with smaller
// blocks do, needs the rest of it, too: to know whether it is right, and what its next checksum is.

// partial reports whether the range has a part of a block that has a checksum.
func (m *mirror) partial(from, to int64) bool {
	return m.sums != nil && (from%page != 0 || to%page != 0 && to != m.size)
}

// readParts of blocks at the ends of a read, and the whole ones between.
func (m *mirror) readParts(r *block.Request) {
	first := (r.Offset + page - 1) &^ (page - 1)
	last := r.End()
	if last != m.size {
		last &^= page - 1
	}
	if r.Offset/page == (r.End()-1)/page {
		m.readPart(r)
		return
	}
	cuts := slices.Compact([]int64{r.Offset, first, last, r.End()})
	s := m.core.split(r, len(cuts)-1)
	for i := range s.parts {
		s.parts[i].Offset = cuts[i]
		s.cut(i, cuts[i]-r.Offset, cuts[i+1]-cuts[i])
	}
	for i := range s.parts {
		m.submit(&s.parts[i])
	}
}

// part of a block that somebody reads. All of it is read.
type part struct {
	block.Request
	m    *mirror
	user *block.Request
	next *part
}

func (m *mirror) readPart(user *block.Request) {
	p := m.freeParts
	if p == nil {
		p = &part{m: m}
	} else {
		m.freeParts = p.next
	}
	p.next, p.user = nil, user
	p.Op = block.Read
	p.Flags = user.Flags
	p.Until = user.Until
	p.Owner = p
	p.Offset = user.Offset &^ (page - 1)
	p.Length = min(page, m.size-p.Offset)
	p.Data = m.core.Loop.Alloc(page)[:p.Length]
	m.submit(&p.Request)
}

// Completed implements [block.Owner].
func (p *part) Completed(*block.Request) {
	m := p.m
	user := p.user
	err := p.Err
	if err == nil {
		copy(user.Data, p.Data[user.Offset-p.Offset:])
	}
	m.core.Loop.Free(p.Data[:page])
	p.Data = nil
	p.user = nil
	p.Err = nil
	p.next = m.freeParts
	m.freeParts = p
	m.core.Loop.Complete(user, err)
}

// rest of a block of which a part is written.
type rest struct {
	block.Request
	w    *write
	busy bool
	// known is true if Data is the block as it was before.
	known bool
}

// rests asks for the blocks at the ends of a write. If it returns false, the write is resumed when they are here.
func (w *write) rests() bool {
	m, waiting := w.m, false
	if !w.asked {
		w.asked = true
		last := (w.to - 1) &^ (page - 1)
		for i, at := range [2]int64{w.from &^ (page - 1), last} {
			sameAsFirst := i == 1 && at == w.from&^(page-1)
			partlyWritten := m.partial(max(at, w.from), min(at+page, w.to))
			hasSum := at+page <= m.size
			// Where plexes may differ the checksum is made when they are alike again.
			if sameAsFirst || !partlyWritten || !hasSum || m.inRecovery(at, at+page) {
				continue
			}
			e := &w.ends[i]
			e.w = w
			e.busy = true
			e.Owner = e
			e.Op = block.Read
			e.Offset = at
			e.Length = page
			e.Data = m.core.Loop.Alloc(page)
		}
		for i := range w.ends {
			if w.ends[i].busy {
				m.readHeld(&w.ends[i].Request)
			}
		}
	}
	for i := range w.ends {
		waiting = waiting || w.ends[i].busy
	}
	return !waiting
}

// Completed implements [block.Owner].
func (e *rest) Completed(*block.Request) {
	w := e.w
	e.busy, e.known = false, e.Err == nil
	if w.rests() {
		w.resume()
	}
	w.m.core.release()
}

// sum the blocks at the ends as they are now.
func (w *write) sumEnds(data []byte) {
	for i := range w.ends {
		e := &w.ends[i]
		if !e.known {
			continue
		}
		from := max(e.Offset, w.from)
		to := min(e.Offset+page, w.to)
		now := e.Data[from-e.Offset : to-e.Offset]
		if data != nil {
			copy(now, data[from-w.from:])
		} else {
			clear(now)
		}
		w.m.sums.set(e.Offset/page, sumOf(e.Data))
	}
}

// forget the ends.
func (w *write) forgetEnds() {
	w.asked = false
	for i := range w.ends {
		if e := &w.ends[i]; e.Data != nil {
			w.m.core.Loop.Free(e.Data)
			*e = rest{}
		}
	}
}
