package snapshot

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestBadHomeHoldsUpNoOtherBlock: like a corrupt block of a mirror, this one takes only a whole write.
func TestBadHomeHoldsUpNoOtherBlock(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then, now := w.content("v"), w.content("v")
	w.snapshot("s", "v")
	w.disks["v"].Fault = func(r *block.Request) error {
		if r.Op == block.Write && r.Offset < page && r.Length < page {
			return block.ErrIO
		}
		return nil
	}
	for at := int64(page); at < mib; at += page {
		copy(now[at%7*sector:], w.write("v", at%7*sector, sector))
		copy(now[at:], w.write("v", at, page))
	}
	w.loop.RunFor(time.Minute)
	if _, _, _, err := w.prepare("v", true); err == nil || w.volume("v").State().Error == "" {
		t.Errorf("the block is not reported: %v", err)
	}
	w.crash(true)
	w.expect("v", now)
	copy(now, w.write("v", 0, page))
	w.settle()
	w.expect("v", now)
	w.expect("s", then)
	w.take("v", true)
}

func TestBadPagesThatTheLogDoesNotNeed(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	now := w.content("v")
	w.write("v", 0, page)
	copy(now, w.write("v", 0, page))
	bad := w.volume("v").source.log.offset(5) // beyond the end
	w.disks["v.log"].Fault = func(r *block.Request) error {
		if r.Op == block.Read && r.Offset <= bad && bad < r.End() {
			return block.ErrIO
		}
		return nil
	}
	w.crash(false)
	w.expect("v", now)
	bad -= 4 * page // the first write
	w.settle()
	w.expect("v", now)
}

func TestDamageIsNotTakenForTheEndOfTheLog(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	w.write("v", 0, page)
	stopped := false
	w.volume("v").Stop(func(err error) { stopped = err == nil })
	w.run("the stop", func() bool { return stopped })
	w.disks["v.log"].Rot(w.volume("v").source.log.offset(1))
	w.crash(true)
	if _, err := w.read("v", 0, page); !errors.Is(err, errDamaged) {
		t.Errorf("a flushed write is gone, and the answer is %v", err)
	}
}

// The header is written seldom. So later batches must say that the damaged one was durable.
func TestDamageBeforeALaterFlushIsNotTakenForTheEnd(t *testing.T) {
	for name, position := range map[string]int64{"first page": 0, "data": 1} {
		for _, flushed := range []bool{true, false} {
			w := newWorld(t, 1, mib, 2*mib)
			w.snapshot("s", "v")
			w.disks["cache"].Hung = true // the writes stay in the log
			w.write("v", 0, page)
			w.write("v", page, 4*page)
			if flushed {
				w.must(w.do("v", block.Request{Op: block.Flush}))
			}
			w.write("v", 100*page, page)
			w.disks["v.log"].Put([]byte("rot"), w.volume("v").source.log.offset(position))
			w.crash(false)
			if _, err := w.read("v", 0, page); errors.Is(err, errDamaged) != flushed {
				t.Errorf("damage in the %s; flushed: %v; the answer is %v", name, flushed, err)
			}
		}
	}
}

func TestOutageLeavesNoHoles(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then := w.content("v")
	w.snapshot("s", "v")
	w.write("v", 0, 4*page)
	w.disks["v"].Fault = func(*block.Request) error { return block.ErrIO }
	w.loop.RunFor(time.Minute)
	w.disks["v"].Fault = nil
	w.settle()
	w.expect("s", then)
}

// S5.
func TestOnlyUsersEndTheWaitOfAFill(t *testing.T) {
	for _, length := range []int64{64 << 10, mib} { // the log has room for it, or not
		w := newWorld(t, 1, length, 2*mib)
		id := w.snapshot("s", "v")
		w.disks["cache"].Hung = true
		w.fill("v", point("v", 0), point("absent", 1))
		if w.loop.RunFor(time.Minute); w.state("v", id).Broken != "" {
			t.Error("the snapshot is broken although nobody waits")
		}
		w.write("v", 0, page)
		w.expectBroken("s", id, cacheSilent)
		w.finishFill("v")
	}
}

func TestLayerStaysUntilALossIsReported(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.settle()
	w.disks["v"].Fault = func(*block.Request) error { w.disks["v"].Fault = nil; return block.ErrIO }
	if _, _, _, err := w.prepare("v", false); err == nil || w.volume("v").State().Idle {
		t.Errorf("the layer may leave with the error of its flush: %v", err)
	}
	if w.do("v", block.Request{Op: block.Flush}) == nil || !w.volume("v").State().Idle {
		t.Error("the user is not told, or the layer stays")
	}
}
