package target

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// timed is a disk without content that serves a few requests at a time.
type timed struct {
	loop     *volsim.Loop
	size     int64
	channels []time.Duration // when each is free
	latency  time.Duration
	perByte  float64 // ns
	flush    time.Duration
	free     []*delay
	// sums is where the pages of checksums begin, or 0. They read as valid, like those of a volume in use.
	sums int64
}

type delay struct {
	block.Timer
	d *timed
	r *block.Request
}

func (d *timed) Info() block.Info { return block.Info{Size: d.size, BlockSize: 4096} }

func (d *timed) Submit(r *block.Request) {
	for at := 0; r.Op == block.Read && d.sums > 0 && r.Offset >= d.sums && at < len(r.Data); at += page {
		p := sumPage{number: (r.Offset + int64(at) - d.sums) / page, sums: &sumSaid{}}
		p.encode(r.Data[at:], ID{15: 1})
	}
	first := 0
	for i, at := range d.channels {
		if at < d.channels[first] {
			first = i
		}
	}
	took := d.latency + time.Duration(float64(r.Length)*d.perByte)
	if r.Op == block.Flush || r.Flags&block.FUA != 0 {
		took += d.flush
	}
	at := max(d.channels[first], d.loop.Now()) + took
	d.channels[first] = at
	var t *delay
	if n := len(d.free); n > 0 {
		t, d.free = d.free[n-1], d.free[:n-1]
	} else {
		t = &delay{d: d}
		t.Fire = t.done
	}
	t.r = r
	d.loop.Set(&t.Timer, at)
}

func (t *delay) done() {
	r := t.r
	t.r = nil
	t.d.free = append(t.d.free, t)
	t.d.loop.Complete(r, nil)
}

// writer writes 4 KiB at random places, again and again. Each request costs time of the one processor first.
type writer struct {
	block.Request
	v    *Volume
	rand *rand.Rand
	cpu  *timed
	work thought
	done *int
}

type thought struct {
	block.Request
	w *writer
}

func (w *writer) Completed(*block.Request) {
	*w.done++
	w.work.Op, w.work.w, w.work.Owner = block.Read, w, &w.work
	w.cpu.Submit(&w.work.Request)
}

func (t *thought) Completed(*block.Request) {
	w := t.w
	w.Offset = w.rand.Int64N(w.v.Info().Size/4096) * 4096
	w.v.Submit(&w.Request)
}

// timedMirror of so many regions, all of them written before.
func timedMirror(tb testing.TB, regions int64, region uint32, bare bool) (*Volume, *volsim.Loop) {
	size := regions * int64(region)
	loop := volsim.NewLoop(0)
	disks := map[ID]block.Device{}
	v := New(Config{Loop: loop, Event: func(Event) {}, Disk: func(id ID) block.Device {
		if disks[id] == nil {
			disks[id] = &timed{loop: loop, size: 2 * size, channels: make([]time.Duration, 8),
				latency: 80 * time.Microsecond, perByte: 0.5, flush: 100 * time.Microsecond,
				sums: size + size/2 + sumsJournal}
		}
		return disks[id]
	}})
	id := ID{15: 1}
	m := &tablepb.Mirror{Id: id[:], Region: region}
	for i := range 2 {
		p := &tablepb.Plex{Number: uint32(i), State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extentOf(i, 0, size)}
		if !bare {
			p.Map = extentOf(i, size, MapLength(size, region))
			m.Checksums = true
			p.Sums = extentOf(i, size+size/2, SumsLength(size))
		}
		m.Plexes = append(m.Plexes, p)
	}
	if bare {
		v.DirtyRegions = 2 * int(regions)
	}
	table := tableOf(&tablepb.Target{Length: size, Kind: &tablepb.Target_Mirror{Mirror: m}})
	table.BlockSize = 4096
	v.Prepare(table, func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	})
	loop.RunFor(time.Second)
	v.Resume(false)
	clear(v.mirrors[0].unwritten)
	clear(v.mirrors[0].recovery)
	return v, loop
}

// throughput of random writes per second of virtual time: of so many, after so many others.
func throughput(v *Volume, loop *volsim.Loop, depth, after, writes int) float64 {
	done, r := 0, rand.New(rand.NewPCG(1, 1))
	cpu := &timed{loop: loop, channels: make([]time.Duration, 1), latency: 5 * time.Microsecond}
	for range depth {
		w := &writer{v: v, rand: r, cpu: cpu, done: &done}
		w.Op, w.Length, w.Data, w.Owner = block.Write, 4096, make([]byte, 4096), w
		w.Completed(nil)
	}
	loop.RunUntil(func() bool { return done >= after }, time.Hour)
	began := loop.Now()
	loop.RunUntil(func() bool { return done >= after+writes }, time.Hour)
	return float64(writes) / (loop.Now() - began).Seconds()
}

// TestCostOfTheMap: random writes over 256 GiB keep 85 % of their throughput with maps and checksums. The cache of
// checksums is small, so that several passes of the journal count.
func TestCostOfTheMap(t *testing.T) {
	for _, depth := range []int{1, 32} {
		bare, bareLoop := timedMirror(t, 1024, 1<<20, true)
		full, fullLoop := timedMirror(t, 256<<10, 1<<20, false)
		full.Sums.notes.limit = 64 << 10
		share := throughput(full, fullLoop, depth, 6000, 120_000) / throughput(bare, bareLoop, depth, depth, 5000)
		if share < 0.85 {
			t.Errorf("depth %d: the mirror keeps %.2f", depth, share)
		}
		if c := full.Sums; c.used > c.limit+runPages || len(c.notes.chunks)*notesPerChunk > 2*c.notes.limit {
			t.Errorf("depth %d: %d pages and %d chunks of notes are in memory", depth, c.used, len(c.notes.chunks))
		}
	}
}

// BenchmarkCostOfTheMap reports the share of its random writes over 1 GiB that a mirror keeps over a larger area.
func BenchmarkCostOfTheMap(b *testing.B) {
	for _, gib := range []int64{60, 256, 4 << 10} {
		for _, depth := range []int{1, 32} {
			b.Run(fmt.Sprintf("%dGiB/depth=%d", gib, depth), func(b *testing.B) {
				region := uint32(max(1<<20, gib<<10))
				for b.Loop() {
					small, smallLoop := timedMirror(b, 1024, 1<<20, false)
					large, largeLoop := timedMirror(b, gib<<30/int64(region), region, false)
					rate := throughput(large, largeLoop, depth, 40_000, 3_000_000)
					b.ReportMetric(rate/throughput(small, smallLoop, depth, 40_000, 100_000), "kept")
				}
			})
		}
	}
}

// TestStopWithOpenZones leaves nothing to recover, and waits for no sweep.
func TestStopWithOpenZones(t *testing.T) {
	v, loop := timedMirror(t, 16384, region, false)
	throughput(v, loop, 2, 6000, 6000)
	d, ended := &v.mirrors[0].dirty, errors.New("it does not end")
	open := d.zones.count[zoneOpen]
	v.Stop(func(err error) { ended = err })
	if loop.RunFor(time.Second); open == 0 || ended != nil || d.any() {
		t.Errorf("%d open zones: %v, with %d dirty regions", open, ended, d.cost())
	}
}

// TestDirtyLimit bounds the zones, also those that are open when it is set.
func TestDirtyLimit(t *testing.T) {
	const regions, limit = 1 << 16, 8192
	v, loop := timedMirror(t, regions, region, false)
	d := &v.mirrors[0].dirty
	if throughput(v, loop, 8, 8, 12_000); d.cost() < regions/2 {
		t.Fatalf("only %d regions are dirty without a limit", d.cost())
	}
	table := next(v.table)
	table.Root.GetMirror().DirtyLimit = limit * region
	(&bench{t: t, loop: loop, volume: v}).load(table)
	loop.RunFor(2 * idle)
	for range 10 {
		if loop.RunFor(idle / 10); d.cost() > limit+int64(d.usual) {
			t.Fatalf("%d regions are dirty", d.cost())
		}
	}
}

// TestBudget of dirty regions: only the load that gains from zones gets them, and only where and while it lasts.
func TestBudget(t *testing.T) {
	const usual, regions = 4096, 1 << 18
	r := rand.New(rand.NewPCG(1, 1))
	for name, c := range map[string]struct {
		region func(i int64) int64
		pause  time.Duration
		most   int64
	}{
		"random":     {func(int64) int64 { return r.Int64N(20480) }, 0, 20480 + usual},
		"everywhere": {func(int64) int64 { return r.Int64N(regions) }, 0, regions},
		"in order":   {func(i int64) int64 { return i }, 0, usual},
		"slow":       {func(int64) int64 { return r.Int64N(20480) }, 2 * time.Millisecond, usual},
	} {
		t.Run(name, func(t *testing.T) {
			v, loop := timedMirror(t, regions, region, false)
			b, d, data := &bench{t: t, loop: loop, volume: v}, &v.mirrors[0].dirty, make([]byte, page)
			for i := range int64(16000) {
				b.must(block.Write, c.region(i)*region, data)
				if loop.RunFor(c.pause); d.cost() > c.most {
					t.Fatalf("%d regions are dirty after %d writes", d.cost(), i)
				}
			}
			if c.most > usual && d.cost() < c.most-usual {
				t.Errorf("only %d regions are dirty", d.cost())
			}
			for i := range int64(620) { // a light load keeps no zone open
				b.must(block.Write, c.region(i)*region, data)
				loop.RunFor(time.Second / 10)
			}
			if d.zones.dirty() != 0 {
				t.Errorf("%d zones are dirty a minute later", d.zones.dirty())
			}
			if loop.RunFor(2 * idle); d.any() {
				t.Errorf("%d regions stay dirty", d.cost())
			}
		})
	}
}

func BenchmarkMirrorWrite4K(b *testing.B) {
	benchmark(b, mirrorTable(), block.Write, 4096)
}

func BenchmarkMirrorRead4K(b *testing.B) {
	benchmark(b, mirrorTable(), block.Read, 4096)
}

func mirrorTable() *tablepb.Table {
	const size = 4 << 20
	id := ID{15: 1}
	m := &tablepb.Mirror{Id: id[:], Region: 65536}
	for i := range 2 {
		m.Plexes = append(
			m.Plexes,
			&tablepb.Plex{
				Number: uint32(i),
				State:  tablepb.PlexState_PLEX_STATE_ACTIVE,
				Data:   extentOf(i, 0, size),
				Map:    extentOf(i, size, MapLength(size, 65536)),
			},
		)
	}
	return tableOf(&tablepb.Target{Length: size, Kind: &tablepb.Target_Mirror{Mirror: m}})
}

func BenchmarkSummedWrite4K(b *testing.B) {
	benchmark(b, summedOf(65536, 1<<20, 0, 1), block.Write, 4096)
}

func BenchmarkSummedRead4K(b *testing.B) {
	benchmark(b, summedOf(65536, 1<<20, 0, 1), block.Read, 4096)
}
