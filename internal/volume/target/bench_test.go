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
}

type delay struct {
	block.Timer
	d *timed
	r *block.Request
}

func (d *timed) Info() block.Info { return block.Info{Size: d.size, BlockSize: 4096} }

func (d *timed) Submit(r *block.Request) {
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
				latency: 80 * time.Microsecond, perByte: 0.5, flush: 100 * time.Microsecond}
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

// throughput of random writes per second of virtual time, after so many writes.
func throughput(v *Volume, loop *volsim.Loop, depth, after int) float64 {
	done, r := 0, rand.New(rand.NewPCG(1, 1))
	cpu := &timed{loop: loop, channels: make([]time.Duration, 1), latency: 5 * time.Microsecond}
	for range depth {
		w := &writer{v: v, rand: r, cpu: cpu, done: &done}
		w.Op, w.Length, w.Data, w.Owner = block.Write, 4096, make([]byte, 4096), w
		w.Completed(nil)
	}
	loop.RunUntil(func() bool { return done >= after }, time.Minute)
	done = 0
	loop.RunFor(time.Second)
	return float64(done)
}

// kept is the share of its throughput that a mirror keeps with maps and checksums.
func kept(tb testing.TB, regions int64, region uint32, depth, after int) float64 {
	full, fullLoop := timedMirror(tb, regions, region, false)
	bare, bareLoop := timedMirror(tb, regions, region, true)
	return throughput(full, fullLoop, depth, after) / throughput(bare, bareLoop, depth, depth)
}

// TestCostOfTheMap: random writes over 16 times the usual budget of dirty regions keep 85 % of their throughput.
func TestCostOfTheMap(t *testing.T) {
	for _, depth := range []int{1, 32} {
		if share := kept(t, 65536, region, depth, 6000); share < 0.85 {
			t.Errorf("depth %d: the mirror keeps %.2f", depth, share)
		}
	}
}

func BenchmarkCostOfTheMap(b *testing.B) {
	for _, gib := range []int64{16, 60, 256} {
		for _, depth := range []int{1, 32} {
			b.Run(fmt.Sprintf("%dGiB/depth=%d", gib, depth), func(b *testing.B) {
				for b.Loop() {
					b.ReportMetric(kept(b, gib<<10, 1<<20, depth, 40000), "kept")
				}
			})
		}
	}
}

// TestStopWithAWideBudget leaves nothing to recover, and waits for no sweep.
func TestStopWithAWideBudget(t *testing.T) {
	v, loop := timedMirror(t, 16384, region, false)
	throughput(v, loop, 2, 6000)
	d, ended := &v.mirrors[0].dirty, errors.New("it does not end")
	wide := d.wide
	v.Stop(func(err error) { ended = err })
	if loop.RunFor(time.Second); !wide || ended != nil || d.used != 0 {
		t.Errorf("wide %t: %v, with %d dirty regions", wide, ended, d.used)
	}
}

// TestBudget of dirty regions: only the load that gains from a wide one gets it, and only while it lasts.
func TestBudget(t *testing.T) {
	const usual, most, regions = 4096, 4096 + 65536, 1 << 18
	r := rand.New(rand.NewPCG(1, 1))
	for name, c := range map[string]struct {
		region func(i int64) int64
		pause  time.Duration
		most   int
		wide   bool // in the end
	}{
		"random":        {func(int64) int64 { return r.Int64N(20480) }, 0, 20480, true},
		"in order":      {func(i int64) int64 { return i }, 0, usual, false},
		"slow":          {func(int64) int64 { return r.Int64N(20480) }, 2 * time.Millisecond, usual, false},
		"too far apart": {func(int64) int64 { return r.Int64N(regions) }, 0, usual, false},
		"outgrown":      {func(i int64) int64 { return r.Int64N(min(20480+i/6000*regions, regions)) }, 0, most, false},
	} {
		t.Run(name, func(t *testing.T) {
			v, loop := timedMirror(t, regions, region, false)
			b, d, data := &bench{t: t, loop: loop, volume: v}, &v.mirrors[0].dirty, make([]byte, page)
			for i := range int64(16000) {
				b.must(block.Write, c.region(i)*region, data)
				if loop.RunFor(c.pause); d.used > c.most {
					t.Fatalf("%d regions are dirty after %d writes", d.used, i)
				}
			}
			if d.used > usual != c.wide {
				t.Errorf("%d regions are dirty", d.used)
			}
			for range 124 { // a light load does not keep it wide
				b.must(block.Write, 0, data)
				loop.RunFor(time.Second / 2)
			}
			if loop.RunFor(2 * idle); d.used != 0 {
				t.Errorf("%d regions are dirty a minute later", d.used)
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
