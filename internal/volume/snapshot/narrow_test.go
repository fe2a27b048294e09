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
