package replica

import (
	"fmt"
	"math"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// spoil one field of a message, or of one within it.
func (w *world) spoil(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	if fields.Len() == 0 {
		return
	}
	f := fields.Get(w.rand.IntN(fields.Len()))
	switch descend := f.Message() != nil && m.Has(f) && w.rand.IntN(4) > 0; {
	case descend && f.IsList():
		w.spoil(m.Get(f).List().Get(w.rand.IntN(m.Get(f).List().Len())).Message())
	case descend:
		w.spoil(m.Get(f).Message())
	case f.Kind() == protoreflect.Int64Kind && !f.IsList():
		was := m.Get(f).Int()
		odd := []int64{-1, -page, 0, was - 1, was + 1, was - page, was + page, math.MaxInt64 - page + 1, math.MinInt64}
		m.Set(f, protoreflect.ValueOfInt64(odd[w.rand.IntN(len(odd))]))
	default:
		m.Clear(f)
	}
}

// A member with a defect may spoil the data of the others, but not end their processes. The simulated disks panic at
// a request that is out of bounds or not aligned.
func TestMalformedFrames(t *testing.T) {
	for seed := range testkit.Seeds(1, usualSeeds/3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed, options{log: 128 << 10})
			a, b := w.sites[0], w.sites[1]
			a.reigns()
			w.lenient = true
			w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) {
				m := f.ProtoReflect()
				if rare := f.GetFollow() != nil || f.GetPass() != nil; w.rand.IntN(30) == 0 || rare &&
					w.rand.IntN(3) == 0 {
					w.spoil(m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message())
				}
			}
			w.every(5*ms, a.use)
			for range 6 {
				w.runFor(200 * ms)
				w.wire(a, b).ends[0].receiver.(*end).link.close(errStopped)
			}
		})
	}
}

func TestFollowFromTheMiddleOfABatch(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.stall(true)
	_ = a.put(0, 0) // it waits for the disk
	w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) {
		if follow := f.GetFollow(); follow != nil {
			follow.From = a.core().Written() + page
		}
	}
	a.core().link("b").greet()
	if w.runFor(100 * ms); a.linkTo(b).Phase == replicapb.Phase_PHASE_REPLICATING {
		t.Errorf("it is served: %v", a.linkTo(b))
	}
}

func TestWriteThatIsNotAligned(t *testing.T) {
	w, a, b := synchronised(t, options{})
	a.core().applyPauses++
	a.submit(1, transfer.Request(block.Write, block.FUA, 1, make([]byte, 3)), func(error) {})
	if w.runFor(logWaitTimeout + time.Second); b.state().Error == "" {
		t.Errorf("the Secondary reports nothing: %v", b.state())
	}
}

func TestLowMarkAboveTheHighOne(t *testing.T) {
	settings := &replicapb.Settings{LatencyProtection: protectionOverride, HighWrites: 2, LowWrites: 50}
	_, a, b := synchronised(t, options{settings: settings})
	b.stall(true)
	if n, _ := a.pour(10); n != 2 {
		t.Errorf("%d writes pass", n)
	}
}
