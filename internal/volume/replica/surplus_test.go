package replica

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// growsAndFills volume 1 to the size of its disk.
func (s *site) growsAndFills() {
	s.w.t.Helper()
	s.w.await("it grows", func() bool {
		return s.edit(func(c *replicapb.Config) { c.Volumes[0].Length = diskSize })
	})
	for at := int64(volumeSize); at < diskSize; at += 4 * page {
		q := transfer.Request(block.Write, block.FUA, at, make([]byte, 4*page))
		if err := s.outcome(func(then func(error)) { s.write(1, q, then) }); err != nil {
			s.w.t.Fatal(err)
		}
	}
}

// hasWritesInGrownPart of volume 1, in an image that begins with it.
func (w *world) hasWritesInGrownPart(image []byte) bool {
	for at := volumeSize; at < diskSize; at += sector {
		if x, _ := w.origin(image[at:]); x != nil {
			return true
		}
	}
	return false
}

func TestLostBranchStaysOutOfTheGrownPart(t *testing.T) {
	w, a, b := synchronised(t, options{})
	w.disconnect(a, b)
	a.growsAndFills()
	a.crash(true)
	b.must(takeover(false))
	b.reigns()
	a.start()
	w.wire(a, b).cut = false
	w.converge()
	if !w.hasWritesInGrownPart(a.snapshots[a.state().Branch.GetLabel()]) {
		t.Error("UNSAFE: the snapshots lack the branch")
	}
	b.must(migrateTo(a))
	a.reigns()
	w.await("b has grown", func() bool { return b.lengths[1] == diskSize })
	w.converge()
	for _, s := range w.sites {
		if w.hasWritesInGrownPart(s.raw()) {
			t.Errorf("UNSAFE: %s has writes of the lost branch", s.name)
		}
	}
}

func TestRevertClearsWhatThePassHasGrown(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	w.disconnect(a, b)
	a.growsAndFills()
	a.puts(30)
	w.wire(a, b).cut, w.wire(a, b).perKiB = false, 5*ms
	w.await("the pass is in the new space", func() bool { return w.hasWritesInGrownPart(b.raw()) })
	a.crash(true)
	// A snapshot has the length that its volume had, so a restore leaves the rest.
	copy(b.snapshots[b.state().Kept][volumeSize:diskSize], b.raw()[volumeSize:])
	if !b.must(takeover(false)).Reverting {
		t.Fatal("it does not go back")
	}
	b.reigns()
	if w.hasWritesInGrownPart(b.raw()) {
		t.Error("UNSAFE: the old state has later writes")
	}
}
