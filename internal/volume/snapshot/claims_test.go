package snapshot

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// judge a view of a volume with disks, as the manager does.
func (w *world) judgeView(of string, moment uint64) Verdict {
	return Judge(&Facts{
		Moment: moment,
		Source: &Facts{HasLog: true, Live: &iodpb.VolumeState{Snapshots: w.volume(of).State()}},
		Cache:  &Facts{IsCache: true, Live: &iodpb.VolumeState{Cache: w.volume("cache").CacheState()}},
	})
}

func (w *world) expectState(moment uint64, want string) {
	w.Helper()
	w.loop.RunFor(time.Minute)
	if got := w.judgeView("v", moment); got.State != want {
		w.Fatalf("the snapshot is %v, want %s", got, want)
	}
}

// S14.
func TestReadyOnlyWhileReadable(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	old := w.snapshot("old", "v")
	w.write("v", 0, page)
	recent := w.snapshot("recent", "v")
	w.expectState(old, Ready)
	w.disks["v"].Fault = func(r *block.Request) error {
		if r.Op == block.Read && r.Offset == 0 {
			return block.ErrIO
		}
		return nil
	}
	if _, err := w.read("recent", 0, page); err == nil || w.judgeView("v", recent).State == Ready {
		t.Fatalf("it is ready after a read that has returned %v", err)
	}
	w.expectState(recent, Damaged)
	fault := w.disks["v"].Fault
	w.disks["v"].Fault = nil
	w.expectState(recent, Ready)

	w.disks["v"].Fault = fault
	w.write("v", 0, page) // the old block can't be saved
	w.settle()
	w.disks["v"].Fault = nil
	w.crash(true)
	w.expectState(recent, Damaged)
	w.expectState(old, Ready)
}

func TestBitmapHasWritesToBothSnapshots(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("monday", "v")
	w.tables["v"].Snapshots.Moments[0].Name = "monday"
	w.write("monday", 4*page, page)
	w.write("v", 16*page, page)
	w.snapshot("tuesday", "v")
	w.write("tuesday", 200*page, page)
	expect := func(name string, want ...Range) {
		t.Helper()
		if got := w.bitmap(name, "monday", 1); !slices.Equal(got, want) {
			t.Errorf("the bitmap of %s has %v, want %v", name, got, want)
		}
	}
	for range 2 {
		w.loop.RunFor(time.Second)
		expect("v", Range{4 * page, page}, Range{16 * page, page})
		expect("tuesday", Range{4 * page, page}, Range{16 * page, page}, Range{200 * page, page})
		w.crash(true)
	}
}

// TestOutgrownChangeMap stays right wherever the power fails, and small if it does not.
func TestOutgrownChangeMap(t *testing.T) {
	const long = 40 * mib // the map has room for less than 32
	for fuse, whole := 1, false; !whole; fuse++ {
		m := &model{world: newWorld(t, 1, mib, 2*mib)}
		m.disks["v"] = m.newDisk("v", long)
		m.crash(true)
		first := m.take("v", false)
		m.write("v", 64*page, page)
		m.settle()
		m.tables["v"].Root.Length = long
		m.apply()
		m.fuse = m.writes + fuse
		whole = m.survives(func() { m.take("v", false) })
		m.fuse = 0
		second := m.take("v", false)
		m.write("v", long-page, page)
		m.settle()
		m.crash(true)
		if got := m.changes("v", second); !slices.Equal(got, []Range{{long - 4*page, 4 * page}}) {
			t.Fatalf("fuse %d: since the growth: %v", fuse, got)
		}
		got, want := m.changes("v", first), []Range{{64 * page, 4 * page}, {mib, long - mib}}
		if !slices.Equal(got, want) && (whole || !slices.Equal(got, []Range{{0, long}})) {
			t.Fatalf("fuse %d: since before the growth: %v", fuse, got)
		}
	}
}

// TestTrackedGrowth: of the new space only what was written has changed, also if the map had to join its regions.
func TestTrackedGrowth(t *testing.T) {
	for long, region := range map[int64]int64{3 * mib: 2 * page, 40 * mib: 4 * page} {
		m := &model{world: newWorld(t, 1, mib, 2*mib)}
		m.disks["v"] = m.newDisk("v", long+mib)
		m.crash(true)
		first := m.take("v", false)
		m.write("v", 64*page, page)
		done := false
		m.volume("v").Track(long, func(err error) { m.must(err); done = true })
		m.run("tracking", func() bool { return done })
		m.settle()
		m.tables["v"].Root.Length = long + mib // the last part is not tracked
		m.tracked = Range{mib, long - mib}
		m.crash(true)
		m.write("v", 2*mib, page)
		m.settle()
		m.crash(true)
		want := []Range{{64 * page, region}, {2 * mib, region}, {long, mib}}
		if got := m.changes("v", first); !slices.Equal(got, want) {
			t.Errorf("grown to %d: %v, want %v", long, got, want)
		}
	}
}

func TestFullCacheBreaksWhatFreesTheMost(t *testing.T) {
	w := newWorld(t, 1, mib, 3*mib/2)
	w.create("quiet", mib)
	w.addLog("quiet")
	w.apply()
	then := w.content("quiet")
	w.snapshot("before", "quiet")
	w.write("quiet", 0, 4*page)
	small := w.snapshot("small", "v")
	w.write("v", 0, 2*page)
	large := w.snapshot("large", "v") // alone it has nothing: small reads the same blocks
	w.write("v", mib/2, mib/2)
	last := w.snapshot("last", "v")
	w.write("v", mib/2, mib/2)
	w.write("last", 0, 20*page)
	w.snapshot("newest", "v")
	w.write("v", mib/2, mib/2)
	w.audit()
	w.expect("before", then)
	w.expectBroken("last", last, cacheFull)
	w.expectState(small, Ready)
	w.expectState(large, Ready)
}

// TestCacheShrinks under load, wherever the power fails: S13.
func TestCacheShrinks(t *testing.T) {
	for fuse, whole := 1, false; !whole; fuse += 3 {
		m := newModel(t, 1, 256<<10, 4*mib)
		m.settle()
		m.volume("cache").cache.space.next = 3 * mib / page
		m.snap(m.images[0], false)
		m.load(40)
		m.quiet()
		m.settle()
		cache := m.tables["cache"]
		cache.Root.Length = mib
		if m.volume("cache").Check(cache) == nil {
			t.Fatal("the cache may lose its end before it has moved its blocks")
		}
		cache.Root.Length, cache.Cache.Goal = 4*mib, mib
		m.apply()
		m.fuse = m.writes + fuse
		fits := func() { m.run("the move", func() bool { return m.volume("cache").CacheState().Fits }) }
		whole = m.survives(func() { m.load(5); fits() })
		m.fuse = 0
		fits()
		cache.Root.Length, cache.Cache.Goal = mib, 0
		m.apply()
		m.disks["cache"].Put(make([]byte, 3*mib), mib)
		m.quiet()
		m.cut(true)
		m.verify()
		m.audit()
	}
}
