package files

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
)

// Result of a run.
type Result struct {
	// Findings are the broken rules; none if all held.
	Findings []string
	// Trace tells the faults, and the history that a judge has refused.
	Trace []string
	// Seen counts faults and rare paths.
	Seen map[string]int
}

// newWorld has mounted nodes, and the shared files.
func newWorld(seed uint64) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 28)), seen: map[string]int{}, watch: newWatch()}
	w.fibers = &fiber.Scheduler{Now: func() time.Duration { return w.now }}
	w.slow = time.Duration(50<<w.IntN(6)) * time.Microsecond
	w.disk = newDisk(w)
	for i := range 2 + w.IntN(2) {
		w.nodes = append(w.nodes, &node{name: fmt.Sprint("n", i+1)})
		w.mount(w.nodes[i])
	}
	w.start(w.nodes[0].boot, (*program).makeFiles)
	w.awaitPrograms("the first files")
	return w
}

// Run one seed.
func Run(seed uint64) Result {
	w := newWorld(seed)
	defer w.fibers.Kill()
	for _, n := range w.nodes {
		w.startPrograms(n.boot)
	}
	for range 4 + w.IntN(16) {
		w.wait(w.upTo([]time.Duration{10, 100, 1000}[w.IntN(3)] * time.Millisecond))
		if w.IntN(4) == 0 {
			w.checkpoint()
		}
		w.fault()
	}
	w.wait(time.Second)
	w.finish()
	if !w.nodes[0].boot.remembersAll {
		w.crossReleaseAndGrant()
	}
	w.lockDuringDrop()
	w.repeatUnlinkEarly()
	if len(w.findings) == 0 {
		w.restore()
	}
	return Result{w.findings, w.trace, w.seen}
}

func (w *world) wait(d time.Duration) { w.runUntil(d, func() bool { return false }) }

func (w *world) awaitPrograms(what string) {
	busy := func(n *node) bool { return n.boot.busy > 0 || n.boot.leaseEnd != forEver }
	if !w.runUntil(20*time.Second, func() bool { return !slices.ContainsFunc(w.nodes, busy) }) {
		w.found("%s never end", what)
	}
}

// finish ends the faults. Then all programs must end, and nothing of them may be left.
func (w *world) finish() {
	w.calm = true
	for _, n := range w.nodes {
		n.boot.store.fuse = 0
	}
	w.awaitPrograms("the programs")
	for _, n := range w.nodes {
		w.start(n.boot, func(p *program) {
			p.openFiles()
			p.readCells()
			p.readLog()
			for slot := range slots {
				p.find(slot)
			}
			p.closeFiles()
		})
	}
	w.awaitPrograms("the last reads")
	left := func() string {
		for _, n := range w.nodes {
			for _, s := range n.boot.store.records {
				if visible, _ := w.disk.links(s.Record.GetKnown().GetFile()); visible == 0 {
					return fmt.Sprintf("%s still stores %v", n.name, s.Record)
				}
			}
		}
		if hidden := w.disk.hidden(); len(hidden) > 0 {
			return fmt.Sprintf("the deleted files %x are never freed", hidden)
		}
		return ""
	}
	if !w.runUntil(10*time.Second, func() bool { return left() == "" }) {
		w.found("%s", left())
	}
	if len(w.findings) == 0 {
		w.judgeCells()
		w.judgeLog()
		w.judgeNames()
	}
}
