package fair

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// crowded is a disk at which a volume gives way to another one.
type crowded struct {
	loop  *volsim.Loop
	disk  *volsim.Disk
	disks *Disks
	share *Share
	lane  block.Device
}

func newCrowded() *crowded {
	c := &crowded{loop: volsim.NewLoop(time.Hour)}
	c.disk = volsim.NewDisk(c.loop, rand.New(rand.NewPCG(1, 2)), "disk", 8<<20, 512)
	c.disk.Jitter = 100 * time.Microsecond
	c.disks = NewDisks(c.loop)
	c.share = c.disks.NewShare()
	c.share.Enter()
	c.lane = c.share.Of(c.disk)
	rival := c.disks.NewShare()
	rival.SetPriority(High)
	c.disks.queues[c.disk].active = []*flow{{share: rival, active: true, activeUntil: 1000 * time.Hour}}
	return c
}

type asked struct {
	block.Request
	answers int
}

func (a *asked) Completed(*block.Request) { a.answers++ }

func (c *crowded) write(offset int64) *asked {
	a := &asked{}
	a.Request = block.Request{Op: block.Write, Offset: offset, Length: 1 << 20, Data: payload, Owner: a}
	c.lane.Submit(&a.Request)
	return a
}

// arrived counts the bytes that reach the disk from now on.
func (c *crowded) arrived() *int64 {
	n := new(int64)
	c.disk.Log = func(r *block.Request) { *n += r.Length }
	return n
}

func TestPromisesOfADevice(t *testing.T) {
	blocktest.All(t, func(t *testing.T) *blocktest.Bench {
		c := newCrowded()
		return &blocktest.Bench{Loop: c.loop, Device: c.lane, Do: func(f func(done func())) {
			over := false
			f(func() { over = true })
			for !over {
				if !c.loop.Step() {
					t.Fatal("a request is never completed")
				}
			}
		}}
	})
}

func TestOnlyUserGoesStraightToTheDisk(t *testing.T) {
	c := newCrowded()
	c.disks.queues[c.disk].active[0].activeUntil = c.loop.Now() + linger
	c.write(0)
	c.loop.RunFor(2 * linger)
	c.write(0) // finds that the other one has left
	c.loop.RunFor(time.Millisecond)
	var got *block.Request
	c.disk.Log = func(r *block.Request) { got = r }
	if a := c.write(0); got != &a.Request {
		t.Error("the request went through the queue")
	}
}

func TestFailedPieceEndsItsRequest(t *testing.T) {
	c := newCrowded()
	c.disk.Fault = func(r *block.Request) error {
		if r.Offset == pieceSize {
			return block.ErrIO
		}
		return nil
	}
	arrived := c.arrived()
	bad, good := c.write(0), c.write(1<<20)
	c.loop.RunFor(time.Second)
	if bad.answers != 1 || !errors.Is(bad.Err, block.ErrIO) || good.answers != 1 || good.Err != nil {
		t.Errorf("%d answers with %v, and %d with %v", bad.answers, bad.Err, good.answers, good.Err)
	}
	if *arrived != 1<<20+2*pieceSize {
		t.Errorf("the disk got %d bytes", *arrived)
	}
}

func TestHungDiskGetsAllInTime(t *testing.T) {
	c := newCrowded()
	c.disk.Hung = true
	arrived := c.arrived()
	until := c.loop.Now() + 2*longestWait
	var all []*asked
	for i := range int64(8) {
		a := &asked{}
		a.Request = block.Request{
			Op: block.Write, Offset: i << 20, Length: 1 << 20, Data: payload, Until: &until, Owner: a,
		}
		c.lane.Submit(&a.Request)
		all = append(all, a)
	}
	c.loop.RunFor(longestWait + tickEvery)
	if *arrived != 8<<20 {
		t.Errorf("the disk has only %d bytes", *arrived)
	}
	c.loop.RunFor(longestWait)
	for _, a := range all {
		if a.answers != 1 || !errors.Is(a.Err, block.ErrGone) {
			t.Errorf("%d answers with %v", a.answers, a.Err)
		}
	}
}

// swallowing never answers its first request.
type swallowing struct {
	block.Device
	fed bool
}

func (s *swallowing) Submit(r *block.Request) {
	if s.fed {
		s.Device.Submit(r)
	}
	s.fed = true
}

func TestHungRequestHoldsUpNoOther(t *testing.T) {
	c := newCrowded()
	c.disks.queues[c.disk].disk = &swallowing{Device: c.disk}
	first, second := c.write(0), c.write(1<<20)
	c.loop.RunFor(3 * tickEvery)
	if first.answers != 0 || second.answers != 1 {
		t.Errorf("the requests have %d and %d answers", first.answers, second.answers)
	}
}

func TestWhatNeverWaits(t *testing.T) {
	c := newCrowded()
	c.disk.Hung = true
	c.write(0)
	got := 0
	c.disk.Log = func(*block.Request) { got++ }
	c.lane.Submit(&block.Request{Op: block.Flush})
	c.lane.Submit(&block.Request{Op: block.Read, Flags: block.Probe, Length: 4096, Data: make([]byte, 4096)})
	if got != 2 {
		t.Errorf("%d of a flush and a probe have reached the disk", got)
	}
	arrived := c.arrived()
	c.share.Hurry(true)
	c.write(1 << 20)
	if *arrived != 2<<20-pieceSize {
		t.Errorf("only %d bytes of a volume in a hurry have reached the disk", *arrived)
	}
}

func TestQueueEndsWithItsLastVolume(t *testing.T) {
	c := newCrowded()
	other := c.disks.NewShare()
	other.Of(c.disk)
	for left, s := range []*Share{c.share, other} {
		s.Keep(func(block.Device) bool { return false })
		if len(c.disks.queues) != 1-left {
			t.Errorf("there are %d queues after %d volumes have left", len(c.disks.queues), left+1)
		}
	}
}

type repeating struct{ block.Request }

func (*repeating) Completed(*block.Request) {}

func TestRequestsAllocateNothing(t *testing.T) {
	c := newCrowded()
	c.disks.queues[c.disk].disk = &block.Memory{Loop: c.loop, Data: make([]byte, 1<<20)}
	r := &repeating{}
	n := testing.AllocsPerRun(20, func() {
		r.Request = block.Request{Op: block.Write, Length: 1 << 20, Data: payload, Owner: r}
		c.lane.Submit(&r.Request)
		c.loop.RunFor(time.Millisecond)
	})
	if n > 1 { // the simulated loop allocates for the timer
		t.Errorf("a request allocates %v times", n)
	}
}
