package holemap

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

var seeds = flag.Int("seeds", 150, "number of simulated lives of a disk")

// Users meet in a few chunks on both sides of the border between two pages.
const (
	blockSize = 512
	chunkSize = 3 * blockSize
	simBlocks = 36
	simFrom   = chunksPerPage*chunkSize - simBlocks/2*blockSize
	mapLength = 4 * pageSize
)

// shrunk leaves out the middle of a disk, which nobody uses. It loses what it is hinted at, as some disks do.
type shrunk struct{ *volsim.Disk }

func (s shrunk) Info() block.Info {
	info := s.Disk.Info()
	info.Size += simFrom - mapLength
	return info
}

func (s shrunk) Submit(r *block.Request) {
	if r.Offset >= simFrom {
		r.Offset -= simFrom - mapLength
	}
	if r.Flags&block.Hint != 0 {
		r.Op, r.Data = block.Write, blocksOf(leftover, int(r.Length/blockSize))
	}
	s.Disk.Submit(r)
}

// leftover is what a former volume has left in each block.
const leftover = 0xdead

func blocksOf(value uint64, n int) []byte {
	return slices.Repeat(binary.LittleEndian.AppendUint64(nil, value), n*blockSize/8)
}

// A cell is what a block may read as.
type cell struct {
	// now, and after a power cut.
	now, durable []uint64
	// changes counts the beginnings and ends of writes, and writing those that are under way.
	changes, writing int
}

func (c *cell) allow(values ...uint64) {
	c.now = append(slices.Clone(c.now), values...)
	c.durable = append(slices.Clone(c.durable), values...)
}

type world struct {
	t     *testing.T
	rand  *rand.Rand
	loop  *volsim.Loop
	disk  *volsim.Disk
	conf  Config
	set   *Set
	m     *Map
	cells [simBlocks]cell
	// flying are the requests that have not ended.
	flying []*request
	values uint64
	// failing is the percentage of requests that the disk fails.
	failing int
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 1)), loop: volsim.NewLoop(time.Hour), values: 1 << 20}
	w.disk = volsim.NewDisk(w.loop, w.rand, "disk", mapLength+simBlocks*blockSize, blockSize)
	w.disk.Jitter = time.Millisecond
	w.disk.Fault = w.fault
	w.conf = Config{ID: 7, Length: mapLength, Chunk: chunkSize, Empty: seed%2 == 0}
	if seed%3 == 0 {
		w.disk.Thin()
	}
	first := uint64(0)
	if w.conf.Empty {
		w.disk.Put(blocksOf(leftover, simBlocks), mapLength)
	} else {
		first = 1
		w.disk.Put(blocksOf(first, simBlocks), mapLength)
	}
	for i := range w.cells {
		w.cells[i].allow(first)
	}
	w.start()
	return w
}

func (w *world) start() {
	w.set = NewSet(w.loop)
	var err error
	if w.m, err = w.set.Of(shrunk{w.disk}, w.conf); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) fault(r *block.Request) error {
	if w.rand.IntN(100) >= w.failing {
		return nil
	}
	if r.Op == block.Flush {
		w.mayForget()
	}
	return block.ErrIO
}

// mayForget all that was not flushed.
func (w *world) mayForget() {
	for i := range w.cells {
		c := &w.cells[i]
		c.now = slices.Concat(c.now, c.durable)
		c.changes++
		for _, r := range w.flying {
			r.sees(i, c.durable...)
		}
	}
}

type request struct {
	block.Request
	w           *world
	first, last int
	value       uint64
	until       time.Duration
	// before has the cells as they were when it began.
	before [simBlocks]cell
}

func (r *request) sees(i int, values ...uint64) {
	r.before[i].now = slices.Concat(r.before[i].now, values)
}

func (r *request) changes() bool { return r.Op == block.Write || r.Op == block.Zero }

func (w *world) submit(op block.Op, flags block.Flags, first, last int) {
	r := &request{w: w, first: first, last: last}
	r.Request = block.Request{Op: op, Flags: flags, Until: &r.until, Owner: r}
	if op != block.Flush {
		r.Offset, r.Length = simFrom+int64(first)*blockSize, int64(last-first)*blockSize
	}
	if w.rand.IntN(2) == 0 {
		r.until = w.loop.Now() + time.Second
	}
	switch op {
	case block.Read:
		r.Data = blocksOf(leftover, last-first)
	case block.Write:
		w.values++
		r.value, r.Data = w.values, blocksOf(w.values, last-first)
	}
	for i := first; i < last && r.changes(); i++ {
		c := &w.cells[i]
		c.allow(r.value)
		c.changes++
		c.writing++
		for _, other := range w.flying {
			other.sees(i, r.value)
		}
	}
	r.before = w.cells
	w.flying = append(w.flying, r)
	w.m.Submit(&r.Request)
}

func (r *request) Completed(*block.Request) {
	w := r.w
	w.flying = slices.DeleteFunc(w.flying, func(other *request) bool { return other == r })
	if r.Err != nil && !errors.Is(r.Err, block.ErrIO) && !errors.Is(r.Err, block.ErrGone) {
		w.t.Fatalf("%v fails with %v", r.Op, r.Err)
	}
	holes, _ := block.Holes(0, r.Extents)
	for i := r.first; i < r.last; i++ {
		c, before := &w.cells[i], r.before[i]
		undisturbed := r.Err == nil && c.changes == before.changes
		at := int64(i-r.first) * blockSize
		switch r.Op {
		case block.Read:
			if r.Err == nil {
				r.judge(i, binary.LittleEndian.Uint64(r.Data[at:]))
			}
		case block.Status:
			if _, hole := holes.Run(at, at+1); hole && r.Err == nil {
				r.judge(i, 0)
			}
		case block.Flush:
			if undisturbed && c.writing == 0 {
				c.durable = c.now
			}
		default:
			if undisturbed && c.writing == 1 && r.Flags&block.Hint == 0 {
				c.now = []uint64{r.value}
				if r.Flags&block.FUA != 0 {
					c.durable = c.now
				}
			}
			c.changes++
			c.writing--
		}
	}
}

func (r *request) judge(i int, value uint64) {
	if !slices.Contains(r.before[i].now, value) {
		r.w.t.Fatalf("%v: block %d has %#x, and may have %#x", r.Op, i, value, r.before[i].now)
	}
}

func (w *world) submitAny() {
	first := w.rand.IntN(simBlocks)
	last := min(simBlocks, first+1+w.rand.IntN(1+w.rand.IntN(12)))
	fua := []block.Flags{0, block.FUA}[w.rand.IntN(2)]
	switch n := w.rand.IntN(20); {
	case n < 7:
		w.submit(block.Write, fua, first, last)
	case n < 11:
		w.submit(block.Zero, fua|[]block.Flags{0, block.Unmap}[n%2], first, last)
	case n < 12:
		// What is under way there may read as anything.
		if len(w.flying) == 0 {
			w.submit(block.Zero, block.Unmap|block.Fast|block.Hint, first, last)
		}
	case n < 13:
		w.submit(block.Flush, 0, 0, simBlocks)
	case n < 14:
		w.submit(block.Status, 0, first, last)
	default:
		w.submit(block.Read, 0, first, last)
	}
}

func (w *world) crash(power bool) {
	w.loop = volsim.NewLoop(w.loop.Now())
	w.disk.Crash(power, w.loop)
	w.flying = nil
	for i := range w.cells {
		c := &w.cells[i]
		c.writing = 0
		if power {
			c.now = c.durable
		}
	}
	w.start()
}

// hang the disk for a while. Requests with a time must come back meanwhile.
func (w *world) hang() {
	w.disk.Hung = true
	for range 2 {
		w.submitAny()
		w.loop.RunFor(time.Second + 2*lookEvery)
		for _, r := range w.flying {
			if r.until != 0 {
				w.t.Fatalf("a %v is not given back", r.Op)
			}
		}
	}
	w.submitAny()
	w.disk.Hung = false
	w.disk.Kick()
}

func (w *world) settle() {
	w.failing = 0
	if !w.loop.RunUntil(func() bool { return len(w.flying) == 0 }, time.Minute) {
		w.t.Fatalf("a %v never ends", w.flying[0].Op)
	}
	w.loop.RunFor(10 * time.Millisecond)
}

func (w *world) live() {
	for range 1500 {
		switch n := w.rand.IntN(200); {
		case n < 6:
			w.crash(n < 3)
		case n < 7:
			w.hang()
		case n < 12:
			w.failing = []int{0, 0, 10, 30}[w.rand.IntN(4)]
		case n < 15:
			w.set.Reread(shrunk{w.disk})
		case len(w.flying) < 6:
			w.submitAny()
		}
		w.loop.RunFor(time.Duration(w.rand.IntN(1200)) * time.Microsecond)
	}
	w.settle()
	w.submit(block.Read, 0, 0, simBlocks)
	w.settle()
}

// TestChaos: no block ever shows a former volume's data, or loses a write, whatever crashes, fails or hangs.
func TestChaos(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { newWorld(t, seed).live() })
	}
}
