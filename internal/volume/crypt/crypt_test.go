package crypt

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

// A rig is the layer on a simulated disk.
type rig struct {
	t      *testing.T
	loop   *volsim.Loop
	disk   *volsim.Disk
	device *Device
	ended  int
	jobs   int
}

func newCipher(t *testing.T, sectorSize int) *xts.Cipher {
	c, err := xts.New(&[xts.KeySize]byte{1, 2, 3, 40: 4}, sectorSize)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newRig(t *testing.T, size int64, sectorSize int) *rig {
	r := &rig{t: t, loop: volsim.NewLoop(0)}
	r.disk = volsim.NewDisk(r.loop, rand.New(rand.NewPCG(1, 2)), "disk", size, sectorSize)
	r.disk.Latency, r.disk.Jitter = time.Millisecond, time.Millisecond
	r.disk.Thin()
	delays := rand.New(rand.NewPCG(3, 4)) // jobs overtake each other
	r.loop.JobTime = func() time.Duration { r.jobs++; return time.Duration(delays.Int64N(5e6)) }
	r.device = New(r.loop, r.disk, newCipher(t, sectorSize))
	return r
}

func (r *rig) bench() *blocktest.Bench {
	return &blocktest.Bench{
		Loop: r.loop, Device: r.device,
		Do: func(f func(done func())) {
			ended := false
			f(func() { ended = true })
			r.until(func() bool { return ended })
		},
		Crash: func() *blocktest.Bench {
			r.loop = volsim.NewLoop(r.loop.Now())
			r.disk.Crash(true, r.loop)
			r.device = New(r.loop, r.disk, newCipher(r.t, r.disk.Info().BlockSize))
			return r.bench()
		},
	}
}

func (r *rig) until(so func() bool) {
	r.t.Helper()
	if !r.loop.RunUntil(so, time.Hour) {
		r.t.Fatal("a request is never completed")
	}
}

func (r *rig) Completed(*block.Request) { r.ended++ }

func (r *rig) submit(op block.Op, offset int64, data []byte) *block.Request {
	q := &block.Request{Op: op, Offset: offset, Length: int64(len(data)), Data: data, Owner: r}
	r.device.Submit(q)
	return q
}

func (r *rig) do(op block.Op, offset int64, data []byte) error {
	r.t.Helper()
	want := r.ended + 1
	q := r.submit(op, offset, data)
	r.until(func() bool { return r.ended == want })
	return q.Err
}

func (r *rig) read(offset int64, length int) []byte {
	r.t.Helper()
	data := bytes.Repeat([]byte{0xee}, length)
	if err := r.do(block.Read, offset, data); err != nil {
		r.t.Fatal(err)
	}
	return data
}

func TestPromises(t *testing.T) {
	for _, size := range []int{512, 4096} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			blocktest.All(t, func(t *testing.T) *blocktest.Bench { return newRig(t, 2<<20, size).bench() })
		})
	}
}

// TestDiskHasTheCiphertext: C1 and C4, also of a write that goes in pieces.
func TestDiskHasTheCiphertext(t *testing.T) {
	const offset, length = 3 << 12, 2*Memory + 4096
	r := newRig(t, 10<<20, 4096)
	plain := bytes.Repeat([]byte("Mrs Miller has  "), length/16)
	if err := r.do(block.Write, offset, plain); err != nil {
		t.Fatal(err)
	}
	want := make([]byte, 10<<20)
	newCipher(t, 4096).Encrypt(want[offset:offset+length], plain, offset)
	if !bytes.Equal(r.disk.Bytes(), want) || !bytes.Equal(r.read(offset, length), plain) {
		t.Error("the disk or a read has other bytes")
	}
	if want := length/maxPiece + 1; r.jobs != want {
		t.Errorf("%d jobs, want %d: one for each long piece, and one for the read", r.jobs, want)
	}
}

// TestZeroesBelow: C2, for each way in which a first write can be torn.
func TestZeroesBelow(t *testing.T) {
	r := newRig(t, 1<<20, 4096)
	for lost := range 256 {
		want := bytes.Repeat([]byte{7}, 3*4096)
		if err := r.do(block.Write, 0, want); err != nil {
			t.Fatal(err)
		}
		for unit := range 8 {
			if at := 4096 + unit*zeroUnit; lost&(1<<unit) != 0 {
				r.disk.Put(zeroes[:], int64(at))
				clear(want[at : at+zeroUnit])
			}
		}
		if !bytes.Equal(r.read(0, 4*4096), append(want, make([]byte, 4096)...)) {
			t.Fatalf("the units %08b are zeroes below, and the read has other bytes", lost)
		}
	}
}

// TestWritesWaitForMemory: C3.
func TestWritesWaitForMemory(t *testing.T) {
	r := newRig(t, 16<<20, 512)
	sent := 0
	r.disk.Log = func(q *block.Request) { sent += len(q.Data) }
	r.disk.Hung = true
	for i := range 16 {
		r.submit(block.Write, int64(i)<<20, bytes.Repeat([]byte{byte(i + 1)}, 1<<20))
	}
	r.submit(block.Read, 0, make([]byte, 512))
	if r.loop.RunFor(time.Second); sent != Memory+512 {
		t.Errorf("a disk that hangs has got %d bytes", sent)
	}
	r.disk.Hung = false
	r.disk.Kick()
	r.until(func() bool { return r.ended == 17 })
	for i := range 16 {
		if got := r.read(int64(i)<<20, 1<<20); bytes.Count(got, []byte{byte(i + 1)}) != len(got) {
			t.Errorf("write %d is lost", i)
		}
	}
}

func TestErrorsReachTheUser(t *testing.T) {
	r := newRig(t, 8<<20, 4096)
	r.disk.Fault = func(q *block.Request) error {
		if q.Offset == maxPiece {
			return block.ErrIO
		}
		return nil
	}
	if err := r.do(block.Write, 0, make([]byte, 6*maxPiece)); !errors.Is(err, block.ErrIO) {
		t.Errorf("a write of which one piece fails: %v", err)
	}
	if err := r.do(block.Read, maxPiece, make([]byte, 4096)); !errors.Is(err, block.ErrIO) {
		t.Errorf("a read that fails: %v", err)
	}
	if err := r.do(block.Write, 512, make([]byte, 4096)); !errors.Is(err, block.ErrInvalid) {
		t.Errorf("a write of half sectors: %v", err)
	}
}

func TestCloseLetsRequestsEnd(t *testing.T) {
	r := newRig(t, 8<<20, 512)
	early := r.submit(block.Write, 0, make([]byte, 8<<20))
	r.device.Close()
	late := r.submit(block.Read, 0, make([]byte, 512))
	r.until(func() bool { return r.ended == 2 })
	if early.Err != nil || !errors.Is(late.Err, block.ErrGone) {
		t.Errorf("before: %v; after: %v", early.Err, late.Err)
	}
	defer func() {
		if recover() == nil {
			t.Error("the cipher still has its key")
		}
	}()
	r.device.cipher.Encrypt(nil, nil, 0)
}

// TestRequestsAllocateNothing, since the kernel may need the volume to free memory.
func TestRequestsAllocateNothing(t *testing.T) {
	r := &rig{t: t, loop: volsim.NewLoop(0)}
	below := &block.Memory{Loop: r.loop, Data: make([]byte, 1<<20)}
	q, data := &block.Request{}, make([]byte, 4096)
	allocations := func(d block.Device) float64 {
		return testing.AllocsPerRun(100, func() {
			for _, op := range []block.Op{block.Write, block.Read} {
				*q = block.Request{Op: op, Length: 4096, Data: data, Owner: r}
				d.Submit(q)
				for r.loop.Step() {
				}
			}
		})
	}
	// The simulated loop allocates for each completion, and the layer has two of those.
	if plain, n := allocations(below), allocations(New(r.loop, below, newCipher(t, 512))); n > 2*plain {
		t.Errorf("%v allocations, and %v without the layer", n, plain)
	}
}
