package replica

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// commit writes and flushes in turn, as a database does, while this reign lasts. Other users pause meanwhile.
func (s *site) commit(left int) {
	w, reign := s.w, s.reign
	goesOn := func(err error) bool { return err == nil && s.reign == reign && s.leads() }
	s.commitsUntil = w.loop.Now() + 5*ms
	q := transfer.Request(block.Write, 0, w.rand.Int64N(16)*page, make([]byte, page))
	s.write(int(s.table.Config.Volumes[0].Number), q, func(err error) {
		if !goesOn(err) {
			return
		}
		s.flush(func(err error) {
			if goesOn(err) && left > 1 {
				s.commit(left - 1)
			}
		})
	})
}

var overriding = &replicapb.Settings{Synchronous: replicapb.Protection_PROTECTION_OVERRIDE}

// TestExpectedFlush travels with its write, and only while the habit lasts.
func TestExpectedFlush(t *testing.T) {
	w, a, b := synchronised(t, options{settings: overriding})
	isFlushedUnasked := func() bool {
		if err := a.put(0, 0); err != nil {
			t.Fatal(err)
		}
		end := a.core().Head().Offset
		return w.reaches(10*ms, func() bool { return a.core().Durable() >= end && b.core().Durable() >= end })
	}
	for n := range habitual + 2 {
		if got := isFlushedUnasked(); got != (n >= habitual) {
			t.Fatalf("after %d pairs: flushed unasked is %t", n, got)
		}
		if err := a.outcome(a.flush); err != nil {
			t.Fatal(err)
		}
	}
	if !isFlushedUnasked() || isFlushedUnasked() {
		t.Error("the habit does not end with the first write that no flush follows")
	}
}

// TestUnflushedWritesShareFrames, also for a synchronous member. A flush does not wait for the next frame's time.
func TestUnflushedWritesShareFrames(t *testing.T) {
	w, a, b := synchronised(t, options{settings: overriding})
	for _, s := range w.sites {
		s.disks[0].Latency, s.disks[0].Jitter = 10*time.Microsecond, time.Microsecond
	}
	wire, frames := w.wire(a, b), 0
	wire.latency = 10 * time.Microsecond
	wire.tamper = func(f *replicapb.Frame, data []byte) {
		if f.GetBatches() != nil && len(data) > 0 {
			frames++
		}
	}
	const writes = 8
	for n := range int64(writes) {
		q := transfer.Request(block.Write, 0, n*page, make([]byte, page))
		if err := a.outcome(func(then func(error)) { a.write(1, q, then) }); err != nil {
			t.Fatal(err)
		}
	}
	began := w.loop.Now()
	if err := a.outcome(a.flush); err != nil || frames > writes/3 {
		t.Errorf("%d writes have taken %d frames: %v", writes, frames, err)
	}
	if took := w.loop.Now() - began; took >= routineDelay {
		t.Errorf("the flush has taken %v", took)
	}
}
