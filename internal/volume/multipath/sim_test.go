package multipath

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// TestSimulation: paths fail, hang, flap, are disabled, and return with other disks, while one is left. No request
// fails, and each read finds the last write: R 8.08.
func TestSimulation(t *testing.T) {
	for seed := range testkit.Seeds(0, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, seed) })
	}
}

func simulate(t *testing.T, seed uint64) {
	w := wire(t, seed, 2+int(seed%3))
	w.settings.Policy = Policies[w.rand.IntN(len(Policies))]
	for _, c := range w.cables {
		c.latency += w.upTo(20 * time.Millisecond)
	}
	if err := w.start(0); err != nil {
		t.Fatal(err)
	}
	model, over := make([]byte, 4), false
	for nr := range model {
		w.use(nr, &model[nr], &over)
	}
	broken := make([]bool, len(w.cables))
	for range 40 {
		i := w.rand.IntN(len(broken))
		if broken[i] = !broken[i]; broken[i] && slices.Contains(broken, false) {
			w.disturb(i)
		} else {
			broken[i] = false
			w.repair(i)
		}
		w.loop.RunFor(200*time.Millisecond + w.upTo(3*time.Second))
	}
	over = true
	for i := range w.cables {
		w.repair(i)
	}
	w.until("all paths are back", func() bool {
		down := func(s Status) bool { return !s.State.Works() }
		return w.Counters().InFlight == 0 && !slices.ContainsFunc(w.Status(), down)
	})
	for nr, value := range model {
		w.does(block.Read, nr, value)
	}
	w.shut()
}

// use a page, one request after the other.
func (w *world) use(nr int, value *byte, over *bool) {
	if *over {
		return
	}
	op := []block.Op{block.Read, block.Read, block.Write, block.Write, block.Flush}[w.rand.IntN(5)]
	if op == block.Write {
		*value++
	}
	c := w.begin(op, nr, *value)
	c.then = func() {
		if c.Err != nil {
			w.t.Fatalf("%v: %v", op, c.Err)
		}
		if op == block.Read && c.Data[0] != *value {
			w.t.Fatalf("UNSAFE: page %d has %d, want %d", nr, c.Data[0], *value)
		}
		w.after(w.upTo(300*time.Millisecond), func() { w.use(nr, value, over) })
	}
}

func (w *world) repair(i int) {
	w.cables[i].mend()
	w.settings.Paths[i].Disabled, w.settings.Paths[i].Rank = false, w.rand.Uint32N(2)
	w.Set(w.settings)
}

func (w *world) disturb(i int) {
	switch c := w.cables[i]; w.rand.IntN(6) {
	case 0:
		c.cut(block.ErrGone)
	case 1: // what looks like the disk's fault lasts until the path is checked
		c.cut(block.ErrIO)
		w.loop.RunUntil(func() bool { return !c.open }, 5*time.Second)
	case 2, 3:
		c.hung = true
	case 4:
		w.settings.Paths[i].Disabled = true
		w.Set(w.settings)
	case 5: // the array maps something else while the path is down
		wrong := []medium{maps.Clone(w.medium), newMedium(w.t, ondisk.ID{2})}[w.rand.IntN(2)]
		c.cut(block.ErrGone)
		moved := func() bool { return !c.open && w.Stamp() > ondisk.DecodeStamp(wrong[ondisk.StampAddress], diskID) }
		if w.loop.RunUntil(moved, 10*time.Second) {
			c.fault, c.to = nil, wrong
		}
	}
}
