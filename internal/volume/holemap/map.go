package holemap

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Map is a disk with holes.
type Map struct {
	set  *Set
	loop block.Loop
	disk block.Device
	conf Config
	// pages has nil for those that nobody has needed.
	pages []*page
	// doubtful counts the pages of that state.
	doubtful int
	// waiting has the ops that wait for a page or for a lock, the oldest first. The disk has nothing of theirs.
	waiting []*op
	timer   block.Timer
	free    *op
}

// Info implements [block.Device].
func (m *Map) Info() block.Info {
	info := m.disk.Info()
	info.FastZero = info.FastZero || info.Size <= m.conf.covered()
	info.Sparse = true
	return info
}

// Submit implements [block.Device].
func (m *Map) Submit(r *block.Request) {
	if m.passes(r) {
		m.disk.Submit(r)
		return
	}
	m.begin(r)
}

// passes reports whether a request can go straight to the disk. Most can.
func (m *Map) passes(r *block.Request) bool {
	if r.Op == block.Flush {
		return m.doubtful == 0 || m.disk.Info().ReadOnly
	}
	if r.Offset >= m.conf.covered() {
		return true
	}
	p := m.pages[m.pageAt(r.Offset)]
	if p == nil || p.state == unread || r.End() > p.end() {
		return false
	}
	touched := p.touched(r.Offset, r.End())
	ready := r.Op == block.Read || r.Op == block.Write && p.state == written
	return ready && p.holes.all(touched, false) && !p.isLocked(touched)
}

func (m *Map) pageAt(offset int64) int64 { return offset / m.conf.Chunk / chunksPerPage }

func (m *Map) page(number int64) *page {
	if m.pages[number] == nil {
		m.pages[number] = &page{m: m, number: number}
	}
	return m.pages[number]
}

// lookEvery is how often the map looks for waiting requests whose time has come.
const lookEvery = 250 * time.Millisecond

func (m *Map) wait(o *op, reason waitReason) {
	o.waitsFor = reason
	m.waiting = append(m.waiting, o)
	if m.timer.Index == 0 {
		m.loop.Set(&m.timer, m.loop.Now()+lookEvery)
	}
}

// wake takes the ops that wait at a page for a reason, and calls a function with each. That may make it wait again.
func (m *Map) wake(p *page, reason waitReason, then func(*op)) {
	var first *op
	last := &first
	m.waiting = slices.DeleteFunc(m.waiting, func(o *op) bool {
		if o.page != p || o.waitsFor != reason {
			return false
		}
		o.next = nil
		*last, last = o, &o.next
		return true
	})
	for first != nil {
		o := first
		first = o.next
		then(o)
	}
}

// giveBackDue keeps B7 for requests that wait here. What they wait for has no time, since others may wait for it, too.
func (m *Map) giveBackDue() {
	for {
		i := slices.IndexFunc(m.waiting, (*op).isDue)
		if i < 0 {
			break
		}
		o := m.waiting[i]
		m.waiting = slices.Delete(m.waiting, i, i+1)
		if o.waitsFor == runningWrite { // its change may still reach the disk
			o.page.abandoned = true
			o.page.setState(doubtful)
		}
		o.finish(fmt.Errorf("%w: the disk does not answer for its hole map", block.ErrGone))
	}
	if len(m.waiting) > 0 {
		m.loop.Set(&m.timer, m.loop.Now()+lookEvery)
	}
}
