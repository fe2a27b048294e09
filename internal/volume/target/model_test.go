package target

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// model is a naive volume: for each block, what it may hold. A block holds one
// number over and over, so that one that was torn inside is seen.
type model struct {
	blocks []history
	clock  int
	// flushed is the begin of the last flush that was done.
	flushed int
	// answer is when the last one was done.
	answer int
	// forgot is when the only disk has forgotten something.
	forgot  int
	reading []int // when reads in flight began: they may still find what was there then
	// past is the blocks as they were when the disk first forgot something during such a read.
	past map[int][]history
	// manyZeroes: they overlap in time, and a read does not tell which of them it has seen.
	manyZeroes bool
}

// history of a block: writes of which one is the last.
type history []version

type version struct {
	value uint64
	wild  bool // anything: nobody has written it
	begun int
	ended int  // 0: in flight
	ok    bool // it was acknowledged
	// fua: it was durable when it ended.
	fua bool
	// media: it has survived a power cut, or may have.
	media bool
	// doomed: the disk has forgotten things while it was on its way.
	doomed bool
	// onlyRead: a read has made it certain, and no write since the last flush.
	onlyRead bool
}

func newModel(blocks int) *model {
	m := &model{blocks: make([]history, blocks), clock: 1, past: map[int][]history{}}
	for i := range m.blocks {
		m.blocks[i] = history{{wild: true, begun: 0, ended: 1, ok: true, fua: true, media: true}}
	}
	return m
}

func (m *model) tick() int { m.clock++; return m.clock }

// begin a write; its time is its name.
func (m *model) begin(first, n int, value func(i int) uint64) int {
	now := m.tick()
	for i := first; i < first+n; i++ {
		m.blocks[i] = append(m.blocks[i], version{value: value(i), begun: now})
	}
	return now
}

// end a write: with ok it replaces all that had ended before it began.
func (m *model) end(first, n, begun int, ok, fua bool) {
	now := m.tick()
	for i := first; i < first+n; i++ {
		h := m.blocks[i]
		for j := range h {
			if h[j].begun == begun {
				h[j].ended, h[j].ok, h[j].fua = now, ok && !h[j].doomed, fua
			}
		}
		m.prune(i)
	}
}

func (m *model) durable(v version) bool { return v.ok && (v.fua || v.ended <= m.flushed) }

// prune what can never be seen again, whatever happens.
func (m *model) prune(i int) {
	h := m.blocks[i]
	oldest := m.clock + 1
	for _, begun := range m.reading {
		oldest = min(oldest, begun)
	}
	m.blocks[i] = slices.DeleteFunc(slices.Clone(h), func(v version) bool {
		return v.ended != 0 &&
			slices.ContainsFunc(
				h,
				func(w version) bool { return m.durable(w) && w.begun > v.ended && w.ended < oldest },
			)
	})
}

// flush was begun at a time, and done.
func (m *model) flush(begun int) {
	m.flushed, m.answer = max(m.flushed, begun), m.tick()
	for i := range m.blocks {
		m.prune(i)
	}
}

// crash ends all that was in flight. Without power what was not durable may be gone.
func (m *model) crash(power bool) {
	now := m.tick()
	m.reading = nil
	for i, h := range m.blocks {
		var next history
		for _, v := range h {
			gone := v.ended != 0 && slices.ContainsFunc(h, func(w version) bool {
				return w.ok && w.begun > v.ended && (!power || m.durable(w))
			})
			if gone && power {
				continue
			}
			if v.ended == 0 {
				v.ended, v.ok = now, false
			}
			if power {
				v.ended, v.ok, v.fua, v.media = now, false, false, true
			}
			next = append(next, v)
		}
		if len(next) == 1 && power {
			next[0].ok, next[0].fua = true, true
		}
		m.blocks[i] = next
	}
}

// forget: the only disk has lost some of what was not durable. It says whether anything of that had been acknowledged.
func (m *model) forget() (owed bool) {
	now := m.tick()
	m.forgot = now
	for _, begun := range m.reading {
		if m.past[begun] == nil {
			m.past[begun] = slices.Clone(m.blocks)
		}
	}
	for i, h := range m.blocks {
		var next history
		for _, v := range h {
			switch {
			case v.ended == 0:
				v.doomed = true
			case slices.ContainsFunc(h, func(w version) bool { return m.durable(w) && w.begun > v.ended }):
				continue
			default:
				owed = owed || v.ok && !v.fua && !v.onlyRead && v.ended > m.answer
				v.ended, v.ok, v.fua, v.media = now, false, false, true
			}
			next = append(next, v)
		}
		if len(next) == 1 && next[0].ended != 0 {
			next[0].ok, next[0].fua = true, true
		}
		m.blocks[i] = next
	}
	return owed
}

// ask is the begin of a read.
func (m *model) ask() int {
	m.reading = append(m.reading, m.tick())
	return m.clock
}

// answered, whatever it was.
func (m *model) answered(begun int) {
	delete(m.past, begun)
	if i := slices.Index(m.reading, begun); i >= 0 {
		m.reading = slices.Delete(m.reading, i, i+1)
	}
}

// read checks what a read that began at a time has found.
func (m *model) read(first, begun int, data []byte, blockSize int) error {
	now := m.tick()
	for i := 0; i*blockSize < len(data); i++ {
		b := data[i*blockSize : (i+1)*blockSize]
		value := binary.LittleEndian.Uint64(b)
		for at := 8; at < blockSize; at += 8 {
			if binary.LittleEndian.Uint64(b[at:]) != value {
				return fmt.Errorf("block %d is torn", first+i)
			}
		}
		if err := m.see(first+i, begun, now, value); err != nil {
			return err
		}
	}
	return nil
}

// find what a read has seen: any version that no other had replaced when it began. -1: none.
func (h history) find(begun int, value uint64) int {
	return slices.IndexFunc(h, func(v version) bool {
		return (v.wild || v.value == value) && !slices.ContainsFunc(h, func(w version) bool {
			return w.ok && v.ended != 0 && w.begun > v.ended && w.ended != 0 && w.ended < begun
		})
	})
}

// mayBeVolatile reports whether a read may have got its value from a write that is not durable.
func (m *model) mayBeVolatile(h history, begun int, value uint64) bool {
	return slices.ContainsFunc(h, func(v version) bool {
		replaces := func(w version) bool { return w.ok && w.begun > v.ended && w.ended < begun }
		return v.value == value && !v.media && !m.durable(v) && !slices.ContainsFunc(h, replaces)
	})
}

func (m *model) see(i, begun, now int, value uint64) error {
	h := m.blocks[i]
	if past := m.past[begun]; past != nil && past[i].find(begun, value) >= 0 {
		return nil
	}
	j := h.find(begun, value)
	if j < 0 {
		return fmt.Errorf("block %d reads %x; it may be %+v", i, value, h)
	}
	if slices.ContainsFunc(m.reading, func(begun int) bool { return begun < m.forgot }) {
		return nil // others may have read before the disk forgot
	}
	// If nothing else went on, later reads see the same.
	for _, v := range h {
		if v.ended == 0 || v.ended > begun {
			return nil
		}
	}
	seen := h[j]
	seen.value, seen.wild = value, false
	media := !slices.ContainsFunc(h, func(v version) bool { return !v.media })
	// A write that has failed is not durable because it was to be.
	seen.fua = media || m.durable(h[j]) && !(m.manyZeroes && m.mayBeVolatile(h, begun, value))
	seen.onlyRead = seen.onlyRead || !seen.ok || seen.ended <= m.answer
	seen.begun, seen.ended, seen.ok = now, now, true
	if media {
		m.blocks[i] = history{seen}
	} else if len(h) > 1 || h[0].wild {
		m.blocks[i] = append(slices.Clone(h), seen)
	}
	return nil
}
