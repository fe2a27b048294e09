package target

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// What a disk forgets that has failed a flush, and what is put together after that.

// TestFailedFlush of one plex is a failed write for all since its last good one.
//
// R: 3.14
func TestFailedFlush(t *testing.T) {
	b, table := mirrorBench(t)
	if err := b.do(block.Write, 3*region, 4096, pattern(4096, 7)); err != nil {
		t.Fatal(err)
	}
	if n := b.volume.State().Mirrors[0].Dirty; n != 1 {
		t.Fatalf("%d regions are dirty after a write without a flush", n)
	}
	b.disk(1).fails(flushes)
	flush := b.submit(block.Flush, 0, 0, 0, nil)
	b.loop.RunFor(time.Second)
	if flush.done || count[PlexFailed](b) != 1 {
		t.Fatalf("flush done %t, plexes failed %d", flush.done, count[PlexFailed](b))
	}
	b.load(next(table, active, detached))
	b.loop.RunFor(time.Second)
	if m := b.volume.State().Mirrors[0].Plexes[1].Missing; !flush.done || flush.Err != nil || m != region {
		t.Errorf("flush %v; plex 1 misses %d bytes", flush.Err, m)
	}
}

// TestForgetfulHealer: a disk that has failed a flush does not heal one that can't be read for a moment.
func TestForgetfulHealer(t *testing.T) {
	b, _ := mirrorBench(t)
	older, newest := pattern(4096, 1), pattern(4096, 7)
	if err := b.do(block.Write, 0, 4096, newest); err != nil {
		t.Fatal(err)
	}
	b.disk(0).fails(reads)
	b.disk(1).fails(flushes)
	b.disks[diskID(0)].Latency = 50 * time.Millisecond
	b.submit(block.Flush, 0, 0, 0, nil)
	b.disks[diskID(0)].Latency = 100 * time.Microsecond
	b.loop.RunFor(10 * time.Millisecond)
	if count[PlexFailed](b) != 0 {
		t.Fatal("the flush is settled already")
	}
	copy(b.disks[diskID(1)].Bytes(), older) // all of it, rather than some sectors
	if err := b.do(block.Read, 0, 4096, make([]byte, 4096)); err == nil {
		t.Error("a read has found what disk 1 had forgotten, or disk 0 could be read")
	}
	if !bytes.Equal(b.disks[diskID(0)].Bytes()[:4096], newest) {
		t.Error("an acknowledged write is undone")
	}
}

// doubtful serves a mirror of disks 0 and 1 after a crash of its process: the checksum of the first block is older than
// what is in it on some disks. Reads go to the preferred plex first, and nothing is made alike.
func doubtful(t *testing.T, preferred uint32, newer ...int) (b *bench, table *tablepb.Table, older, newest []byte) {
	t.Helper()
	b = newBench(t, 3, 2, 8<<20, 512)
	table = summedOf(65536, 1<<20, 0, 1)
	m := table.Root.GetMirror()
	m.ReadPolicy, m.Preferred = tablepb.ReadPolicy_READ_POLICY_PREFER, preferred
	b.load(table)
	older, newest = pattern(page, 1<<40), pattern(page, 2<<40)
	if err := b.do(block.Write, 0, page, older); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(5 * time.Second)
	if err := b.do(block.Write, page, page, older); err != nil { // its region is dirty now
		t.Fatal(err)
	}
	for i := range 2 {
		if !slices.Contains(newer, i) {
			b.disks[diskID(i)].Latency = time.Minute
		}
	}
	b.submit(block.Write, 0, 0, page, newest)
	b.loop.RunFor(10 * time.Millisecond)
	b.crash(false)
	for i := range 2 {
		d := b.disks[diskID(i)]
		d.Latency = 100 * time.Microsecond
		if !slices.Contains(newer, i) {
			copy(d.Bytes(), older) // nothing of it, rather than some sectors
		} else if !bytes.Equal(d.Bytes()[:page], newest) {
			t.Fatalf("disk %d does not have the newest data", i)
		}
	}
	m.CopyPaused = true
	b.load(table)
	return b, table, older, newest
}

// TestMixedRead: what was put together from two plexes is written to the one that is left, too, before it is returned.
func TestMixedRead(t *testing.T) {
	b, table, _, _ := doubtful(t, 0, 0)
	first, second := make([]byte, page), make([]byte, page)
	b.disks[diskID(1)].Latency = 50 * time.Millisecond
	read := b.submit(block.Read, 0, 0, page, first)
	b.loop.RunFor(10 * time.Millisecond) // disk 1 is asked what it has
	b.disks[diskID(1)].Latency = 100 * time.Microsecond
	b.disk(1).fails(writes)
	b.submit(block.Write, 0, 65536, page, pattern(page, 1))
	b.loop.RunFor(10 * time.Millisecond)
	if count[PlexFailed](b) != 1 || read.done {
		t.Fatalf("plex 1 has failed %d times, the read is done: %t", count[PlexFailed](b), read.done)
	}
	b.loop.RunFor(time.Second)
	b.load(next(table, active, detached))
	b.loop.RunFor(time.Second)
	if err := b.do(block.Read, 0, page, second); err != nil || !read.done || read.Err != nil {
		t.Fatal(err, read.done, read.Err)
	}
	if !bytes.Equal(first, second) {
		t.Errorf("one read has found %x, the next %x", first[:8], second[:8])
	}
}

// TestForgottenBlock: a disk that has failed a flush has what an old checksum says, and not what was acknowledged.
func TestForgottenBlock(t *testing.T) {
	b, _, older, newest := doubtful(t, 1, 0, 1)
	b.disk(0).fails(flushes)
	b.disks[diskID(1)].Latency = 50 * time.Millisecond
	b.submit(block.Flush, 0, 0, 0, nil)
	b.disks[diskID(1)].Latency = 100 * time.Microsecond
	b.loop.RunFor(10 * time.Millisecond)
	if count[PlexFailed](b) != 0 {
		t.Fatal("the flush is settled already")
	}
	copy(b.disks[diskID(0)].Bytes(), older) // all of it, rather than some sectors
	got := make([]byte, page)
	if err := b.do(block.Read, 0, page, got); err != nil || !bytes.Equal(got, newest) {
		t.Errorf("an acknowledged write is lost: %x, %v", got[:8], err)
	}
}

// TestIncompleteSources: two plexes lack a region each, as the maps may say after a start, and are quicker than the
// whole one. Each is a source for the other.
func TestIncompleteSources(t *testing.T) {
	b := newBench(t, 1, 3, 4<<20, 512)
	b.load(tableOf(mirrorOf(1, region, mirrorSize, 0, 1, 2)))
	if err := b.do(block.Write, 0, mirrorSize, pattern(mirrorSize, 1)); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(5 * time.Second)
	m := b.volume.mirrors[0]
	m.plexes[0].latency = int64(time.Second)
	for i := 1; i <= 2; i++ {
		m.missing[i] = newBitmap(m.regions)
		m.missing[i].set(int64(i))
	}
	m.copy.kick()
	b.loop.RunFor(time.Minute)
	for _, p := range b.volume.State().Mirrors[0].Plexes {
		if p.Missing != 0 {
			t.Errorf("plex %d still lacks %d bytes", p.Number, p.Missing)
		}
	}
}
