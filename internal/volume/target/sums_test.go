package target

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// summedOf is a mirror of disks with checksums.
func summedOf(region uint32, size int64, disks ...int) *tablepb.Table {
	root := mirrorOf(1, region, size, disks...)
	m := root.GetMirror()
	m.Checksums = true
	for i, p := range m.Plexes {
		p.Sums = extentOf(disks[i], 3<<20, SumsLength(size))
	}
	return tableOf(root)
}

func pattern(n int, value uint64) []byte {
	b := make([]byte, n)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], value+uint64(i))
	}
	return b
}

// TestRot: blocks that a disk changes by itself, or writes to another place, are
// found when they are read, healed from the other plex, and never returned.
//
// R: 4.12, 3.11
func TestRot(t *testing.T) {
	const size = 1 << 20
	for _, restart := range []bool{false, true} {
		b := newBench(t, 3, 2, 8<<20, 512)
		table := summedOf(65536, size, 0, 1)
		b.load(table)
		want := pattern(size, 1<<40)
		if err := b.do(block.Write, 0, size, want); err != nil {
			t.Fatal(err)
		}
		if restart { // the checksums come from the disks, and from their journal
			b.loop.RunFor(5 * time.Second)
			if n := b.volume.State().Mirrors[0].Dirty; n != 0 {
				t.Fatalf("%d regions are dirty after a rest", n)
			}
			b.crash(true)
			b.load(table)
		}
		for i := range int64(40) {
			b.disks[diskID(int(i%2))].Rot(i * 5 * page)
		}
		for at := int64(0); at < size; at += 16 * page {
			got := make([]byte, 16*page)
			for range 6 { // from whichever plex
				if err := b.do(block.Read, at, int64(len(got)), got); err != nil ||
					!bytes.Equal(got, want[at:at+int64(len(got))]) {
					t.Fatalf("restart %t: %d is read wrongly: %v", restart, at, err)
				}
			}
		}
		if err := b.volume.Scrub(false, 0); err != nil {
			t.Fatal(err)
		}
		if !b.loop.RunUntil(func() bool { return !b.volume.State().Mirrors[0].Scrub.Running }, time.Hour) {
			t.Fatal("the scrub does not end")
		}
		s := b.volume.State().Mirrors[0]
		for _, d := range b.disks {
			if !bytes.Equal(d.Bytes()[:size], want) {
				t.Errorf("restart %t: disk %s is not healed: %+v", restart, d.Name, s)
			}
		}
		if s.Healed == 0 || s.Lost != 0 || s.Scrub.Done != size {
			t.Errorf("restart %t: %+v", restart, s)
		}
	}
}

// TestRotBesideParts: who reads or writes parts of blocks gets nothing rotten either.
//
// R: 4.12
func TestRotBesideParts(t *testing.T) {
	const size = 1 << 20
	b := newBench(t, 3, 2, 8<<20, 512)
	b.load(summedOf(65536, size, 0, 1))
	want := pattern(size, 1<<40)
	if err := b.do(block.Write, 0, size, want); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(5 * time.Second)
	got := make([]byte, size)
	for i := range int64(30) {
		from := i*8*page + 512*(i%8)
		length := min(512*(1+i*7%40), size-from)
		for _, write := range []bool{false, true} {
			if write {
				copy(want[from:from+length], pattern(int(length), uint64(i)<<20))
				if err := b.do(block.Write, from, length, want[from:from+length]); err != nil {
					t.Fatal(err)
				}
			}
			for _, at := range []int64{from, from + length - 1} {
				b.disks[diskID(int(i%2))].Rot(at &^ (page - 1))
			}
			for range 4 { // from whichever plex
				if err := b.do(block.Read, from, length, got[:length]); err != nil ||
					!bytes.Equal(got[:length], want[from:from+length]) {
					t.Fatalf("%d bytes at %d, after a write %t: read wrongly: %v", length, from, write, err)
				}
			}
		}
	}
	if err := b.do(block.Read, 0, size, got); err != nil || !bytes.Equal(got, want) {
		t.Fatal("what was written in parts is not what was written:", err)
	}
}

// TestRotEverywhere is an error for that block, and for no other; a write heals it.
func TestRotEverywhere(t *testing.T) {
	const size = 1 << 20
	for _, disks := range [][]int{{0}, {0, 1}} {
		b := newBench(t, 3, 2, 8<<20, 512)
		b.load(summedOf(65536, size, disks...))
		want := pattern(size, 1<<40)
		if err := b.do(block.Write, 0, size, want); err != nil {
			t.Fatal(err)
		}
		b.loop.RunFor(5 * time.Second) // until a crash would leave nothing in doubt
		for _, d := range disks {
			b.disks[diskID(d)].Rot(5 * page)
		}
		got := make([]byte, page)
		if err := b.do(block.Read, 5*page, page, got); !errors.Is(err, block.ErrIO) {
			t.Errorf("%v: a block that no plex has right: %v", disks, err)
		}
		if err := b.do(block.Read, 6*page, page, got); err != nil || !bytes.Equal(got, want[6*page:7*page]) {
			t.Errorf("%v: its neighbour: %v", disks, err)
		}
		if err := b.do(block.Write, 5*page, page, want[:page]); err != nil {
			t.Error(err)
		}
		if err := b.do(block.Read, 5*page, page, got); err != nil || !bytes.Equal(got, want[:page]) {
			t.Errorf("%v: written again: %v", disks, err)
		}
		for _, e := range b.events {
			if _, failed := e.(PlexFailed); failed {
				t.Errorf("%v: a plex was given up for a rotten block", disks)
			}
		}
	}
}

// TestScrubWithoutSums repairs what a majority proves wrong, and never guesses: M10.
func TestScrubWithoutSums(t *testing.T) {
	const size = 1 << 20
	for _, disks := range [][]int{{0, 1}, {0, 1, 2}} {
		b := newBench(t, 3, 3, 8<<20, 512)
		b.load(tableOf(mirrorOf(1, 65536, size, disks...)))
		if err := b.do(block.Write, 0, size, pattern(size, 9)); err != nil {
			t.Fatal(err)
		}
		b.loop.RunFor(5 * time.Second)
		b.disks[diskID(0)].Rot(77 * page)
		if err := b.volume.Scrub(false, 0); err != nil {
			t.Fatal(err)
		}
		b.loop.RunUntil(func() bool { return !b.volume.State().Mirrors[0].Scrub.Running }, time.Hour)
		right := func(disk int) bool { return bytes.Equal(b.disks[diskID(disk)].Bytes()[:size], pattern(size, 9)) }
		s, majority := b.volume.State().Mirrors[0].Scrub, len(disks) == 3
		told := s.Undecided == 1 && s.FirstUndecided == 77*page
		if s.Mismatches != 1 || !right(1) || right(0) != majority || told == majority {
			t.Errorf("%d plexes after a scrub: %+v; right: %t, %t", len(disks), s, right(0), right(1))
		}
	}
	b := newBench(t, 3, 1, 8<<20, 512)
	b.load(tableOf(extentOf(0, 0, size)))
	if b.volume.Scrub(false, 0) == nil {
		t.Error("a plain extent can be scrubbed")
	}
}

// TestMisdirected writes are found on both blocks.
func TestMisdirected(t *testing.T) {
	const size = 1 << 20
	b := newBench(t, 3, 2, 8<<20, 512)
	b.load(summedOf(65536, size, 0, 1))
	want := pattern(size, 1<<40)
	if err := b.do(block.Write, 0, size, want); err != nil {
		t.Fatal(err)
	}
	d := b.disks[diskID(0)]
	d.Misdirect = func(r *block.Request) int64 {
		if r.Offset == 8*page {
			return 20 * page
		}
		return r.Offset
	}
	copy(want[8*page:9*page], pattern(page, 7))
	if err := b.do(block.Write, 8*page, page, want[8*page:9*page]); err != nil {
		t.Fatal(err)
	}
	d.Misdirect = nil
	got := make([]byte, size)
	for range 4 {
		if err := b.do(block.Read, 0, size, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("read wrongly: %v", err)
		}
	}
}

// TestJournal: random writes over many pages, crashes at any time, and after each
// all that is durable is verified, and nothing sound is called rotten.
func TestJournal(t *testing.T) {
	const size = 32 << 20 // 9 pages of checksums
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := newBench(t, seed, 1, 48<<20, 4096)
		id := ID{15: 9}
		table := tableOf(&tablepb.Target{Length: size, Kind: &tablepb.Target_Mirror{Mirror: &tablepb.Mirror{
			Id: id[:], Region: 65536, Checksums: true, Plexes: []*tablepb.Plex{{
				State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extentOf(0, 0, size),
				Map: extentOf(0, size, MapLength(size, 65536)), Sums: extentOf(0, 40<<20, SumsLength(size)),
			}},
		}}})
		table.BlockSize = 4096
		b.load(table)
		for range 8 {
			for range 300 {
				b.submit(block.Write, 0, r.Int64N(size/page)*page, page, pattern(page, r.Uint64()))
				if r.IntN(8) == 0 {
					b.loop.RunFor(time.Duration(r.IntN(300)) * time.Microsecond)
				}
			}
			b.loop.RunFor(time.Duration(r.IntN(4000)) * time.Millisecond)
			b.crash(r.IntN(2) == 0)
			b.load(table)
			got := make([]byte, 64*page)
			for at := int64(0); at < size; at += int64(len(got)) {
				if err := b.do(block.Read, at, int64(len(got)), got); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		}
	}
}

// TestLateRead: a block is compared with its checksum although its disk has answered so late that
// many others were needed meanwhile.
func TestLateRead(t *testing.T) {
	const size = 80 << 20 // 20 pages of checksums, and 8 are kept
	b := newBench(t, 3, 1, size+(8<<20), 4096)
	root := mirrorOf(1, 1<<20, size, 0)
	p := root.GetMirror().Plexes[0]
	root.GetMirror().Checksums = true
	p.Map = extentOf(0, size, MapLength(size, 1<<20))
	p.Sums = extentOf(0, size+(4<<20), SumsLength(size))
	table := tableOf(root)
	table.BlockSize = 4096
	b.load(table)
	b.volume.Sums.limit = 8
	const each = sumsPerPage * page
	for at := int64(0); at < size; at += each {
		if err := b.do(block.Write, at, page, pattern(page, uint64(at)+1)); err != nil {
			t.Fatal(err)
		}
	}
	b.loop.RunFor(5 * time.Second)
	d := b.disks[diskID(0)]
	d.Rot(0)
	if err := b.do(block.Read, page, page, make([]byte, page)); err != nil { // the checksums are there
		t.Fatal(err)
	}
	d.Latency = time.Minute
	late := b.submit(block.Read, 0, 0, page, make([]byte, page))
	b.loop.RunFor(time.Second)
	d.Latency = time.Microsecond
	for at := int64(each); at < size; at += each {
		if err := b.do(block.Read, at, page, make([]byte, page)); err != nil {
			t.Fatal(err)
		}
	}
	if late.done {
		t.Fatal("the read was not late")
	}
	b.loop.RunFor(time.Hour)
	if !errors.Is(late.Err, errChecksum) {
		t.Errorf("a rotten block is read: %v", late.Err)
	}
}

// TestSumCache: volumes share the memory for checksums, and one that rests does not keep what others need.
func TestSumCache(t *testing.T) {
	const size, volumes, pages = 40 << 20, 3, 10
	const each = sumsPerPage * page
	b := newBench(t, 3, 1, volumes*(size+4<<20), 4096)
	cache := NewSumCache(0)
	cache.limit = 8
	var all []*Volume
	for i := range volumes {
		at := int64(i) * (size + 4<<20)
		table := tableOf(mirrorOf(byte(i+1), 1<<20, size, 0))
		table.BlockSize = 4096
		m := table.Root.GetMirror()
		m.Checksums = true
		p := m.Plexes[0]
		p.Data, p.Map, p.Sums = extentOf(
			0,
			at,
			size,
		), extentOf(
			0,
			at+size,
			MapLength(size, 1<<20),
		), extentOf(
			0,
			at+size+1<<20,
			SumsLength(size),
		)
		b.volume.Config.Sums = cache
		b.load(table)
		all = append(all, b.volume)
		for n := range int64(pages) {
			if err := b.do(block.Write, n*each, page, pattern(page, uint64(i)<<32|uint64(n)<<16|1)); err != nil {
				t.Fatal(err)
			}
		}
		b.loop.RunFor(5 * time.Second)
		if cache.used > cache.limit+2 {
			t.Errorf("%d volumes have %d pages of checksums in memory: %d are allowed", i+1, cache.used, cache.limit)
		}
		b.start()
	}
	for i, v := range all {
		b.volume = v
		b.disks[diskID(0)].Rot(int64(i)*(size+4<<20) + 2*each)
		got := make([]byte, page)
		for n := range int64(pages) {
			err := b.do(block.Read, n*each, page, got)
			if rotten := n == 2; errors.Is(err, errChecksum) != rotten ||
				!rotten && !bytes.Equal(got, pattern(page, uint64(i)<<32|uint64(n)<<16|1)) {
				t.Errorf("volume %d, page %d: %v", i, n, err)
			}
		}
	}
	for _, v := range all {
		v.Forget()
	}
	if cache.used != 0 || cache.stale != 0 {
		t.Errorf("%d pages are left, %d of them stale", cache.used, cache.stale)
	}
}

// TestNewPlexReadsAsTheOldOnes, also where nobody has written.
func TestNewPlexReadsAsTheOldOnes(t *testing.T) {
	b := newBench(t, 1, 3, 4<<20, 512)
	for i := range 3 {
		b.disks[diskID(i)].Garbage()
	}
	b.load(tableOf(mirrorOf(1, region, mirrorSize, 0, 1)))
	before := make([]byte, mirrorSize)
	if err := b.do(block.Read, 0, mirrorSize, before); err != nil {
		t.Fatal(err)
	}
	b.load(next(tableOf(mirrorOf(1, region, mirrorSize, 0, 1, 2)), active, active, fresh))
	b.loop.RunFor(time.Minute)
	if count[PlexReady](b) != 1 || !bytes.Equal(b.disks[diskID(2)].Bytes()[:mirrorSize], before) {
		t.Errorf("the new plex differs from what was read; events: %v", b.events)
	}
}

// TestRotBesideAnUnwrittenRegion is found by a read that covers both: M9.
func TestRotBesideAnUnwrittenRegion(t *testing.T) {
	b := newBench(t, 1, 2, 8<<20, 512)
	root := mirrorOf(1, region, mirrorSize, 0, 1)
	root.GetMirror().Checksums = true
	for i, p := range root.GetMirror().Plexes {
		p.Sums = extentOf(i, 4<<20, SumsLength(mirrorSize))
	}
	b.load(tableOf(root))
	if err := b.do(block.Write, 0, region, pattern(region, 1)); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(time.Minute)
	b.disks[diskID(0)].Rot(0)
	b.disks[diskID(1)].Rot(512)
	if err := b.do(block.Read, 0, 2*region, make([]byte, 2*region)); err == nil {
		t.Error("wrong data was returned")
	}
}

// TestSumsOutliveAnOutage: checksums that could not be read for a moment count again afterwards.
func TestSumsOutliveAnOutage(t *testing.T) {
	const size = 1 << 20
	b := newBench(t, 3, 1, 8<<20, 512)
	table := summedOf(65536, size, 0)
	b.load(table)
	if err := b.do(block.Write, 0, size, pattern(size, 1<<40)); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(5 * time.Second)
	b.crash(true)
	b.load(table)
	disk := b.disks[diskID(0)]
	disk.Fault = func(*block.Request) error { return block.ErrIO }
	if b.do(block.Read, 0, page, make([]byte, page)) == nil {
		t.Fatal("a read works during the outage")
	}
	disk.Fault = nil
	disk.Rot(int64(bytes.Index(disk.Bytes(), pattern(page, 1<<40))))
	if b.do(block.Read, 0, page, make([]byte, page)) == nil {
		t.Error("a corrupt block is returned")
	}
}
