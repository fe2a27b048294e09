package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Breaking one of these rules does harm only if power fails within a moment, which random runs rarely hit. So a disk
// that hangs makes the moment last.

// L4.
func TestFlushWaitsForTheSecondarysDisk(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
	a.puts(1)
	w.await("b has written it", func() bool { return b.core().Written() == a.core().Head().Offset })
	if b.stall(true); a.outcome(a.flush) != errWaits {
		t.Error("UNSAFE: a flush is answered, and b has not flushed")
	}
}

// L5.
func TestTentativeWritesAreNotApplied(t *testing.T) {
	w, a, b := synchronised(t, options{})
	before := b.raw()
	a.stall(true)
	_ = a.put(0, 0) // it waits for the disk
	if w.runFor(time.Second); b.core().Durable() != a.core().Head().Offset || !bytes.Equal(before, b.raw()) {
		t.Fatalf("UNSAFE: b has applied what a may lose, or has not logged it: %v", b.state())
	}
	a.crash(true)
	a.start()
	if w.converge(); b.state().Branch != nil {
		t.Error("b takes the tail for a branch")
	}
}

// L9.
func TestPatchesHaveOnlyWhatIsDurable(t *testing.T) {
	w := newWorld(t, 1, options{change: func(w *world) { w.wires[0].cut = true }})
	a, x := w.sites[0], w.wires[0]
	a.reigns()
	patches := 0
	x.cut, x.tamper = false, func(f *replicapb.Frame, _ []byte) {
		if c := f.GetCompare(); c.GetVolume() == 2 && c.Offset == 0 {
			w.after(0, func() { a.write(2, transfer.Request(block.Write, 0, 0, make([]byte, page)), func(error) {}) })
		}
		if p := f.GetPatch(); p.GetChanged() > a.core().Durable() {
			t.Error("UNSAFE: a crash could take back what a patch has")
		} else if p.GetChanged() > 0 {
			patches++
		}
	}
	if w.converge(); patches == 0 {
		t.Error("no patch has the write")
	}
}

// L12.
func TestFlushWaitsUntilTheListIsDurable(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
	b.stall(true)
	_ = a.put(0, block.FUA) // it waits for b
	a.stall(true)
	w.disconnect(a, b)
	if w.runFor(time.Second); a.flying == 0 {
		t.Fatal("UNSAFE: a flush is answered without b, which the header still lists")
	}
	a.stall(false)
	w.await("the answer", func() bool { return a.flying == 0 })
}

// L4: a replica that stops has no links any more, but its listed members still lack the flush.
func TestStopAnswersNoFlush(t *testing.T) {
	w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionFail}})
	b.stall(true)
	err := errWaits
	a.write(1, transfer.Request(block.Write, block.FUA, 0, make([]byte, page)), func(e error) { err = e })
	w.runFor(100 * ms)
	a.volumes[0].Close(block.ErrGone)
	if w.runFor(time.Second); err == nil {
		t.Error("UNSAFE: a flush is answered, and b does not have it")
	}
}
