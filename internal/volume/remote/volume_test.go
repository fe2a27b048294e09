package remote

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// cable is the way to a master. Cut, it answers for it.
type cable struct {
	loop block.Loop
	disk block.Device
	out  map[*plug]bool
	cut  bool
}

type plug struct {
	block.Request
	cable *cable
	of    *block.Request
}

func (c *cable) Info() block.Info { return c.disk.Info() }

func (c *cable) Submit(r *block.Request) {
	if c.cut {
		c.loop.Complete(r, block.ErrGone)
		return
	}
	p := &plug{Request: *r, cable: c, of: r}
	p.Owner = p
	c.out[p] = true
	c.disk.Submit(&p.Request)
}

func (p *plug) Completed(*block.Request) {
	if p.cable.out[p] {
		delete(p.cable.out, p)
		p.of.Extents = p.Extents
		p.cable.loop.Complete(p.of, p.Err)
	}
}

func (c *cable) Cut() {
	c.cut = true
	for p := range c.out {
		c.loop.Complete(p.of, block.ErrGone)
	}
	clear(c.out)
}

// TestVolumeIsDevice: a volume keeps the promises of a device, also while its master changes again and again.
func TestVolumeIsDevice(t *testing.T) {
	for _, changing := range []bool{false, true} {
		blocktest.All(t, func(t *testing.T) *blocktest.Bench {
			loop := volsim.NewLoop(time.Hour)
			disk := volsim.NewDisk(loop, rand.New(rand.NewPCG(1, 1)), "disk", 1<<20, 512)
			v := NewVolume(loop, disk.Info(), func() {})
			way := &cable{loop: loop, disk: disk, out: map[*plug]bool{}}
			v.Go(way, 1)
			if changing {
				next := block.Timer{}
				epoch := uint64(1)
				next.Fire = func() {
					way = &cable{loop: loop, disk: disk, out: map[*plug]bool{}}
					epoch++
					v.Go(way, epoch)
					loop.Set(&next, loop.Now()+100*time.Millisecond)
				}
				loop.Set(&next, loop.Now())
			}
			return &blocktest.Bench{Loop: loop, Device: v, Do: func(f func(done func())) {
				ended := false
				f(func() { ended = true })
				if !loop.RunUntil(func() bool { return ended }, time.Hour) {
					t.Fatal("it does not end")
				}
			}}
		})
	}
}

// cell is a block of the volume as its only user knows it.
type cell struct {
	has, asked uint64 // what it must hold; what is being written, 0: nothing
}

// TestMastersFail: masters die, with or without the power of the disks, and none of what they had acknowledged is lost to the volume's
// user. What was read once stays.
func TestMastersFail(t *testing.T) {
	var repeated, again int
	for seed := range uint64(300) {
		chance := rand.New(rand.NewPCG(seed, 7))
		loop := volsim.NewLoop(time.Hour)
		const blocks = 64
		disk := volsim.NewDisk(loop, chance, "disk", blocks*512, 512)
		disk.Jitter = 300 * time.Microsecond
		lost := 0
		v := NewVolume(loop, disk.Info(), func() { lost++ })
		epoch := uint64(1)
		var way *cable
		connect := func() {
			way = &cable{loop: loop, disk: disk, out: map[*plug]bool{}}
			v.Go(way, epoch)
		}
		connect()

		cells := make([]cell, blocks)
		var last uint64
		busy := 0
		use := func() {
			at := chance.IntN(blocks)
			n := 1 + chance.IntN(min(4, blocks-at))
			busy++
			switch op := chance.IntN(8); {
			case op == 0:
				submit(t, v, &block.Request{Op: block.Flush}, func(r *block.Request) { busy-- })
			case op < 4:
				was := append([]cell(nil), cells[at:at+n]...)
				submit(t, v, &block.Request{Op: block.Read, Offset: int64(at) * 512, Length: int64(n) * 512, Data: make([]byte, n*512)}, func(r *block.Request) {
					busy--
					for i := range n {
						c, got := &cells[at+i], binary.LittleEndian.Uint64(r.Data[i*512:])
						if got < was[i].has || got > max(c.has, c.asked) {
							t.Fatalf("seed %d: block %d has %d, and had %d", seed, at+i, got, was[i].has)
						}
						c.has = max(c.has, got) // from now on
					}
				})
			default:
				for _, c := range cells[at : at+n] {
					if c.asked != 0 {
						busy--
						return
					}
				}
				last++
				value := last
				r := &block.Request{Op: block.Write, Offset: int64(at) * 512, Length: int64(n) * 512, Data: make([]byte, n*512)}
				if chance.IntN(5) == 0 {
					r.Flags = block.FUA
				}
				for i := range n {
					binary.LittleEndian.PutUint64(r.Data[i*512:], value)
					cells[at+i].asked = value
				}
				submit(t, v, r, func(r *block.Request) {
					busy--
					for i := range n {
						cells[at+i] = cell{has: value}
					}
				})
			}
		}
		for range 400 {
			use()
			loop.RunFor(time.Duration(chance.IntN(200)) * time.Microsecond)
			if chance.IntN(40) == 0 {
				repeated += len(v.kept.entries)
				again += len(way.out)
				way.Cut()
				disk.Crash(chance.IntN(2) == 0, loop)
				for range chance.IntN(20) {
					use()
				}
				loop.RunFor(time.Duration(chance.IntN(2)) * time.Millisecond)
				epoch++
				connect()
			}
		}
		if !loop.RunUntil(func() bool { return busy == 0 }, time.Minute) {
			t.Fatalf("seed %d: %d requests have no answer", seed, busy)
		}
		for i, c := range cells {
			if got := binary.LittleEndian.Uint64(disk.Bytes()[i*512:]); got != c.has {
				t.Fatalf("seed %d: block %d has %d, and %d was acknowledged", seed, i, got, c.has)
			}
		}
		if lost == 0 {
			t.Fatalf("seed %d: nobody was told that a way had ended", seed)
		}
	}
	if repeated < 1000 || again < 100 {
		t.Errorf("a hollow test: %d writes repeated, %d asked again", repeated, again)
	}
}

type submitted struct {
	*block.Request
	done func(*block.Request)
}

func (a *submitted) Completed(r *block.Request) { a.done(r) }

func submit(t *testing.T, d block.Device, r *block.Request, done func(*block.Request)) {
	r.Owner = &submitted{r, func(r *block.Request) {
		if r.Err != nil {
			t.Fatalf("%s: %v", r.Op, r.Err)
		}
		done(r)
	}}
	d.Submit(r)
}

// TestRepeatedWritesFail: no request succeeds before the next master has what the last one had acknowledged. A disk
// that works again ends the errors. A node that has lost its right to write never tries again.
func TestRepeatedWritesFail(t *testing.T) {
	for _, x := range []struct {
		fault, afterwards error
		standby           bool
	}{
		{fault: block.ErrIO},
		{fault: block.ErrNoSpace},
		{fault: block.ErrReadOnly, afterwards: block.ErrReadOnly},
		{fault: block.ErrIO, afterwards: block.ErrIO, standby: true},
	} {
		loop := volsim.NewLoop(time.Hour)
		disk := volsim.NewDisk(loop, rand.New(rand.NewPCG(1, 1)), "disk", 1<<20, 512)
		v := NewVolume(loop, disk.Info(), func() {})
		read := func() *told {
			r := &told{Request: block.Request{Op: block.Read, Length: 512, Data: make([]byte, 512)}}
			r.Owner = r
			v.Submit(&r.Request)
			loop.RunFor(time.Second)
			return r
		}
		v.Go(disk, 1)
		v.Submit(&write('a').Request)
		loop.RunFor(time.Second)

		clear(disk.Bytes()) // the power went with the master
		tries := 0
		disk.Fault = func(r *block.Request) error {
			if r.Op != block.Write {
				return nil
			}
			tries++
			return x.fault
		}
		v.Standby = x.standby
		v.Go(disk, 2)
		loop.RunFor(time.Second)
		if r := read(); !errors.Is(r.Err, x.fault) || tries > 2 {
			t.Errorf("%v: a read ends with %v, after %d tries to repeat the write", x.fault, r.Err, tries)
		}

		disk.Fault = nil
		if r := read(); !errors.Is(r.Err, x.afterwards) || r.Err == nil && r.Data[0] != 'a' {
			t.Errorf("%v has passed: a read gets %q, %v", x.fault, r.Data[0], r.Err)
		}
	}
}
