package holemap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// The state of a page says what is known of its copies on the disk.
type state int

const (
	unread state = iota
	// read: they say what the page says. But a process that was killed may have left that in the disk's cache only.
	read
	// doubtful: they differ, or a write of them has failed.
	doubtful
	// written: they durably say what the page says.
	written
)

// A page of the map.
type page struct {
	m      *Map
	number int64
	state  state
	// holes changes only when a write of the page has ended well.
	holes    bits
	sequence uint64
	// ops counts those that are at this page.
	ops int
	// locks has the ops that change chunks.
	locks []*op

	// copies are the requests for the page, and flying counts those at the disk.
	copies [2]block.Request
	flying int
	// abandoned is true if the running write has a change that nobody will make in memory.
	abandoned bool
	// reported is true once its damage was.
	reported bool
}

func (p *page) begin() int64 { return p.number * chunksPerPage * p.m.conf.Chunk }

func (p *page) end() int64 { return p.begin() + chunksPerPage*p.m.conf.Chunk }

// offsetOf a chunk on the disk.
func (p *page) offsetOf(chunk int) int64 { return p.begin() + int64(chunk)*p.m.conf.Chunk }

// touched returns the chunks that have a part of a range.
func (p *page) touched(from, to int64) chunks {
	size := p.m.conf.Chunk
	return chunks{int((from - p.begin()) / size), int((to - p.begin() + size - 1) / size)}
}

// within returns the chunks that a range has whole.
func (p *page) within(from, to int64) chunks {
	size := p.m.conf.Chunk
	first := int((from - p.begin() + size - 1) / size)
	return chunks{first, max(first, int((to-p.begin())/size))}
}

func (p *page) isLocked(c chunks) bool {
	return slices.ContainsFunc(p.locks, func(o *op) bool { return o.touched.overlaps(c) })
}

func (p *page) setState(s state) {
	if p.state == doubtful {
		p.m.doubtful--
	}
	if s == doubtful {
		p.m.doubtful++
	}
	p.state = s
}

// read the page, unless that is under way.
func (p *page) read() {
	if p.flying == 0 {
		p.submit(block.Read, 0, p.m.loop.Alloc(pageSize), p.m.loop.Alloc(pageSize))
	}
}

// write the page with the changes of all ops that wait for that, unless a write is under way.
func (p *page) write() {
	if p.flying > 0 {
		return
	}
	next, wanted := p.holes, false
	for _, o := range p.m.waiting {
		if o.page == p && o.waitsFor == nextWrite {
			o.waitsFor, wanted = runningWrite, true
			o.change(&next)
		}
	}
	if !wanted {
		return
	}
	p.sequence++
	p.abandoned = false
	data := p.m.loop.Alloc(pageSize)
	encode(data, p.m.conf.ID, p.number, p.sequence, &next)
	p.submit(block.Write, block.FUA, data, data)
}

func (p *page) submit(op block.Op, flags block.Flags, data ...[]byte) {
	c := p.m.conf
	p.flying = len(p.copies)
	for n := range p.copies {
		offset := c.Offset + (int64(n)*c.pages()+p.number)*pageSize
		p.copies[n] = block.Request{Op: op, Flags: flags, Offset: offset, Length: pageSize, Data: data[n], Owner: p}
		p.m.disk.Submit(&p.copies[n])
	}
}

// Completed implements [block.Owner].
func (p *page) Completed(r *block.Request) {
	p.flying--
	switch {
	case p.flying > 0:
	case r.Op == block.Read:
		p.readEnded()
	default:
		p.writeEnded()
	}
}

var errDamaged = fmt.Errorf("%w: a page of the disk's hole map is damaged", block.ErrIO)

func (p *page) readEnded() {
	err := p.decode()
	for n := range p.copies {
		p.m.loop.Free(p.copies[n].Data)
	}
	p.m.wake(p, content, func(o *op) {
		if err != nil { // H5. The next request tries again.
			o.finish(err)
			return
		}
		o.plan()
	})
}

func (p *page) decode() error {
	var copies [2][]byte
	for n := range p.copies {
		switch r := &p.copies[n]; {
		case r.Err == nil:
			copies[n] = r.Data
		case !errors.Is(r.Err, block.ErrIO): // it is not this copy that fails
			return r.Err
		}
	}
	found, ok := decode(copies, p.m.conf, p.number)
	if p.m.set.Damaged != nil && (!ok || found.faulty) && !p.reported {
		p.reported = true
		p.m.set.Damaged(p.m.disk, block.Span{From: p.begin(), To: min(p.end(), p.m.disk.Info().Size)}, !ok)
	}
	if !ok {
		return cmp.Or(p.copies[0].Err, p.copies[1].Err, errDamaged)
	}
	p.holes, p.sequence = found.bits, found.sequence
	if found.differ {
		p.setState(doubtful)
	} else {
		p.setState(read)
	}
	return nil
}

func (p *page) writeEnded() {
	err := cmp.Or(p.copies[0].Err, p.copies[1].Err)
	p.m.loop.Free(p.copies[0].Data)
	if err != nil || p.abandoned {
		p.setState(doubtful)
	} else {
		p.setState(written)
	}
	// All changes count before any op goes on, since that may begin the next write.
	for _, o := range p.m.waiting {
		if o.page == p && o.waitsFor == runningWrite && err == nil {
			o.change(&p.holes)
		}
	}
	p.m.wake(p, runningWrite, func(o *op) {
		if err != nil {
			o.finish(err)
			return
		}
		o.recorded()
	})
	p.write()
}
