package volsim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Disk has a volatile cache and, if asked, faults.
type Disk struct {
	Name string
	// Latency of one request. Channels of them are served at a time; 0: all.
	Latency  time.Duration
	Jitter   time.Duration
	Channels int
	// Fault may answer a request with an error before it touches the medium.
	Fault func(r *block.Request) error
	// Misdirect may give a write another offset.
	Misdirect func(r *block.Request) int64
	// Hung: nothing is done until it is false again, and Kick is called. Requests are given back when their time has come, and done
	// later nevertheless.
	Hung bool
	// Writes counts completed writes, zeroes and flushes; Reads the reads.
	Writes, Reads int
	// Bytes written.
	Written int64
	// Log of each request at its submission, where set.
	Log func(r *block.Request)

	loop    *Loop
	rand    *rand.Rand
	info    block.Info
	now     []byte // what is read
	stable  []byte // what survives a power cut
	dirty   map[int64]bool
	flight  []*transfer
	waiting []*transfer
	late    []*transfer // behind writes that were given back
	free    []*transfer
}

// NewDisk of zeroes.
func NewDisk(loop *Loop, rand *rand.Rand, name string, size int64, blockSize int) *Disk {
	return &Disk{
		Name: name, Latency: 100 * time.Microsecond, loop: loop, rand: rand,
		info: block.Info{Size: size, BlockSize: blockSize},
		now:  make([]byte, size), stable: make([]byte, size), dirty: map[int64]bool{},
	}
}

// transfer is a request that the disk has.
type transfer struct {
	timer block.Timer
	disk  *Disk
	r     *block.Request
	// Blocks completed before a flush was submitted are what it covers.
	covers []int64
	// given back: r is a copy that nobody waits for.
	given bool
}

// lookAgain is how often a disk that hangs looks for requests whose time has come.
const lookAgain = time.Millisecond

// giveBack a request if its time has come, but not what the disk does with it.
func (t *transfer) giveBack() {
	d, r := t.disk, t.r
	if t.given || r.Until == nil || *r.Until == 0 {
		return
	}
	silent := d.Hung && slices.ContainsFunc(d.flight, func(t *transfer) bool { return t.given })
	if *r.Until > d.loop.now && !silent {
		return
	}
	own := *r
	own.Owner, own.Until, own.Extents = nil, nil, nil
	if own.Op == block.Write {
		own.Data = append([]byte(nil), r.Data...)
	} else if own.Op == block.Read {
		own.Data = make([]byte, len(r.Data))
	}
	t.r, t.given = &own, true
	d.loop.Complete(r, fmt.Errorf("%w: disk %s does not answer", block.ErrGone, d.Name))
}

// overtakes a write that was given back: it must not.
func (d *Disk) overtakes(r *block.Request) bool {
	writes := func(r *block.Request) bool { return r.Op == block.Write || r.Op == block.Zero }
	before := func(t *transfer) bool {
		return t.given && writes(t.r) && t.r.Offset < r.End() && r.Offset < t.r.End()
	}
	return writes(r) && (slices.ContainsFunc(d.flight, before) || slices.ContainsFunc(d.waiting, before))
}

// Info implements [block.Device].
func (d *Disk) Info() block.Info { return d.info }

// Submit implements [block.Device].
func (d *Disk) Submit(r *block.Request) {
	if err := d.info.Check(r); err != nil {
		panic(fmt.Sprintf("volsim: disk %s is asked to %s %d bytes at %d: %v", d.Name, r.Op, r.Length, r.Offset, err))
	}
	if r.Op == block.Read || r.Op == block.Write {
		if int64(len(r.Data)) != r.Length {
			panic(fmt.Sprintf("volsim: disk %s: %s of %d bytes with %d of memory", d.Name, r.Op, r.Length, len(r.Data)))
		}
	}
	if d.Log != nil {
		d.Log(r)
	}
	var t *transfer
	if n := len(d.free); n > 0 {
		t, d.free = d.free[n-1], d.free[:n-1]
	} else {
		t = &transfer{disk: d}
		t.timer.Fire = t.done
	}
	t.r, t.given = r, false
	t.covers = t.covers[:0]
	if r.Op == block.Flush {
		for b := range d.dirty {
			t.covers = append(t.covers, b)
		}
	}
	if d.overtakes(r) {
		d.late = append(d.late, t)
		d.loop.Set(&t.timer, d.loop.now+lookAgain)
		return
	}
	if d.Channels > 0 && len(d.flight) >= d.Channels {
		d.waiting = append(d.waiting, t)
		return
	}
	d.begin(t)
}

func (d *Disk) begin(t *transfer) {
	d.flight = append(d.flight, t)
	took := d.Latency
	if d.Jitter > 0 {
		took += time.Duration(d.rand.Int64N(int64(d.Jitter)))
	}
	d.loop.Set(&t.timer, d.loop.now+took)
}

func (t *transfer) done() {
	d := t.disk
	if i := slices.Index(d.late, t); i >= 0 {
		if t.giveBack(); !t.given && d.overtakes(t.r) {
			d.loop.Set(&t.timer, d.loop.now+lookAgain)
			return
		}
		d.late = slices.Delete(d.late, i, i+1)
		if !t.given { // else it was never begun
			d.begin(t)
		}
		return
	}
	if d.Hung {
		if t.giveBack(); !t.given && t.r.Until != nil {
			d.loop.Set(&t.timer, d.loop.now+lookAgain)
		}
		return // until Kick
	}
	r := t.r
	for i, other := range d.flight {
		if other == t {
			d.flight = append(d.flight[:i], d.flight[i+1:]...)
			break
		}
	}
	var err error
	if d.Fault != nil {
		err = d.Fault(r)
	}
	if err == nil {
		d.apply(t)
	} else {
		d.spoil(r)
	}
	t.r = nil
	d.free = append(d.free, t)
	if !t.given {
		d.loop.Complete(r, err)
	}
	if len(d.waiting) > 0 && (d.Channels == 0 || len(d.flight) < d.Channels) {
		next := d.waiting[0]
		d.waiting = d.waiting[1:]
		d.begin(next)
	}
}

// Kick a disk that hung.
func (d *Disk) Kick() {
	for _, t := range d.flight {
		if t.timer.Index == 0 {
			d.loop.Set(&t.timer, d.loop.now)
		}
	}
}

func (d *Disk) apply(t *transfer) {
	r := t.r
	switch r.Op {
	case block.Read:
		d.Reads++
		copy(r.Data, d.now[r.Offset:r.End()])
	case block.Write, block.Zero:
		d.Writes++
		d.Written += r.Length
		at := r.Offset
		if d.Misdirect != nil {
			at = d.Misdirect(r)
		}
		to := d.now[at : at+r.Length]
		if r.Op == block.Write {
			copy(to, r.Data)
		} else {
			clear(to)
		}
		for b := at; b < at+r.Length; b += int64(d.info.BlockSize) {
			if r.Flags&block.FUA != 0 {
				d.keep(b)
			} else {
				d.dirty[b] = true
			}
		}
	case block.Flush:
		d.Writes++
		for _, b := range t.covers {
			d.keep(b)
		}
	case block.Status:
		d.status(r)
	}
}

// keep a block as it is now.
func (d *Disk) keep(b int64) {
	copy(d.stable[b:b+int64(d.info.BlockSize)], d.now[b:])
	delete(d.dirty, b)
}

// spoil does what a failed request may do: some blocks are written, some of the cache is lost.
func (d *Disk) spoil(r *block.Request) {
	switch r.Op {
	case block.Write, block.Zero:
		d.some(r)
	case block.Flush:
		d.forget()
	}
}

// some blocks of a write reach the medium's cache.
func (d *Disk) some(r *block.Request) {
	size := int64(d.info.BlockSize)
	for b := r.Offset; b < r.End(); b += size {
		if d.rand.IntN(2) == 0 {
			continue
		}
		if r.Op == block.Write {
			copy(d.now[b:b+size], r.Data[b-r.Offset:])
		} else {
			clear(d.now[b : b+size])
		}
		d.dirty[b] = true
	}
}

// forget any blocks that were not flushed.
func (d *Disk) forget() {
	size := int64(d.info.BlockSize)
	for b := int64(0); b < d.info.Size; b += size { // in order: a map has none
		if !d.dirty[b] {
			continue
		}
		if d.rand.IntN(2) == 0 {
			copy(d.now[b:b+size], d.stable[b:])
		} else {
			copy(d.stable[b:b+size], d.now[b:])
		}
		delete(d.dirty, b)
	}
}

// Crash ends whatever has used the disk: what is in flight is done in part, and
// never answered. The power may go, too. The disk goes on in the given loop.
func (d *Disk) Crash(power bool, loop *Loop) {
	for _, t := range d.late {
		d.loop.Stop(&t.timer)
	}
	d.Hung = false
	for _, t := range append(d.flight, d.waiting...) {
		d.loop.Stop(&t.timer)
		if t.r.Op == block.Write || t.r.Op == block.Zero {
			d.some(t.r)
		}
	}
	d.flight, d.waiting, d.late, d.free = nil, nil, nil, nil
	if power {
		d.forget()
	}
	d.loop = loop
}

// Bytes of the disk as they would be read.
func (d *Disk) Bytes() []byte { return d.now }

// Save makes a copy of what is on the medium.
func (d *Disk) Save() []byte { return slices.Clone(d.stable) }

// PutBack has an older copy of the disk take its place, as whoever restores a backup or a snapshot does.
func (d *Disk) PutBack(old []byte) {
	copy(d.now, old)
	copy(d.stable, old)
	clear(d.dirty)
}

// Put writes durably and at once, as another process does beside the loop.
func (d *Disk) Put(b []byte, at int64) {
	copy(d.now[at:], b)
	copy(d.stable[at:], b)
}

// FailAll requests that the disk has, as when its cable is pulled. Writes are done in part.
func (d *Disk) FailAll(err error) {
	all := slices.Concat(d.flight, d.waiting, d.late)
	d.Crash(false, d.loop)
	for _, t := range all {
		if !t.given {
			d.loop.Complete(t.r, err)
		}
	}
}

// Rot changes a block behind everybody's back.
func (d *Disk) Rot(offset int64) {
	at := offset + d.rand.Int64N(int64(d.info.BlockSize))
	d.now[at] ^= 0x10
	d.stable[at] ^= 0x10
}

// Garbage fills the disk with what somebody has left: each block with one number of
// its own, over and over.
func (d *Disk) Garbage() {
	for at := 0; at < len(d.now); at += d.info.BlockSize {
		value := d.rand.Uint64()
		for i := at; i < at+d.info.BlockSize; i += 8 {
			binary.LittleEndian.PutUint64(d.now[i:], value)
		}
	}
	copy(d.stable, d.now)
}
