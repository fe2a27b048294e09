package snapshot

import (
	"fmt"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// Worlds with seeds from thinSeeds on have disks with holes.
const thinSeeds = 1 << 62

// thinOut a disk: most of it becomes holes.
func (w *world) thinOut(d *volsim.Disk) {
	d.Thin()
	for at, size := int64(0), d.Info().Size; at < size; at += sector * w.rand.Int64N(40) {
		n := min(size-at, sector*w.rand.Int64N(200))
		d.Put(make([]byte, n), at)
		at += n
	}
}

// judgeHoles takes them for a read that has found zeroes.
func (m *model) judgeHoles(im *image, first int, extents []block.Extent) {
	holes, end := block.Holes(int64(first)*sector, extents)
	if end <= int64(first)*sector {
		m.Fatalf("nothing is said about sector %d of %s", first, im.name)
	}
	for _, h := range holes {
		m.holes++
		m.judge(im, int(h.From/sector), make([]uint64, (h.To-h.From)/sector))
	}
}

// TestRandomHistoriesWithHoles: what is called a hole reads as zeroes, and fills leave no old blocks in holes.
func TestRandomHistoriesWithHoles(t *testing.T) {
	holes := 0
	for seed := range testkit.Seeds(0, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newModel(t, thinSeeds|seed, 192<<10, 4<<20)
			m.randomHistory()
			holes += m.holes
		})
	}
	if holes == 0 {
		t.Error("no hole was told")
	}
}

func TestFillPassesOverHoles(t *testing.T) {
	w := newWorld(t, thinSeeds, 4<<20, 4<<20)
	w.disks["v"].Put(make([]byte, w.length), 0)
	w.write("v", 1<<20, page)
	want, id := w.content("v"), w.take("v", true)
	w.write("v", 3<<20, page) // after the moment
	w.create("full", w.length)
	w.disks["full"].Put(make([]byte, w.length), 0)
	w.disks["full"].Put(w.pattern(page), 2<<20) // a leftover
	w.addLog("full")
	w.disks["full"].Written = 0
	w.fill("full", point("v", id))
	w.finishFill("full")
	w.expect("full", want)
	if written := w.disks["full"].Written; written > 64<<10 {
		t.Errorf("%d bytes were written or zeroed", written)
	}
}
