package target

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestRecoveryWritesOnlyWhatDiffers, and so do reads meanwhile once the plexes have been flushed.
func TestRecoveryWritesOnlyWhatDiffers(t *testing.T) {
	b, table := mirrorBench(t)
	want := pattern(mirrorSize, 7)
	b.must(block.Write, 0, want)
	b.crash(false)
	const odd = mirrorSize - page
	b.disks[diskID(1)].Put(pattern(page, 9), odd)
	var written int64
	for i := range 2 {
		b.disk(i).fails(func(r *block.Request) bool {
			if writes(r) && !maps(r) && r.Offset > 0 {
				written += r.Length
			}
			return false
		})
	}
	table.Root.GetMirror().CopyPaused = true
	b.load(table)
	b.must(block.Write, 0, want[:page]) // cleaning its region flushes the plexes
	b.loop.RunFor(5 * time.Second)

	got := make([]byte, mirrorSize-2*page)
	if b.must(block.Read, page, got); written != 0 || !bytes.Equal(got, want[page:odd]) {
		t.Errorf("a read of plexes that are alike has written %d bytes", written)
	}
	table = next(table)
	table.Root.GetMirror().CopyPaused = false
	b.load(table)
	b.loop.RunFor(time.Minute)
	first, second := b.disks[diskID(0)].Bytes()[:mirrorSize], b.disks[diskID(1)].Bytes()[:mirrorSize]
	if written != region || !bytes.Equal(first, second) || b.volume.State().Mirrors[0].Recovering != 0 {
		t.Errorf("the recovery has written %d bytes, and left %+v", written, b.volume.State().Mirrors[0])
	}
}

// TestAlikeOnlyInCaches: what a read has returned after a crash survives a power failure (M1).
func TestAlikeOnlyInCaches(t *testing.T) {
	b, table := mirrorBench(t)
	b.must(block.Write, 0, pattern(mirrorSize, 7))
	table.Root.GetMirror().CopyPaused = true
	var got [2][]byte
	for i := range got {
		b.crash(i > 0)
		b.load(table)
		got[i] = make([]byte, mirrorSize)
		b.must(block.Read, 0, got[i])
	}
	if !bytes.Equal(got[0], got[1]) {
		t.Error("two reads differ")
	}
}
