package snapshot

import (
	"slices"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// coarseWorld has a source whose change map and plan tell only regions of 1 MiB apart.
func coarseWorld(t *testing.T, length int64) *world {
	w := newWorld(t, 1, length, 2*length)
	w.set.finest = 20
	return w
}

func TestChangesNameOnlyTheBlocksWritten(t *testing.T) {
	w := coarseWorld(t, 4*mib)
	first := w.snapshot("first", "v")
	w.write("v", 3*page, page)
	w.write("v", 2*mib, page)
	second := w.snapshot("second", "v")
	w.write("v", 2*mib, sector)
	w.write("v", 3*mib+page, 2*page)
	since := map[uint64][]Range{
		first:  {{3 * page, page}, {2 * mib, page}, {3*mib + page, 2 * page}},
		second: {{2 * mib, page}, {3*mib + page, 2 * page}},
	}
	if w.volume("v").Logged() == 0 {
		t.Fatal("the last writes have left the log already")
	}
	for _, where := range []string{"log", "cache"} {
		for moment, want := range since {
			if got := w.changes("v", moment); !slices.Equal(got, want) {
				t.Errorf("with the last writes in the %s: %v, want %v", where, got, want)
			}
		}
		w.settle()
	}
}

func TestManyChangesComeInParts(t *testing.T) {
	const blocks = maxRanges + 100
	w := coarseWorld(t, 2*blocks*page)
	moment := w.snapshot("s", "v")
	var want, got []Range
	for b := range int64(blocks) {
		w.write("v", 2*b*page, page)
		want = append(want, Range{2 * b * page, page})
	}
	for offset, parts := int64(0), 0; parts == 0 || offset != 0; parts++ {
		done := false
		w.volume("v").Changes(moment, 0, offset, Range{}, func(c Changes, err error) {
			if w.must(err); len(c.Ranges) > maxRanges {
				t.Errorf("%d ranges in one answer", len(c.Ranges))
			}
			got, offset, done = append(got, c.Ranges...), c.Next, true
		})
		w.run("changes", func() bool { return done })
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d ranges, want %d", len(got), len(want))
	}

	s := w.volume("v").source
	const half = blocks * page
	got = nil
	s.Spawn(func() { got = s.narrowAll(s.moment(moment), []Range{{0, half}, {half, half}}) })
	w.run("narrowAll", func() bool { return got != nil })
	if !slices.Equal(got, want) {
		t.Errorf("narrowAll finds %d ranges, want %d", len(got), len(want))
	}
}

func TestRestoreReadsOnlyWhatDiffers(t *testing.T) {
	w := coarseWorld(t, 4*mib)
	before := w.content("v")
	moment := w.snapshot("s", "v")
	for at := int64(page); at < 4*mib; at += mib {
		w.write("v", at, page)
	}
	w.settle()
	read := int64(0)
	w.disks["v"].Log = func(r *block.Request) {
		if r.Op == block.Read {
			read += r.Length
		}
	}
	w.fill("v", point("s", 0), point("v", moment), point("s", 0))
	w.finishFill("v")
	if read > 16*page {
		t.Errorf("it has read %d bytes to restore four blocks", read)
	}
	w.expect("v", before)
}

// bitmap of a volume since a named moment, read in answers of about most ranges.
func (w *world) bitmap(name, since string, most int) (all []Range) {
	for at, length := int64(0), w.tables[name].Root.Length; at < length; {
		from := at
		w.volume(name).Dirty(since, Range{at, length - at}, most, func(dirty []Range, end int64) {
			all, at = append(all, dirty...), end
		})
		w.run("a bitmap", func() bool { return at != from })
	}
	return Union(all)
}

func covers(ranges []Range, at int64) bool {
	return slices.ContainsFunc(ranges, func(r Range) bool { return r.Offset <= at && at < r.Offset+r.Length })
}

func TestBitmapsNameOnlyTheBlocksWritten(t *testing.T) {
	w := coarseWorld(t, 4*mib)
	w.snapshot("sunday", "v")
	w.write("v", 0, page)
	w.snapshot("monday", "v")
	w.tables["v"].Snapshots.Moments[1].Name = "monday"
	w.write("v", 3*page, 3*page)
	between := w.snapshot("noon", "v")
	w.write("v", 2*mib, sector)
	w.snapshot("tuesday", "v")
	w.write("v", 3*mib, page)
	w.write("tuesday", mib, page)
	want := map[string][]Range{
		"v":       {{3 * page, 3 * page}, {2 * mib, page}, {3 * mib, page}},
		"tuesday": {{3 * page, 3 * page}, {mib, page}, {2 * mib, page}},
	}
	for _, next := range []func(){w.settle, func() { w.delete("noon", "v", between) }, w.settle, func() {}} {
		for _, name := range []string{"v", "tuesday"} {
			for _, most := range []int{1, 256} {
				if got := w.bitmap(name, "monday", most); !slices.Equal(got, want[name]) {
					t.Fatalf("%s, %d at a time: %v, want %v", name, most, got, want[name])
				}
			}
		}
		next()
	}
}

func TestRefreshWritesOnlyWhatDiffers(t *testing.T) {
	w := coarseWorld(t, 4*mib)
	first := w.take("v", true)
	w.create("full", 4*mib)
	w.addLog("full")
	filled := w.fill("full", point("v", first))
	w.finishFill("full")
	w.write("v", page, page)
	w.write("full", 2*mib, page)
	second := w.take("v", true)
	w.settle()
	written := int64(0)
	w.disks["full"].Log = func(r *block.Request) {
		if r.Op == block.Write || r.Op == block.Zero {
			written += r.Length
		}
	}
	w.fill("full", point("v", second), point("v", first), point("full", filled))
	w.finishFill("full")
	if w.settle(); written != 2*page {
		t.Errorf("it has written %d bytes to refresh two blocks", written)
	}
	w.expect("full", w.content("v"))
}
