package snapshot

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const long = 256 << 10

// stream writes a range of v in order, and returns how long the slowest request took.
func (w *world) stream(from, to int64) (slowest time.Duration) {
	for at := from; at < to; at += long {
		begun := w.loop.Now()
		w.write("v", at, long)
		slowest = max(slowest, w.loop.Now()-begun)
	}
	return slowest
}

func TestLongRunsSpareTheLog(t *testing.T) {
	w := newWorld(t, 1, 16*mib, 32*mib)
	then, id := w.content("v"), w.snapshot("s", "v")
	w.stream(0, 12*mib)
	w.audit()
	if logged := w.disks["v.log"].Written; logged > 4*mib {
		t.Errorf("%d of %d bytes have taken the log", logged, 12*mib)
	}
	if s := w.state("v", id); s.Saved > 15*mib || s.Changed != 12*mib {
		t.Errorf("%d bytes are saved and %d count as changed, for %d", s.Saved, s.Changed, 12*mib)
	}
	w.expect("s", then)
}

// S5.
func TestLongRunWaitsLittleForASilentCache(t *testing.T) {
	w := newWorld(t, 1, 16*mib, 32*mib)
	w.snapshot("s", "v")
	w.stream(0, 4*mib)
	w.settle()
	w.disks["cache"].Hung = true
	begun := w.loop.Now()
	if w.stream(4*mib, 6*mib); w.loop.Now()-begun > aheadPatience+slowCache {
		t.Errorf("the source has waited for %v", w.loop.Now()-begun)
	}
}

// S3: what was saved for one moment does not count for the next, whenever that comes.
func TestMomentOvertakesSavingAhead(t *testing.T) {
	w := newWorld(t, 1, 16*mib, 32*mib)
	w.snapshot("first", "v")
	w.stream(0, 4*mib)
	w.settle()
	v := w.disks["v"]
	usual := v.Latency
	v.Log = func(r *block.Request) {
		if v.Latency = usual; r.Op == block.Read && r.Offset >= 5*mib {
			v.Latency = time.Second
		}
	}
	for at := int64(4 * mib); !w.volume("v").source.presaver.busy; at += long {
		w.write("v", at, long)
	}
	w.snapshot("second", "v")
	if v.Log, v.Latency = nil, usual; !w.volume("v").source.presaver.busy {
		t.Fatal("the moment has not overtaken anything")
	}
	then := bytes.Clone(v.Bytes())
	w.loop.RunFor(2 * time.Second)
	w.stream(4*mib, 8*mib)
	w.settle()
	w.expect("second", then)
}

// S3, S7.
func TestCrashAtEveryWriteOfALongRun(t *testing.T) {
	for fuse, whole := 1, false; !whole && !t.Failed(); fuse++ {
		t.Run(fmt.Sprint(fuse), func(t *testing.T) {
			m := newModel(t, 1, 192<<10, 2<<20)
			v := m.images[0]
			m.snap(v, false)
			m.fuse, v.streak = m.writes+fuse, 16
			whole = m.survives(func() {
				for v.streak > 0 {
					m.load(1)
				}
				m.quiet()
			})
			if whole && m.volume("v").source.presaver.to == 0 {
				t.Error("nothing was saved ahead")
			}
			m.fuse = 0
			m.verify()
			m.audit()
		})
	}
}
