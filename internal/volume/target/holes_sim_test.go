package target

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// makeThin gives all disks holes, with other leftovers between them on each.
func (w *world) makeThin() {
	w.thin, w.model.manyZeroes = true, true
	for _, d := range w.disks {
		d.Thin()
		size := d.Info().Size
		for at := int64(0); at < size; {
			n := min(size-at, simBlock*(1+w.rand.Int64N(400)))
			d.Put(make([]byte, n), at)
			at += n + simBlock*w.rand.Int64N(12)
		}
	}
}

// thinOut turns many requests into long discards, and into questions for holes.
func (u *user) thinOut() {
	w := u.w
	luck := w.rand.IntN(4)
	if luck > 1 || u.Op == block.Flush {
		return
	}
	most := simBlocks - u.first
	if w.size == wide {
		most = wideBlocks - u.first%wideBlocks
	}
	u.n = 1 + w.rand.IntN(most)
	u.Op, u.Length, u.Data, u.Extents = block.Status, int64(u.n*simBlock), nil, nil
	if luck == 0 {
		u.Op, u.Flags = block.Zero, block.Unmap
	}
}

// judgeHoles takes them for a read that has found zeroes.
func (u *user) judgeHoles() {
	w := u.w
	defer w.model.answered(u.begun)
	if u.Err != nil {
		return
	}
	holes, end := block.Holes(0, u.Extents)
	if end <= 0 || end > int64(u.n*simBlock) || end%simBlock != 0 {
		w.fail("%d bytes are described, of %d", end, u.n*simBlock)
	}
	for _, h := range holes {
		w.seen["hole"]++
		if err := w.model.read(u.first+int(h.From/simBlock), u.begun, make([]byte, h.To-h.From), simBlock); err != nil {
			w.fail("a hole is told, so %v", err)
		}
	}
}

func simulateThin(t testing.TB, seed uint64, loud bool, seen map[string]int) {
	w := newWorld(t, seed, 2+int(seed%2))
	w.loud = loud
	w.makeThin()
	w.boot()
	for range 2 {
		w.run(700*time.Millisecond, true)
		w.heal()
		w.compare()
		w.healing = false
	}
	for k, n := range w.seen {
		seen[k] += n
	}
}

// TestThinMirrorUnderChaos: what is called a hole reads as zeroes, and copies that pass over holes leave all plexes
// alike.
func TestThinMirrorUnderChaos(t *testing.T) {
	if seed := testkit.Replayed(); seed != 0 {
		simulateThin(t, seed, true, map[string]int{})
		return
	}
	seen := map[string]int{}
	for _, seed := range slices.AppendSeq(slices.Clone(knownThinSeeds), fixedseed.Seeds(16)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulateThin(t, seed, false, seen) })
	}
	for _, k := range []string{"hole", "crash.true", "target.PlexReady", "start.new", "scrub"} {
		if seen[k] == 0 {
			t.Errorf("%s has never happened: the simulation proves nothing about it", k)
		}
	}
}

// TestThinRelayoutUnderChaos: the new layout keeps no leftovers where the old one has holes.
func TestThinRelayoutUnderChaos(t *testing.T) {
	holes, n := 0, uint64(len(shapes))
	for seed := range fixedseed.Seeds(len(shapes) * len(shapes)) {
		w := newRelayoutWorldWith(t, seed, shapes[seed%n], shapes[seed/n%n], int(seed%5%3), (*world).makeThin)
		u := w.users[0]
		u.Op, u.Flags, u.Data = block.Zero, block.Unmap|block.FUA, nil
		u.begun = w.model.begin(0, simBlocks, func(int) uint64 { return 0 })
		w.all(u)
		w.liveInChaos()
		holes += w.seen["hole"]
	}
	if holes == 0 {
		t.Error("no hole was told")
	}
}
