package files

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// fault does one bad thing, whatever else is going on.
func (w *world) fault() {
	n := w.nodes[w.IntN(len(w.nodes))]
	s := w.server
	if s != nil && w.IntN(2) == 0 { // the server's node is the interesting one
		for _, other := range w.nodes {
			if other.boot == s.boot {
				n = other
			}
		}
	}
	if w.IntN(2) == 0 {
		w.traps++
		return
	}
	w.strike(n)
}

// spring lets a fault that has waited strike while a node's change is under way.
func (w *world) spring(b *boot, change *fspb.Change) {
	if w.traps == 0 || w.calm || w.IntN(3) > 0 {
		return
	}
	w.traps--
	if w.IntN(3) == 0 {
		w.stalled = change
	}
	for _, n := range w.nodes {
		if n.boot == b {
			w.after(w.upTo(6*w.slow), func() { w.strike(n) })
		}
	}
}

func (w *world) strike(n *node) {
	b, s := n.boot, w.server
	if w.calm || b.dead || b.paused || b.leaseEnd != forEver {
		return
	}
	switch w.IntN(8) {
	case 0:
		w.note("power cut", "%s", n.name)
		b.leaseEnd = w.now
		w.evict(b)
		w.endBoot(n)
	case 1:
		w.note("pause", "%s", n.name)
		b.paused = true
		w.evict(b)
		w.after(lease+w.upTo(5*lease), func() {
			b.paused = false
			w.after(w.upTo(30*w.slow), func() { w.endBoot(n) }) // guard
		})
	case 2:
		b.killClient()
	case 3:
		b.store.fuse = 1 + w.IntN(3)
	case 4:
		if x := b.client.wire; x != nil {
			w.note("connection cut", "%s", n.name)
			x.close()
		}
	case 5, 6:
		if s != nil && s.runs() {
			w.note("server killed", "%d", s.number)
			w.endServer(s)
		}
	case 7:
		// A request that fails on two servers in a row gets the error, so disks fail seldom.
		if s != nil && s.disk != nil && w.seen["disk failed"] == 0 {
			w.note("disk failed", "under server %d", s.number)
			s.disk.failed = true
		}
	}
}

func (w *world) endBoot(n *node) {
	b := n.boot
	b.dead = true
	if x := b.client.wire; x != nil {
		x.close()
	}
	w.after(3*lease+w.upTo(time.Second), func() {
		w.mount(n)
		w.startPrograms(n.boot)
	})
}

func (b *boot) killClient() {
	c := b.client
	if !c.alive() {
		return
	}
	b.w.note("client killed", "%s", b.name)
	c.dead = true
	if c.wire != nil {
		c.wire.close()
	}
	b.kernel.After(b.w.upTo(50*time.Millisecond), func() { b.startClient(true) })
}
