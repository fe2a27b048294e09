package target

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Two faults at once: a repair must not destroy the last good block, nor declare a bad one good.

// summedBench serves a mirror with checksums that is written everywhere, and at rest.
func summedBench(t *testing.T) (b *bench, table *tablepb.Table, want []byte) {
	t.Helper()
	b = newBench(t, 3, 2, 8<<20, 512)
	table = summedOf(region, lackSize, 0, 1)
	b.load(table)
	return b, table, b.fill(t, 1<<40)
}

func (b *bench) must(op block.Op, offset int64, data []byte) {
	b.t.Helper()
	if err := b.do(op, offset, int64(len(data)), data); err != nil {
		b.t.Fatalf("%s at %d: %v", op, offset, err)
	}
}

func (b *bench) scrub() {
	b.t.Helper()
	if err := b.volume.Scrub(false, 0); err != nil {
		b.t.Fatalf("%v", err)
	}
	b.loop.RunFor(time.Minute)
}

// ruin blocks on all disks, and let a scrub find them.
func (b *bench) ruin(first, n int64) {
	for i := range len(b.disks) {
		for at := first; at < first+n; at++ {
			b.disks[diskID(i)].Rot(at * page)
		}
	}
	b.scrub()
}

func TestScrubKeepsWhatItCouldNotRead(t *testing.T) {
	b, table, want := summedBench(t)
	b.disks[diskID(0)].Rot(5 * page)
	b.disk(1).fails(reads)
	b.scrub()
	b.disk(1).fails(nil)
	b.alone(t, table, 1, want)
}

// TestReturningPlexHasTheGoodBlock: it lacks a region, but one block there is unchanged and has rotted on the other.
func TestReturningPlexHasTheGoodBlock(t *testing.T) {
	b, table, want := summedBench(t)
	table = next(table, active, detached)
	b.load(table)
	copy(want, pattern(page, 9))
	b.must(block.Write, 0, want[:page])
	b.disks[diskID(0)].Rot(5 * page)
	b.scrub()
	table = next(table, active, returning)
	b.load(table)
	table = b.comesBack(t, table)
	if s := b.volume.State().Mirrors[0]; s.Lost != 0 || s.Healed != 1 {
		t.Errorf("%d lost, %d healed", s.Lost, s.Healed)
	}
	b.alone(t, table, 0, want)
}

func TestCopyHealsNoDamage(t *testing.T) {
	b, table, _ := summedBench(t)
	b.ruin(5, 1)
	table = next(table, active, fresh)
	b.load(table)
	b.comesBack(t, table)
	if s := b.volume.State().Mirrors[0]; s.Lost != 1 || s.Healed != 0 {
		t.Errorf("%d lost, %d healed", s.Lost, s.Healed)
	}
}

// TestDamageOutlastsRecovery: recovery makes the checksums of a dirty region anew, but not that of a damaged block.
func TestDamageOutlastsRecovery(t *testing.T) {
	b, table, want := summedBench(t)
	b.ruin(5, 1)
	b.must(block.Write, 0, want[:page])
	b.crash(true)
	b.load(table)
	for _, when := range []string{"during", "after"} {
		for _, op := range []block.Op{block.Write, block.Read} {
			if err := b.do(op, 5*page, 512, make([]byte, 512)); !errors.Is(err, errChecksum) {
				t.Errorf("%s of a part %s recovery: %v", op, when, err)
			}
		}
		b.loop.RunFor(time.Minute)
	}
	if s := b.volume.State().Mirrors[0]; s.Lost != 1 || s.Recovering != 0 {
		t.Errorf("%+v", s)
	}
}

// TestRepairOutlastsACrash that follows the acknowledgement at once.
func TestRepairOutlastsACrash(t *testing.T) {
	b, table, _ := summedBench(t)
	b.ruin(5, 1)
	want, got := pattern(page, 9), make([]byte, page)
	b.must(block.Write, 5*page, want)
	b.crash(true)
	b.load(table)
	if b.must(block.Read, 5*page, got); !bytes.Equal(got, want) {
		t.Error("the block is not what was written")
	}
}

func TestMuchDamageOutlastsARestart(t *testing.T) {
	const size, lost = 2 << 20, keptDamage + 100
	b := newBench(t, 3, 2, 8<<20, 512)
	table := summedOf(region, size, 0, 1)
	b.load(table)
	b.must(block.Write, 0, pattern(size, 1))
	b.loop.RunFor(time.Minute)
	b.ruin(5, lost)
	b.crash(true)
	b.load(table)
	if n := b.volume.State().Mirrors[0].Lost; n != lost {
		t.Errorf("%d blocks count as damaged, of %d", n, lost)
	}
}

// TestShrunkWhileAway: the map of a plex that returns names regions that no longer exist.
func TestShrunkWhileAway(t *testing.T) {
	b, table := mirrorBench(t)
	b.must(block.Write, mirrorSize-page, pattern(page, 9))
	b.load(next(table, active, detached))
	table = next(next(tableOf(mirrorOf(1, region, mirrorSize/2, 0, 1))), active, detached)
	b.load(table)
	table = next(table, active, returning)
	b.load(table)
	b.comesBack(t, table)
}
