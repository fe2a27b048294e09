package target

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// TestOnlyTheFailedDiskIsNamed where a request goes to several. vold marks the named disk as failing, and may move its
// data to the others.
func TestOnlyTheFailedDiskIsNamed(t *testing.T) {
	const half = movedSize / 2
	first, second := extentOf(0, 0, half), extentOf(1, 0, half)
	for name, table := range map[string]*tablepb.Table{
		"concat": tableOf(concatOf(first, second)), "stripe": tableOf(stripeOf(page, first, second)),
		"relayout": moving(0, movedSize),
	} {
		for _, op := range []block.Op{block.Write, block.Zero, block.Flush} {
			for bad := range 2 {
				b := newBench(t, 1, 2, movedSize, 512)
				b.load(table)
				data := make([]byte, movedSize)
				if err := b.do(block.Write, 0, movedSize, data); err != nil {
					t.Fatal(err)
				}
				b.disks[diskID(bad)].Fault = func(*block.Request) error { return block.ErrIO }
				switch op {
				case block.Write:
					_ = b.do(op, 0, movedSize, data)
				case block.Zero:
					_ = b.do(op, 0, movedSize, nil)
				default:
					_ = b.do(op, 0, 0, nil)
				}
				var named []ID
				for _, e := range b.events {
					if e, ok := e.(DiskFailed); ok {
						named = append(named, e.Disk)
					}
				}
				if len(named) != 1 || named[0] != diskID(bad) {
					t.Errorf("%s, %s: disk %v has failed, and %v are named", name, op, diskID(bad), named)
				}
			}
		}
	}
}
