package holemap

import (
	"cmp"
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// An op is a request that needs the map. It goes through its range in parts, each within one page:
//
//	nextPart → plan → [the disk] → record → [the page is written] → recorded → [a discard] → nextPart
type op struct {
	m    *Map
	user *block.Request
	// from and to bound the present part.
	from, to int64
	page     *page
	touched  chunks
	// changed are the chunks that become holes if the request zeroes, and data if it writes.
	changed chunks
	locked  bool

	waitsFor waitReason
	// legs are its requests to the disk, and flying counts those that have not ended.
	legs   [3]block.Request
	flying int
	err    error
	// then is called when they have.
	then func(*op)
	next *op
}

// A waitReason is what an op waits for at its page.
type waitReason int

const (
	content waitReason = iota
	lock
	nextWrite
	runningWrite
)

func (m *Map) begin(r *block.Request) {
	o := m.free
	if o == nil {
		o = new(op)
	}
	m.free = o.next
	*o = op{m: m, user: r, from: r.Offset, to: r.Offset}
	o.nextPart()
}

func (o *op) isDue() bool {
	until := o.user.Until
	return until != nil && *until != 0 && *until <= o.m.loop.Now()
}

func (o *op) nextPart() {
	m, r := o.m, o.user
	o.leavePage()
	o.from = o.to
	switch {
	case r.Op == block.Flush:
		o.settle()
	case o.from == r.End():
		o.finish(nil)
	case o.from >= m.conf.covered():
		o.to = r.End()
		o.ask(r.Op, r.Flags, o.from, o.to)
		o.await((*op).nextPart)
	default:
		o.enterPage(m.page(m.pageAt(o.from)))
		o.to = min(r.End(), o.page.end())
		o.touched = o.page.touched(o.from, o.to)
		o.plan()
	}
}

// settle writes the doubtful pages before a flush: H4.
func (o *op) settle() {
	if i := slices.IndexFunc(o.m.pages, func(p *page) bool { return p != nil && p.state == doubtful }); i >= 0 {
		o.enterPage(o.m.pages[i])
		o.record()
		return
	}
	o.handOver()
}

func (o *op) plan() {
	p, kind := o.page, o.user.Op
	switch {
	case p.state == unread:
		o.m.wait(o, content)
		p.read()
	case kind == block.Status:
		o.status()
	case p.isLocked(o.touched): // a read waits, too: it could find what a discard leaves
		o.m.wait(o, lock)
	case kind == block.Read:
		o.read()
	case kind == block.Write:
		o.write()
	default:
		o.zero()
	}
}

// firstRun ends the part where its chunks change from holes to data or back, and reports whether they are holes.
func (o *op) firstRun() (hole bool) {
	p := o.page
	hole = p.holes.isHole(o.touched.from)
	o.to = min(o.to, p.offsetOf(p.holes.run(o.touched, hole)))
	return hole
}

func (o *op) read() {
	r := o.user
	if o.firstRun() {
		clear(r.Data[o.from-r.Offset : o.to-r.Offset])
	} else {
		o.ask(block.Read, r.Flags, o.from, o.to)
	}
	o.await((*op).nextPart)
}

func (o *op) status() {
	r := o.user
	hole := o.firstRun()
	if !hole && o.m.disk.Info().Sparse {
		r.Length = o.to - o.from
		o.handOver()
		return
	}
	hole = hole && o.page.state != doubtful
	r.Extents = append(r.Extents, block.Extent{Length: o.to - o.from, Hole: hole, Zero: hole})
	o.finish(nil)
}

func (o *op) write() {
	p, flags := o.page, o.user.Flags
	if !p.holes.all(o.touched, false) { // H1
		o.lock(o.touched)
		flags |= block.FUA
		if p.holes.isHole(o.touched.from) {
			o.ask(block.Zero, block.FUA, p.offsetOf(o.touched.from), o.from)
		}
		if p.holes.isHole(o.touched.to - 1) {
			o.ask(block.Zero, block.FUA, o.to, min(p.offsetOf(o.touched.to), o.m.disk.Info().Size))
		}
	}
	o.ask(block.Write, flags, o.from, o.to)
	o.await((*op).record)
}

func (o *op) zero() {
	p, flags := o.page, o.user.Flags
	whole := p.within(o.from, o.to)
	// Even holes may take space below the disk, which only a hint is worth giving back.
	if whole.from < whole.to && (!p.holes.all(whole, true) || flags&block.Hint != 0) {
		o.lock(whole)
	}
	if flags&block.Hint == 0 {
		flags &^= block.Fast // two parts of chunks never take long
		headEnd := min(p.offsetOf(whole.from), o.to)
		if !p.holes.isHole(o.touched.from) {
			o.ask(block.Zero, flags, o.from, headEnd)
		}
		if !p.holes.isHole(o.touched.to - 1) {
			o.ask(block.Zero, flags, max(p.offsetOf(whole.to), headEnd), o.to)
		}
	}
	o.await((*op).record)
}

// record has the page on the disk say what the part needs: H2.
func (o *op) record() {
	if !o.locked && o.page.state == written {
		o.nextPart()
		return
	}
	o.m.wait(o, nextWrite)
	o.page.write()
}

func (o *op) change(b *bits) { b.set(o.changed, o.user.Op == block.Zero) }

// recorded gives the space of new holes back to what is below the disk: H3.
func (o *op) recorded() {
	p, r := o.page, o.user
	wanted := r.Flags&block.Hint != 0 || r.Flags&block.Unmap != 0 && o.m.disk.Info().FastZero
	if r.Op == block.Zero && wanted {
		flags := block.Unmap | block.Fast | r.Flags&block.Hint
		o.ask(block.Zero, flags, p.offsetOf(o.changed.from), p.offsetOf(o.changed.to))
	}
	o.await((*op).nextPart)
}

// ask the disk for a range, unless that is empty.
func (o *op) ask(kind block.Op, flags block.Flags, from, to int64) {
	if from >= to {
		return
	}
	r, leg := o.user, &o.legs[o.flying]
	*leg = block.Request{Op: kind, Flags: flags, Offset: from, Length: to - from, Until: r.Until, Owner: o}
	if kind != block.Zero {
		leg.Data = r.Data[from-r.Offset : to-r.Offset : to-r.Offset]
	}
	o.flying++
	o.m.disk.Submit(leg)
}

// await what was asked.
func (o *op) await(then func(*op)) {
	if o.flying == 0 {
		then(o)
		return
	}
	o.then = then
}

// Completed implements [block.Owner].
func (o *op) Completed(leg *block.Request) {
	// The chunks are holes, whether or not the disk can take their space back.
	if !errors.Is(leg.Err, block.ErrNotFast) || !o.locked {
		o.err = cmp.Or(o.err, leg.Err)
	}
	o.flying--
	switch {
	case o.flying > 0:
	case o.err != nil:
		o.finish(o.err)
	default:
		o.then(o)
	}
}

func (o *op) lock(changed chunks) {
	o.locked, o.changed = true, changed
	o.page.locks = append(o.page.locks, o)
}

func (o *op) enterPage(p *page) {
	o.page = p
	p.ops++
}

func (o *op) leavePage() {
	p, locked := o.page, o.locked
	if p == nil {
		return
	}
	o.page, o.locked, o.changed = nil, false, chunks{}
	p.ops--
	if locked {
		p.locks = slices.DeleteFunc(p.locks, func(other *op) bool { return other == o })
		o.m.wake(p, lock, (*op).plan)
	}
}

// release the op, and return its request.
func (o *op) release() *block.Request {
	m, r := o.m, o.user
	o.leavePage()
	*o = op{next: m.free}
	m.free = o
	return r
}

func (o *op) finish(err error) {
	loop := o.m.loop
	loop.Complete(o.release(), err)
}

// handOver the request itself to the disk.
func (o *op) handOver() {
	disk := o.m.disk
	disk.Submit(o.release())
}
