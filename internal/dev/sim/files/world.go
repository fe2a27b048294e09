// Package files simulates a cluster file system: the real cores of its clients and servers, between a model of the
// kernel's cache and a disk that loses what was not flushed. One seed decides all delays and faults.
//
// Programs on all nodes write, append, rename and lock, while nodes, daemons, disks and connections fail. The judges
// check FS-A to FS-F of package clusterfs, and that everything ends once the faults do.
package files

import (
	"container/heap"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// world is one run.
type world struct {
	*rand.Rand
	fibers *fiber.Scheduler
	now    time.Duration
	events events
	// steps orders what happens at the same time.
	steps int64
	// slow is the longest usual delay. It differs from seed to seed.
	slow time.Duration

	disk  *disk
	nodes []*node
	cluster
	history
	watch
	calm, restored bool
	// traps are the faults that wait for the next change.
	traps int
	// stalled is a change for which the disk takes long.
	stalled *fspb.Change

	// seen counts what has happened.
	seen     map[string]int
	trace    []string
	findings []string
}

type event struct {
	at    time.Duration
	order int64
	fire  func()
}

type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }

func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].order < e[j].order
}

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (w *world) step() int64 {
	w.steps++
	return w.steps
}

func (w *world) after(d time.Duration, fire func()) {
	heap.Push(&w.events, event{w.now + d, w.step(), fire})
}

// runUntil reports whether a condition came to hold within a time.
func (w *world) runUntil(limit time.Duration, holds func() bool) bool {
	end := w.now + limit
	for w.fibers.Run(); !holds() && len(w.findings) == 0; w.fibers.Run() {
		if len(w.events) == 0 || w.events[0].at > end {
			w.now = end
			return false
		}
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.fire()
	}
	return true
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.Int64N(int64(d) + 1)) }

// delay is mostly short, and now and then long enough for much else to happen.
func (w *world) delay() time.Duration {
	switch n := w.IntN(1500); {
	case n == 0:
		return w.upTo(200 * time.Millisecond)
	case n < 50:
		return w.upTo(20 * w.slow)
	}
	return w.upTo(w.slow)
}

func (w *world) note(what, format string, args ...any) {
	w.seen[what]++
	w.trace = append(w.trace, fmt.Sprintf("%v %s: %s", w.now, what, fmt.Sprintf(format, args...)))
}

func (w *world) found(format string, args ...any) {
	w.findings = append(w.findings, fmt.Sprintf("%v ", w.now)+fmt.Sprintf(format, args...))
}

// process is a clusterfs.Runtime on a node. Nothing of it runs after its death, or while its node is paused.
type process struct {
	w    *world
	boot *boot
	dead bool
}

func (p *process) alive() bool { return !p.dead && !p.boot.dead }

func (p *process) runs() bool { return p.alive() && !p.boot.paused }

func (p *process) Go(run func()) {
	p.w.fibers.Go(func() {
		p.Until(func() bool { return true })
		run()
	})
}

func (p *process) Until(holds func() bool) {
	p.w.fibers.Until(context.Background(), func() bool { return p.runs() && holds() })
}

func (p *process) Outside(f func()) {
	p.sleep(p.w.delay())
	f()
	p.sleep(p.w.delay())
}

func (p *process) After(d time.Duration, fire func()) {
	p.w.after(d, func() {
		if p.runs() {
			fire()
		} else if p.alive() {
			p.After(time.Millisecond, fire)
		}
	})
}

func (p *process) Now() time.Duration { return p.w.now }

func (p *process) Lease() time.Duration { return min(p.boot.leaseLeft, p.boot.leaseEnd-p.w.now) }

func (p *process) sleep(d time.Duration) {
	over := false
	p.After(d, func() { over = true })
	p.Until(func() bool { return over })
}

// pipe carries messages to a process in their order.
type pipe struct {
	to    *process
	queue []func()
	// stalledUntil: no new message arrives before then.
	stalledUntil time.Duration
}

func (p *pipe) send(deliver func()) {
	p.queue = append(p.queue, deliver)
	p.to.After(max(p.to.w.delay(), p.stalledUntil-p.to.w.now), func() {
		next := p.queue[0]
		p.queue = p.queue[1:]
		next()
	})
}
