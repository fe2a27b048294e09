package target

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// mend replaces blocks that are not what their checksums say by those of other
// plexes. The caller has the range for itself.
type mend struct {
	block.Request
	m             *mirror
	from          int64
	data          []byte
	plex          *plex
	flushFailures int // of the plex when its read began, without those that were open
	tried         uint32
	until         time.Duration
	// salvage is true if the plex lacks the range, and is not to blame for what it has there.
	salvage bool
	wrong   []wrongBlock
	unread  error // of a plex that may have what it says
	// tolerant is true if after a crash a checksum may be older than the data. What no plex matches stays as it is.
	tolerant bool
	then     func(rotten uint32, wrong []wrongBlock, err error)
}

// mend data that was read from a plex. It calls then at once if nothing is wrong.
func (m *mirror) mend(
	from int64, data []byte, plex *plex, tolerant bool, then func(rotten uint32, wrong []wrongBlock, err error),
) {
	if m.sums == nil || m.sums.wrong(from, from, data) < 0 {
		then(0, nil, nil)
		return
	}
	h := &mend{m: m, from: from, data: data, plex: plex, tried: 1 << plex.number, tolerant: tolerant, then: then}
	h.compare(data)
	h.next()
}

// compare what the plex has said with the checksums.
func (h *mend) compare(data []byte) {
	for at := h.m.sums.wrong(h.from, h.from, data); at >= 0; at = h.m.sums.wrong(at+page, h.from, data) {
		h.wrong = addWrongBlock(h.wrong, at, h.plex.number)
	}
}

func (h *mend) next() {
	m := h.m
	if m.suspended { // others have not been asked
		h.free()
		h.then(0, nil, errSuspended)
		return
	}
	h.plex = m.choose(h.from, int64(len(h.data)), h.tried)
	if h.plex == nil && !h.tolerant && !m.sums.unsure {
		// A plex that returns lacks whole regions, but most blocks in them have not changed: the checksum proves which.
		untried := func(p *plex) bool { return p.inService() && h.tried&(1<<p.number) == 0 }
		if i := slices.IndexFunc(m.plexes, untried); i >= 0 {
			h.plex, h.salvage = m.plexes[i], true
		}
	}
	if h.plex == nil {
		h.end()
		return
	}
	h.tried |= 1 << h.plex.number
	h.flushFailures = h.plex.flushFailures - h.plex.openFlushFailures
	if h.Data == nil {
		h.Data = m.core.Loop.Alloc(len(h.data))
	}
	h.Op = block.Read
	h.Offset = h.from
	h.Length = int64(len(h.data))
	h.Owner = h
	h.until, h.Until = m.deadline(), &h.until
	m.core.busy++
	h.plex.data.Submit(&h.Request)
}

func (h *mend) Completed(*block.Request) {
	s := h.m.sums
	switch {
	case h.Err != nil:
		h.m.failIfGone(h.plex, h.Err)
		if !h.salvage {
			h.unread = h.Err
		}
	case h.tolerant && h.plex.flushFailures != h.flushFailures:
		// Its disk may have forgotten what others have, and what it had before is what an old checksum says.
	default:
		if !h.salvage {
			h.compare(h.Data)
		}
		for at := s.wrong(h.from, h.from, h.data); at >= 0; at = s.wrong(at+page, h.from, h.data) {
			if other := h.Data[at-h.from : at-h.from+page]; s.wrong(at, at, other) < 0 {
				copy(h.data[at-h.from:], other)
			}
		}
	}
	if s.wrong(h.from, h.from, h.data) < 0 {
		h.end()
	} else {
		h.next()
	}
	h.m.core.release()
}

func (h *mend) free() {
	if h.Data != nil {
		h.m.core.Loop.Free(h.Data)
	}
}

func (h *mend) end() {
	m := h.m
	h.free()
	var err error
	for at := m.sums.wrong(h.from, h.from, h.data); at >= 0; at = m.sums.wrong(at+page, h.from, h.data) {
		if h.tolerant && m.inRecovery(at, at+page) && !m.damage.has(at) { // the range may have clean regions, too
			continue
		}
		i := slices.IndexFunc(h.wrong, func(w wrongBlock) bool { return w.at == at })
		if err = h.unread; err == nil {
			err = fmt.Errorf("%w: 4096 bytes at %d of mirror %s", errChecksum, at, m.id)
			m.recordDamage(at, h.wrong[i].plexes)
		}
		h.wrong = slices.Delete(h.wrong, i, i+1) // rewriting it repairs nothing
	}
	rotten := uint32(0)
	for _, w := range h.wrong {
		rotten |= w.plexes
	}
	h.then(rotten, h.wrong, err)
}
