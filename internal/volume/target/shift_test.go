package target

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const shiftSize = 4 * copyPiece

// shifted is a volume on disk 0 whose middle goes to disk 1, at two pieces a second.
func shifted(phase tablepb.ShiftPhase) *tablepb.Table {
	middle := extentOf(0, copyPiece, 2*copyPiece)
	shift := &tablepb.Shift{From: middle.GetExtent(), To: extentOf(1, 0, 1).GetExtent()}
	middle.Kind = &tablepb.Target_Shift{Shift: shift}
	t := tableOf(concatOf(extentOf(0, 0, copyPiece), middle, extentOf(0, 3*copyPiece, copyPiece)))
	t.Shifting = &tablepb.Shifting{Id: 1, Phase: phase, CopyRate: 2 * copyPiece}
	return t
}

func shiftBench(t *testing.T, seed uint64) *bench {
	b := newBench(t, seed, 2, shiftSize, 512)
	b.disks[diskID(0)].Put(bytes.Repeat([]byte{1}, shiftSize), 0)
	b.disks[diskID(1)].Garbage()
	b.load(shifted(copying))
	return b
}

func (b *bench) shiftIsReady() bool { return b.volume.State().Shifting.Ready }

func (b *bench) breakWrites(disk int) {
	b.disks[diskID(disk)].Fault = func(r *block.Request) error {
		if r.Op == block.Read {
			return nil
		}
		return block.ErrIO
	}
}

// TestShiftKeepsBothPlacesAlike: S2 and S5. Writes overlap each other and the copy, and nobody flushes.
func TestShiftKeepsBothPlacesAlike(t *testing.T) {
	for seed := range uint64(4) {
		b := shiftBench(t, seed)
		for _, d := range b.disks {
			d.Jitter = 20 * time.Millisecond
		}
		for n := 0; !b.shiftIsReady(); n++ {
			var last *request
			for i := range 4 {
				at, length := copyPiece-page+b.rand.Int64N(5)*copyPiece/2, (1+b.rand.Int64N(3))*page
				last = b.submit(block.Write, 0, at, length, bytes.Repeat([]byte{byte(4*n + i)}, int(length)))
			}
			b.loop.RunUntil(func() bool { return last.done }, time.Second)
		}
		b.load(shifted(paired))
		want := slices.Clone(b.disks[diskID(0)].Bytes()[copyPiece : 3*copyPiece])
		b.load(shifted(switched))
		b.crash(true)
		b.load(shifted(switched))
		got := make([]byte, len(want))
		if err := b.do(block.Read, copyPiece, 2*copyPiece, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("seed %d: UNSAFE: the new place differs: %v", seed, err)
		}
	}
}

func TestShiftSwitchesOnlyWhenAlike(t *testing.T) {
	data := make([]byte, page)
	write := func(b *bench) error { return b.do(block.Write, copyPiece, page, data) }
	for name, c := range map[string]struct {
		phase tablepb.ShiftPhase
		// spoil returns the error that a user has got.
		spoil func(b *bench) error
		fails bool
	}{
		"the new place fails early": {copying, func(b *bench) error { b.breakWrites(1); return write(b) }, false},
		"the new place fails late":  {paired, func(b *bench) error { b.breakWrites(1); return write(b) }, true},
		"the old place fails":       {copying, func(b *bench) error { b.breakWrites(0); return write(b) }, true},
		"a flush fails": {paired, func(b *bench) error {
			b.breakWrites(0)
			return b.do(block.Flush, 0, 0, nil)
		}, true},
		"another table was prepared": {paired, func(b *bench) error {
			defer b.volume.Resume(true)
			return b.prepare(tableOf(extentOf(0, 0, shiftSize)))
		}, false},
		"iod has restarted": {paired, func(b *bench) error {
			b.crash(false)
			b.load(shifted(paired))
			return nil
		}, false},
	} {
		b := shiftBench(t, 1)
		b.loop.RunUntil(b.shiftIsReady, time.Minute)
		b.load(shifted(c.phase))
		if err := c.spoil(b); (err != nil) != c.fails {
			t.Errorf("%s: the user gets %v", name, err)
		}
		for _, d := range b.disks {
			d.Fault = nil
		}
		b.load(shifted(paired))
		if b.shiftIsReady() || b.prepare(shifted(switched)) == nil {
			t.Errorf("%s: UNSAFE: the table switches", name)
		}
	}
}

func TestShiftGivesUpADiskThatHangs(t *testing.T) {
	b := shiftBench(t, 1)
	b.disks[diskID(1)].Hung = true
	b.loop.RunFor(time.Minute)
	b.load(tableOf(extentOf(0, 0, shiftSize)))
}

func TestFlushReachesEachDiskOnce(t *testing.T) {
	b := shiftBench(t, 1)
	b.loop.RunUntil(b.shiftIsReady, time.Minute)
	b.load(shifted(paired))
	b.load(shifted(switched))
	older, newer := b.disks[diskID(0)], b.disks[diskID(1)]
	older.Writes, newer.Writes = 0, 0
	if err := b.do(block.Flush, 0, 0, nil); err != nil || older.Writes != 1 || newer.Writes != 1 {
		t.Errorf("%d and %d flushes: %v", older.Writes, newer.Writes, err)
	}
}

func TestHeat(t *testing.T) {
	const mib = 1 << 20
	b := newBench(t, 1, 1, 4*mib, 512)
	b.load(tableOf(extentOf(0, 0, 4*mib)))
	data := make([]byte, longWrite)
	for at := int64(0); at < 4*mib; at += longWrite { // a backup
		_ = b.do(block.Read, at, longWrite, data)
	}
	for i := range int64(6) {
		_ = b.do(block.Write, mib+i*page, page, data[:page]) // a log
		_ = b.do(block.Read, 2*mib+7*page, page, data[:page])
		for _, submit := range []func(*block.Request){b.volume.SubmitBelow, b.volume.SubmitCold} {
			r := &request{}
			r.Op, r.Offset, r.Length, r.Data, r.Owner = block.Read, 3*mib+page, page, data[:page], r
			submit(&r.Request)
		}
	}
	if got := b.volume.Heat(time.Hour); !slices.Equal(got.Accesses, []float32{1, 6, 6, 0}) {
		t.Errorf("%+v", got)
	}
	b.loop.RunFor(time.Hour)
	if got := b.volume.Heat(time.Hour); !slices.Equal(got.Accesses, []float32{0.5, 3, 3, 0}) {
		t.Errorf("after a half-life: %+v", got)
	}
	b.volume.heat.cover(16<<40, b.loop.Now())
	if got := b.volume.Heat(time.Hour); len(got.Accesses) != heatRegions || got.Accesses[0] != 6.5 {
		t.Errorf("at 16 TiB: %d regions, the first with %v", len(got.Accesses), got.Accesses[0])
	}
}

// BenchmarkCountAccess is what heat adds to a request, at random places of 16 TiB.
func BenchmarkCountAccess(b *testing.B) {
	v, r := &Volume{}, &block.Request{Op: block.Read, Length: page}
	v.heat.cover(16<<40, 0)
	random := rand.NewPCG(1, 2)
	for b.Loop() {
		r.Offset = int64(random.Uint64()>>20) &^ (page - 1)
		v.CountAccess(r)
	}
}
