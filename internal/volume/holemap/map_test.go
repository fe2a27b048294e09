package holemap

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// part is what lies behind the map.
type part struct{ *Map }

func (p part) Info() block.Info {
	info := p.Map.Info()
	info.Size -= 64 << 10
	return info
}

func (p part) Submit(r *block.Request) {
	s := &shifted{Request: *r, user: r, loop: p.loop}
	s.Offset += 64 << 10
	s.Owner = s
	p.Map.Submit(&s.Request)
}

type shifted struct {
	block.Request
	user *block.Request
	loop block.Loop
}

func (s *shifted) Completed(*block.Request) {
	s.user.Extents = s.Extents
	s.loop.Complete(s.user, s.Err)
}

func TestPromisesOfADevice(t *testing.T) {
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		disk := volsim.NewDisk(volsim.NewLoop(0), rand.New(rand.NewPCG(1, 2)), "disk", 2<<20, 512)
		disk.Jitter = time.Millisecond
		disk.Garbage()
		disk.Put(make([]byte, mapLength), 0)
		var boot func() *blocktest.Bench
		boot = func() *blocktest.Bench {
			loop := volsim.NewLoop(time.Hour)
			disk.Crash(true, loop)
			m, err := NewSet(loop).Of(disk, Config{ID: 1, Length: mapLength, Chunk: 16 << 10, Empty: true})
			if err != nil {
				t.Fatal(err)
			}
			return &blocktest.Bench{Loop: loop, Device: part{m}, Crash: boot, Do: func(f func(done func())) {
				over := false
				f(func() { over = true })
				if !loop.RunUntil(func() bool { return over }, time.Minute) {
					t.Fatal("a request is never completed")
				}
			}}
		}
		return boot()
	})
}

type single struct {
	block.Request
	done bool
}

func (s *single) Completed(*block.Request) { s.done = true }

// begin a request for the first chunk.
func (w *world) begin(op block.Op, value uint64, until *time.Duration) *single {
	s := &single{}
	s.Request = block.Request{
		Op: op, Flags: block.FUA, Offset: simFrom, Length: chunkSize, Data: blocksOf(value, chunkSize/blockSize),
		Until: until, Owner: s,
	}
	w.m.Submit(&s.Request)
	return s
}

// do one request for the first chunk, and return what that has.
func (w *world) do(op block.Op, value uint64) (uint64, error) {
	s := w.begin(op, value, nil)
	w.loop.RunUntil(func() bool { return s.done }, time.Minute)
	return le.Uint64(s.Data), s.Err
}

// lastSector of the first page, in each copy. It has the bit of the first block.
var lastSector = [2]int64{pageSize - sectorSize, 3*pageSize - sectorSize}

func TestOneCopyIsEnough(t *testing.T) {
	for n, at := range lastSector {
		w := newWorld(t, 2)
		w.do(block.Write, 5)
		w.disk.Rot(at)
		w.crash(true)
		if got, err := w.do(block.Read, 0); got != 5 || err != nil {
			t.Errorf("without copy %d the block has %#x: %v", n, got, err)
		}
		w.do(block.Flush, 0) // repairs it
		w.disk.Rot(lastSector[1-n])
		w.crash(true)
		if got, err := w.do(block.Read, 0); got != 5 || err != nil {
			t.Errorf("from the repaired copy %d the block has %#x: %v", n, got, err)
		}
	}
}

func TestDamagedMapFailsRequests(t *testing.T) {
	for name, spoil := range map[string]func(*volsim.Disk){
		"rotten": func(d *volsim.Disk) { d.Rot(lastSector[1]) },
		"zeroed": func(d *volsim.Disk) { d.Put(make([]byte, sectorSize), lastSector[1]) },
	} {
		w := newWorld(t, 2)
		w.do(block.Write, 5)
		w.disk.Rot(lastSector[0])
		spoil(w.disk)
		w.crash(true)
		var reports []bool
		w.set.Damaged = func(_ block.Device, _ block.Span, lost bool) { reports = append(reports, lost) }
		for _, op := range []block.Op{block.Read, block.Write, block.Zero, block.Status} {
			if _, err := w.do(op, 0); !errors.Is(err, block.ErrIO) {
				t.Errorf("the second copy is %s: %v: %v", name, op, err)
			}
		}
		if len(reports) != 1 || !reports[0] {
			t.Errorf("the second copy is %s: reports of a loss: %v", name, reports)
		}
	}
}

// TestFlushSettlesAFailedWrite: a mirror relies on what it has read and flushed.
func TestFlushSettlesAFailedWrite(t *testing.T) {
	w := newWorld(t, 2)
	w.disk.Fault = func(r *block.Request) error {
		if r.Op == block.Write && r.Offset == 0 {
			return block.ErrIO
		}
		return nil
	}
	if _, err := w.do(block.Write, 5); err == nil {
		t.Fatal("the write succeeds with one copy of the map")
	}
	w.disk.Fault = nil
	before, _ := w.do(block.Read, 0)
	w.do(block.Flush, 0)
	w.crash(true)
	if after, _ := w.do(block.Read, 0); after != before {
		t.Errorf("the block had %#x, and has %#x", before, after)
	}
}

// TestPageInTheCacheOnly: the process dies while it writes the page, and the power fails after a durable write.
func TestPageInTheCacheOnly(t *testing.T) {
	for seed := range uint64(100) {
		w := newWorld(t, 2*seed)
		w.disk.Log = func(r *block.Request) { // as if the disk had not got to that yet
			if r.Offset < mapLength {
				r.Flags &^= block.FUA
			}
		}
		w.do(block.Write, 5)
		w.disk.Log = nil
		w.crash(false)
		w.do(block.Write, 6)
		w.crash(true)
		if got, _ := w.do(block.Read, 0); got != 6 {
			t.Fatalf("seed %d: the block has %#x", seed, got)
		}
	}
}

// TestZeroingThatWasGivenBack reaches the map on the disk all the same, and must not undo a later write.
func TestZeroingThatWasGivenBack(t *testing.T) {
	w := newWorld(t, 2)
	w.do(block.Write, 5)
	w.disk.Hung = true
	zeroing := w.begin(block.Zero, 0, new(w.loop.Now()+time.Second))
	w.loop.RunFor(2 * time.Second)
	if !errors.Is(zeroing.Err, block.ErrGone) {
		t.Fatalf("the zeroing has %v", zeroing.Err)
	}
	w.disk.Hung = false
	w.disk.Kick()
	w.loop.RunFor(time.Second)
	w.do(block.Write, 6)
	w.crash(true)
	if got, _ := w.do(block.Read, 0); got != 6 {
		t.Errorf("the block has %#x", got)
	}
}

func TestAnotherNodeHadTheDisk(t *testing.T) {
	w := newWorld(t, 2)
	w.do(block.Read, 0)
	set, m := w.set, w.m
	w.start()
	w.do(block.Write, 5)
	w.m = m
	set.Reread(shrunk{w.disk})
	if got, _ := w.do(block.Read, 0); got != 5 {
		t.Errorf("the block has %#x", got)
	}
}

func TestFormerMapDoesNotCount(t *testing.T) {
	w := newWorld(t, 2)
	w.do(block.Write, 5)
	w.conf.ID++
	w.crash(true)
	if got, err := w.do(block.Read, 0); got != 0 || err != nil {
		t.Errorf("the block has %#x: %v", got, err)
	}
}

func TestGoldenSector(t *testing.T) {
	var b bits
	b.set(chunks{bitBytes*8 + 1, bitBytes*8 + 10}, true)
	data := make([]byte, pageSize)
	encode(data, 0x0102030405060708, 2, 9, &b)
	const want = "48464831" + "7792a741" + "0807060504030201" + "1100000000000000" + "0900000000000000" + "fe03"
	if got := hex.EncodeToString(bytes.TrimRight(data[sectorSize:2*sectorSize], "\x00")); got != want {
		t.Errorf("the sector is %s", got)
	}
}

// FuzzDecode: whatever one copy has, a good one with the highest sequence number counts.
func FuzzDecode(f *testing.F) {
	var want bits
	want.set(chunks{3, 9000}, true)
	good, older := make([]byte, pageSize), make([]byte, pageSize)
	encode(good, 1, 0, 1<<63-1, &want)
	encode(older, 1, 0, 1, &bits{})
	f.Add(older)
	f.Add([]byte(magic))
	f.Fuzz(func(t *testing.T, data []byte) {
		other := append(bytes.Clone(data), make([]byte, pageSize)...)[:pageSize]
		if got, ok := decode([2][]byte{good, other}, Config{ID: 1}, 0); !ok || got.bits != want {
			t.Error("the good copy does not count")
		}
	})
}
