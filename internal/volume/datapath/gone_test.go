package datapath

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// TestGoneDiskIsReportedUntilItIsOpened, although its volume is idle: P8.
func TestGoneDiskIsReportedUntilItIsOpened(t *testing.T) {
	b, id, reports := newBench(t, 0), diskID(0), 0
	b.Target = func(target.ID) target.Config {
		return target.Config{Event: func(e target.Event) {
			if e, ok := e.(target.DiskFailed); ok && e.Disk == id && errors.Is(e.Err, block.ErrGone) {
				reports++
			}
		}}
	}
	open := func() *opened {
		disk := b.disk(0)
		b.Open(&iodpb.Disk{Id: id[:], Path: disk.Path()}, func(_ Disk, err error) {
			if err != nil {
				t.Fatal(err)
			}
		})
		b.opening[len(b.opening)-1](disk, nil)
		return disk
	}
	expect := func(when string, want int) {
		t.Helper()
		reports = 0
		if b.loop.RunFor(3 * reportGoneEvery); reports != want {
			t.Errorf("%s: %d reports, want %d", when, reports, want)
		}
	}
	disk := open()
	b.load(table(0, 0, 1, 64<<10))
	b.loop.RunFor(time.Minute)
	expect("while the disk works", 0)
	disk.gone = true
	expect("after its machine has restarted", 3)
	open()
	expect("after it was opened anew", 0)
}
