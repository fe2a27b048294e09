package target

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// TestSlowDisk: a disk that does everything, but ten times slower than its twin, is told once and read last, whether
// its users read or write, and whatever they prefer. When it is as before, that is told, too. A moment is not.
func TestSlowDisk(t *testing.T) {
	for _, op := range []block.Op{block.Read, block.Write} {
		b, table := mirrorBench(t)
		table = next(table)
		table.Root.GetMirror().ReadPolicy, table.Root.GetMirror().Preferred = tablepb.ReadPolicy_READ_POLICY_PREFER, 1
		if op == block.Read {
			table.Root.GetMirror().ReadPolicy = tablepb.ReadPolicy_READ_POLICY_SELECT
		}
		b.load(table)
		for _, d := range b.disks {
			d.Latency = time.Millisecond
		}
		disk := b.disks[diskID(1)]
		use := func(op block.Op, d time.Duration) {
			t.Helper()
			for end := b.loop.Now() + d; b.loop.Now() < end; {
				if err := b.do(op, b.rand.Int64N(mirrorSize/page)*page, page, make([]byte, page)); err != nil {
					t.Fatal(err)
				}
			}
		}
		use(op, 10*time.Second)
		disk.Latency = 10 * time.Millisecond
		use(op, 2*time.Second)
		disk.Latency = time.Millisecond
		use(op, 10*time.Second)
		if n := count[PlexSlow](b); n != 0 {
			t.Errorf("%s: a slow moment is told: %+v", op, b.events)
		}
		disk.Latency = 10 * time.Millisecond
		use(op, 40*time.Second)
		if n := count[PlexSlow](b); n != 1 || !b.volume.State().Mirrors[0].Plexes[1].Slow {
			t.Fatalf("%s: told %d times: %+v", op, n, b.events)
		}
		if e := b.events[len(b.events)-1].(PlexSlow); e.Plex != 1 || e.Disk != diskID(1) || e.Over {
			t.Errorf("%s: %+v", op, e)
		}
		before := disk.Reads
		use(block.Read, 5*time.Second)
		if n := disk.Reads - before; n > 8 {
			t.Errorf("%s: %d reads went to the slow disk", op, n)
		}
		disk.Latency = time.Millisecond
		use(op, 60*time.Second)
		if n := count[PlexSlow](b); n != 2 || b.volume.State().Mirrors[0].Plexes[1].Slow {
			t.Errorf("%s: after it is as before: told %d times", op, n)
		}
	}
}
