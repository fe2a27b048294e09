package snapshot

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const mib = 1 << 20

func (w *world) expectBroken(name string, id uint64, why reason) {
	w.Helper()
	if _, err := w.read(name, w.length-page, page); !errors.Is(err, ErrBroken) {
		w.Fatalf("reading %s: %v, want it broken", name, err)
	}
	if got := w.state("v", id).Broken; got != why.Error() {
		w.Fatalf("%s is broken because %q, want %q", name, got, why)
	}
}

// S2.
func TestMomentOutlivesAnAbort(t *testing.T) {
	for _, late := range []time.Duration{time.Second, 2 * decisionTimeout} {
		w := newWorld(t, 1, mib, 2*mib)
		then := w.content("v")
		id, taking, decide, err := w.prepare("v", true)
		w.must(err)
		taking.Release()
		w.write("v", 0, 8*page)
		w.loop.RunFor(late)
		decide()
		w.crash(true)
		if w.show("s", "v", id); late < decisionTimeout {
			w.expect("s", then)
		} else {
			w.expectBroken("s", id, unknown)
		}
	}
}

// S3.
func TestUnreadableBlockIsSavedAsSuch(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then := w.content("v")
	w.snapshot("s", "v")
	w.disks["v"].Fault = func(r *block.Request) error {
		if r.Op == block.Read && r.Offset == 0 {
			return block.ErrIO
		}
		return nil
	}
	now := w.write("v", 0, mib)
	w.settle()
	w.disks["v"].Fault = nil
	w.expect("v", now)
	if _, err := w.read("s", 0, page); !errors.Is(err, block.ErrIO) {
		t.Errorf("the lost block: %v", err)
	}
	if rest, err := w.read("s", page, mib-page); err != nil || !slices.Equal(rest, then[page:]) {
		t.Errorf("its neighbours are wrong: %v", err)
	}
	w.fill("v", point("s", 0))
	w.loop.RunFor(10 * time.Second)
	if f := w.volume("v").State().Fill; f.Left != 2*page || f.Error == "" {
		t.Errorf("a restore leaves out more than that region, or does not say so: %v", f)
	}
}

// S4.
func TestSlowReadAtHome(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then, d := w.content("v"), w.disks["v"]
	w.snapshot("s", "v")
	d.Latency = time.Minute
	r := &block.Request{Op: block.Read, Length: page, Data: make([]byte, page)}
	r.Owner = completion(func(*block.Request) {})
	w.volume("s").Submit(r)
	w.loop.RunFor(time.Second)
	d.Latency = time.Millisecond
	w.write("v", 0, page)
	if w.loop.RunFor(time.Minute); r.Err != nil || !slices.Equal(r.Data, then[:page]) {
		t.Errorf("the snapshot shows a younger block: %v", r.Err)
	}
}

// S5, R 5.10.
func TestFullCacheBreaksOneForTheOthers(t *testing.T) {
	w := newWorld(t, 1, mib, mib)
	old := w.snapshot("old", "v")
	w.write("v", 0, mib/2)
	w.snapshot("new", "v")
	if w.told[ID(idOf("cache"))] == 0 {
		t.Error("no warning")
	}
	then, begun, told := w.content("v"), w.loop.Now(), w.told[ID(idOf("v"))]
	w.write("v", 0, mib/2)
	if took := w.loop.Now() - begun; took > slowCache {
		t.Errorf("the source has waited for %v", took)
	}
	if w.audit(); w.told[ID(idOf("v"))] == told {
		t.Error("no report")
	}
	w.crash(true)
	w.expectBroken("old", old, cacheFull)
	w.expect("new", then)
}

func TestCacheGrows(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	cache := w.tables["cache"]
	cache.Root.Length, cache.Cache.Grows = minCache, true
	w.crash(true)
	then := w.content("v")
	w.snapshot("s", "v")
	w.write("v", 0, 70*page)
	if w.loop.RunFor(time.Minute); !w.volume("cache").CacheState().Full {
		t.Fatal("the cache does not ask for room")
	}
	cache.Root.Length = 2 * mib
	w.apply()
	w.audit()
	w.expect("s", then)
}

// S5.
func TestSourceOutlivesItsCache(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	id := w.snapshot("s", "v")
	w.disks["cache"].Hung = true
	begun := w.loop.Now()
	now := w.write("v", 0, mib)
	w.must(w.do("v", block.Request{Op: block.Flush}))
	if took := w.loop.Now() - begun; took > cachePatience+time.Second {
		t.Errorf("the source has waited for %v", took)
	}
	w.crash(true) // the cache is back, and knows nothing
	w.expect("v", now)
	w.expectBroken("s", id, cacheSilent)
}

// S5.
func TestOlderCacheIsFoundOut(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	id := w.snapshot("s", "v")
	backup := w.disks["cache"].Save()
	w.write("v", 0, page)
	w.settle()
	w.disks["cache"].PutBack(backup)
	w.crash(true)
	w.settle()
	w.expectBroken("s", id, cacheLost)
}

// S6: the mover's flush takes the error that the user's would have got.
func TestFailedFlushReachesTheUser(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	now := w.content("v")
	copy(now, w.write("v", 0, 4*page))
	w.disks["v"].Fault = func(r *block.Request) error {
		if r.Op != block.Flush {
			return nil
		}
		w.disks["v"].Fault = nil
		return block.ErrIO
	}
	if w.settle(); w.do("v", block.Request{Op: block.Flush}) == nil {
		t.Error("nobody was told")
	}
	w.expect("v", now)
}

// S6.
func TestFailedFlushOfTheLogKeepsWhatWasFlushed(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	flush, now := block.Request{Op: block.Flush}, w.content("v")
	copy(now, w.write("v", 0, page))
	w.must(w.do("v", flush))
	w.write("v", 0, page)
	w.disks["v.log"].Fault = func(*block.Request) error { w.disks["v.log"].Fault = nil; return block.ErrIO }
	if first, second := w.do("v", flush), w.do("v", flush); first == nil || second == nil {
		t.Error("a flush succeeds although the log has a gap")
	}
	w.settle()
	w.expect("v", now)
}

// S6.
func TestFailedBatchOverwritesNoLaterWrite(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	w.write("v", 0, page)
	w.settle()
	d := w.disks["v.log"]
	d.Fault = func(r *block.Request) error { d.Put(r.Data, r.Offset); d.Fault = nil; return block.ErrIO }
	if w.do("v", block.Request{Op: block.Zero, Length: 2 * page}) == nil {
		t.Fatal("the write has not failed")
	}
	want := w.write("v", 0, page)
	if w.crash(false); !slices.Equal(w.content("v")[:page], want) {
		t.Error("the failed write has won")
	}
}

// S6: a user who repeats a torn write must not mend the chain to batches that were given up.
func TestCutOffBatchesStayCutOff(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	then, torn := w.content("v"), w.write("v", 0, page)
	w.write("v", page, page)
	at := w.volume("v").source.log.offset(1)
	for _, data := range [][]byte{zeroPage[:], torn} {
		w.disks["v.log"].Put(data, at)
		w.crash(false)
		w.expect("v", then)
	}
}

// S8.
func TestSlowReadKeepsItsPages(t *testing.T) {
	w := newWorld(t, 1, mib, minCache)
	w.snapshot("s", "v")
	want, d := w.write("s", 0, page), w.disks["cache"]
	d.Latency = time.Minute
	r := &block.Request{Op: block.Read, Length: page, Data: make([]byte, page)}
	r.Owner = completion(func(*block.Request) {})
	w.volume("s").Submit(r)
	w.loop.RunFor(time.Second)
	d.Latency = time.Millisecond
	for range minCache / page {
		w.write("s", 0, page)
	}
	if w.loop.RunFor(time.Minute); r.Err != nil || !slices.Equal(r.Data, want) {
		t.Errorf("the page was used again too early: %v", r.Err)
	}
}

// freeze has writes to some pages of v's log fail without a trace, until thaw.
func (w *world) freeze(from, to int64) (thaw func()) {
	d := w.disks["v.log"]
	was := d.Save()[from*page : to*page]
	d.Fault = func(r *block.Request) error {
		if r.Op == block.Write && from*page <= r.Offset && r.Offset < to*page {
			return block.ErrIO
		}
		return nil
	}
	return func() { d.Fault = nil; d.Put(was, from*page) }
}

// S5.
func TestNoHomeChangesBeforeBrokenIsDurable(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then := w.content("v")
	w.snapshot("s", "v")
	thaw := w.freeze(0, 2*headerPages)
	w.disks["cache"].Fault = func(*block.Request) error { return block.ErrGone }
	if w.do("v", block.Request{Op: block.Zero, Length: mib}) == nil {
		t.Error("a write succeeds although the source's own disk fails")
	}
	w.crash(false)
	w.disks["cache"].Fault = nil
	thaw()
	w.expect("s", then)
}

// S9.
func TestNoWriteBeforeItsRegionHasLeftThePlan(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	w.fill("v", point("s", 0))
	f := &w.volume("v").source.fill
	w.run("the plan", f.planned)
	w.freeze(f.plan.at, f.plan.at+f.plan.pages)
	for range 2 {
		if w.do("v", block.Request{Op: block.Zero, Length: page}) == nil {
			t.Error("a write is acknowledged that a restart would restore over")
		}
	}
}

// S7, R 5.06.
func TestChanges(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	first := w.take("v", false)
	w.write("v", 0, sector)
	second := w.snapshot("s", "v")
	w.write("v", 8*page, 3*page)
	w.tables["v"].Snapshots.Moments[0].Name = "monday"
	w.crash(false)
	expect := func(name string, since uint64, want ...Range) {
		t.Helper()
		if got := w.changes(name, since); !slices.Equal(got, want) {
			t.Errorf("changes %v, want %v", got, want)
		}
	}
	expect("v", first, Range{0, 2 * page}, Range{8 * page, 4 * page})
	expect("v", second, Range{8 * page, 3 * page})
	w.settle()
	s := w.volume("s")
	if got := w.bitmap("s", s.Bitmaps()[0], 2); !covers(got, 0) || covers(got, 2*page) {
		t.Errorf("the snapshot's bitmap: %v", got)
	}
	w.must(w.do("s", block.Request{Op: block.Zero, Offset: 2 * page, Length: page}))
	expect("s", 0, Range{2 * page, page})
	if !covers(w.bitmap("s", "monday", 2), 2*page) {
		t.Error("the snapshot's bitmap lacks its own write")
	}
	w.disks["v.log"].Rot(2 * headerPages * page)
	w.crash(true)
	expect("v", first, Range{0, perSector * 2 * page})
	expect("v", second, Range{8 * page, 3 * page}) // its cache still knows
}

// S8.
func TestDiscardsSpareUnsavedBlocks(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	then := w.content("v")
	w.snapshot("s", "v")
	discard := block.Request{Op: block.Zero, Flags: block.Unmap | block.Fast, Length: page}
	if err := w.do("v", discard); !errors.Is(err, block.ErrNotFast) {
		t.Errorf("discard of an unsaved block: %v", err)
	}
	w.write("v", 0, page)
	w.settle()
	if w.must(w.do("v", discard)); !isZero(w.disks["v"].Bytes()[:page]) {
		t.Error("the discard of a saved block has not reached the disk")
	}
	w.expect("s", then)
}

// S8, with an index of three levels.
func TestDeletingFreesSpace(t *testing.T) {
	w := newWorld(t, 1, 16*mib, 8*mib)
	var ids []uint64
	var then [][]byte
	for i, name := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		w.must(w.do("v", block.Request{Op: block.Zero, Length: w.length}))
		for j := range int64(100) {
			w.write("v", (j*40+int64(i))*page, page)
		}
		if ids = append(ids, w.snapshot(name, "v")); name == "a" || name == "d" {
			then = append(then, w.content("v"))
		}
	}
	if height := w.volume("cache").cache.header.Height; height != 3 {
		t.Fatalf("the index has %d levels", height)
	}
	for _, i := range []int{1, 2, 4, 5, 6} {
		w.delete(string(rune('a'+i)), "v", ids[i])
		w.loop.RunFor(5 * time.Millisecond)
	}
	w.audit()
	if a, d := w.state("v", ids[0]).Saved, w.state("v", ids[3]).Saved; a != 100*page || d != 100*page {
		t.Errorf("the others cost %d and %d bytes", a, d)
	}
	w.expectReleased()
	w.expect("a", then[0])
	w.expect("d", then[1])
	w.delete("a", "v", ids[0])
	w.delete("d", "v", ids[3])
	if w.audit(); w.volume("cache").cache.space.used != 0 || !w.volume("v").State().Idle {
		t.Error("deleted snapshots still cost something")
	}
	w.expectReleased()
}

// expectReleased: the cache's disk holds zeroes in most pages that are free. Short gaps are not worth a discard.
func (w *world) expectReleased() {
	w.Helper()
	held := int64(0)
	for p := range slices.Chunk(w.disks["cache"].Bytes(), page) {
		if !isZero(p) {
			held += page
		}
	}
	if used := w.volume("cache").cache.space.used * page; held > 2*used+16*page {
		w.Errorf("the cache's disk holds %d bytes for %d", held, used)
	}
}

func TestLongZeroingHoldsUpNoWrite(t *testing.T) {
	w := newWorld(t, 1, 4*mib, 6*mib)
	w.snapshot("s", "v")
	zeroed := false
	owner := completion(func(*block.Request) { zeroed = true })
	w.volume("v").Submit(&block.Request{Op: block.Zero, Offset: page, Length: 3 * mib, Owner: owner})
	if w.write("v", 0, page); zeroed {
		t.Error("the write has waited for it")
	}
	w.run("the zeroing", func() bool { return zeroed })
}

func TestSourceGrows(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.tables["v"].Root.Length = 3 * page
	w.crash(true)
	short, first := w.content("v"), w.snapshot("short", "v")
	w.tables["v"].Root.Length = mib
	w.apply()
	long, second := w.content("v"), w.snapshot("long", "v")
	w.write("v", mib-page, page)
	w.settle()
	w.crash(true)
	w.expect("short", short)
	w.expect("long", long)
	got := append(w.changes("v", first), w.changes("v", second)...)
	if want := []Range{{3 * page, mib - 3*page}, {mib - page, page}}; !slices.Equal(got, want) {
		t.Errorf("changes %v, want %v", got, want)
	}
}

func TestLaterWritesGoStraightHome(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	b := w.write("v", 0, page)
	w.settle()
	before := w.writes
	if w.write("v", 0, page); w.writes != before+1 || slices.Equal(w.disks["v"].Bytes()[:page], b) {
		t.Errorf("a second write takes %d requests, or is not home", w.writes-before)
	}
}

// S9.
func TestRestoreEndsAlthoughTheCacheFills(t *testing.T) {
	w := newWorld(t, 1, mib, 640<<10)
	want := w.content("v")
	id := w.snapshot("s", "v")
	w.write("v", 0, mib/4)
	w.tables["cache"].Cache.Kept[0].Pinned = true
	w.fill("v", point("s", 0), point("v", id), point("s", 0))
	w.tables["v"].Snapshots.Fill.Paused = true
	w.apply()
	copy(want[mib/2:], w.write("v", mib/2, mib/2))
	w.crash(false)
	w.expectBroken("s", id, cacheFull)
	w.expect("v", want)
	if _, _, _, err := w.prepare("v", false); err == nil {
		t.Error("a moment is taken during a restore")
	}
	if f := w.volume("v").State().Fill; f.Total != mib/4 || f.Left != mib/4 {
		t.Errorf("the plan: %v", f)
	}
	w.tables["v"].Snapshots.Fill.Paused = false
	w.apply()
	w.finishFill("v")
	w.audit()
	w.expect("v", want)
}

// S9.
func TestRestoreIsRefusedIfTheLogBreaksItsSnapshot(t *testing.T) {
	w := newWorld(t, 1, mib, minCache)
	w.snapshot("s", "v")
	w.write("v", 0, 56*page)
	w.settle()
	w.write("v", mib/2, 10*page)
	next := proto.CloneOf(w.tables["v"])
	next.Snapshots.Fill = &tablepb.Fill{Id: 1, From: point("s", 0)}
	var err error
	w.set.Take([]*tablepb.Table{next}, nil, func(e error) { err = e })
	if w.loop.RunFor(time.Second); !errors.Is(err, ErrBroken) {
		t.Errorf("the restore may begin: %v", err)
	}
}

// TestRot in any page of a cache gives errors at worst; in one header or bitmap, not even those.
func TestRot(t *testing.T) {
	for slot := range int64(26) {
		w := newWorld(t, 1, 64<<10, minCache)
		then := w.content("v")
		w.snapshot("s", "v")
		w.write("v", 0, 4*page)
		w.settle()
		w.disks["cache"].Put([]byte("rot"), slot*page+42)
		w.disks["v.log"].Put([]byte("rot"), slot%4*page+42)
		w.crash(true)
		now := w.write("v", 0, w.length)
		w.settle()
		w.expect("v", now)
		b, err := w.read("s", 0, w.length)
		if err == nil && !slices.Equal(b, then) || err != nil && slot < overhead(1) {
			t.Errorf("rot in page %d: wrong data, or %v", slot, err)
		}
	}
}

func TestRefusedTables(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	for want, edit := range map[string]func(*tablepb.Table){
		"still in use":     func(t *tablepb.Table) { t.Snapshots = nil },
		"can't shrink":     func(t *tablepb.Table) { t.Root.Length -= page },
		"multiple of 4":    func(t *tablepb.Table) { t.Root.Length += sector },
		"in another cache": func(t *tablepb.Table) { t.Snapshots.Cache = idOf("other") },
		"as their log":     func(t *tablepb.Table) { t.Snapshots.Log = t.Volume },
		"a unique ID":      func(t *tablepb.Table) { t.Snapshots.Moments[0].Id = 0 },
	} {
		table := proto.CloneOf(w.tables["v"])
		edit(table)
		if err := w.volume("v").Check(table); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
