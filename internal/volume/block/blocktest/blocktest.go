// Package blocktest tries the promises B1 to B6 and B8 of package block on any device:
// on virtual disks in virtual time as well as on real ones.
package blocktest

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A Bench is a device in its loop. All of it is the test's; what it holds is lost.
type Bench struct {
	Loop   block.Loop
	Device block.Device
	// Do has f called within the loop, and returns when f or something after it has called done.
	Do func(f func(done func()))
	// Crash, where it can be tried, loses what is not durable, and returns the device as it is found then.
	Crash func() *Bench
}

// All promises. Open is called for each of them; the device has 256 KiB or more.
func All(t *testing.T, open func(t *testing.T) *Bench) {
	for _, c := range []struct {
		name string
		try  func(*testing.T, *tester)
	}{
		{"Info", info},
		{"ReadsSeeWrites", readsSeeWrites},
		{"Overlaps", overlaps},
		{"Zeroes", zeroes},
		{"Status", status},
		{"Durable", durable},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := open(t)
			d := &tester{Bench: b, t: t, rand: rand.New(rand.NewPCG(1, 2))}
			d.size, d.block = b.Device.Info().Size, int64(b.Device.Info().BlockSize)
			c.try(t, d)
		})
	}
}

type tester struct {
	*Bench
	t           *testing.T
	rand        *rand.Rand
	size, block int64
}

// request is one of a batch.
type request struct {
	block.Request
	tester    *tester
	batch     *batch
	submitted bool
	completed int
	sum       []byte // of a write: what its memory held at Submit
}

type batch struct {
	left int
	done func()
}

// Completed implements [block.Owner].
func (r *request) Completed(got *block.Request) {
	t := r.tester.t
	if got != &r.Request {
		t.Error("B1: the owner was told of another request")
	}
	if !r.submitted {
		t.Errorf("B1: a %s was completed within Submit", r.Op)
	}
	if r.completed++; r.completed > 1 {
		t.Errorf("B1: a %s was completed %d times", r.Op, r.completed)
		return
	}
	if r.Next != nil {
		t.Errorf("a completed %s is still linked in a queue", r.Op)
	}
	if r.sum != nil && !bytes.Equal(r.sum, r.Data) {
		t.Error("B2: the device has changed the memory of a write")
	}
	r.batch.left--
	if r.batch.left == 0 {
		r.batch.done()
	}
}

// all submits requests at once, and waits for them.
func (d *tester) all(requests ...*request) {
	d.t.Helper()
	d.Do(func(done func()) {
		b := &batch{left: len(requests), done: done}
		for _, r := range requests {
			r.tester, r.batch, r.Owner = d, b, r
			if r.Op == block.Write {
				r.sum = bytes.Clone(r.Data)
			}
			d.Device.Submit(&r.Request)
			r.submitted = true
		}
	})
}

func (d *tester) good(requests ...*request) {
	d.t.Helper()
	d.all(requests...)
	for _, r := range requests {
		if r.Err != nil {
			d.t.Fatalf("%s of %d bytes at %d: %v", r.Op, r.Length, r.Offset, r.Err)
		}
	}
}

// memory is the loop's, for good: the test ends soon.
func (d *tester) memory(n int64) (b []byte) {
	d.Do(func(done func()) { b = d.Loop.Alloc(int(n)); done() })
	if int64(len(b)) != n {
		d.t.Fatalf("Alloc(%d) returned %d bytes", n, len(b))
	}
	return b
}

func (d *tester) release(requests ...*request) {
	d.Do(func(done func()) {
		for _, r := range requests {
			if r.Data != nil {
				d.Loop.Free(r.Data)
			}
		}
		done()
	})
}

func (d *tester) op(op block.Op, flags block.Flags, offset, length int64) *request {
	r := &request{}
	r.Op, r.Flags, r.Offset, r.Length = op, flags, offset, length
	if op == block.Read || op == block.Write {
		r.Data = d.memory(length)
	}
	return r
}

// write of any bytes.
func (d *tester) write(flags block.Flags, offset, length int64) *request {
	r := d.op(block.Write, flags, offset, length)
	for i := range r.Data {
		r.Data[i] = byte(d.rand.Uint32())
	}
	return r
}

func (d *tester) read(offset, length int64) []byte {
	d.t.Helper()
	r := d.op(block.Read, 0, offset, length)
	d.good(r)
	got := bytes.Clone(r.Data)
	d.release(r)
	return got
}

func info(t *testing.T, d *tester) {
	i := d.Device.Info()
	if i.BlockSize != 512 && i.BlockSize != 4096 {
		t.Errorf("blocks of %d bytes", i.BlockSize)
	}
	if i.Size < 256<<10 || i.Size%int64(i.BlockSize) != 0 {
		t.Errorf("size %d with blocks of %d", i.Size, i.BlockSize)
	}
	d.good(d.write(0, 0, d.block), d.op(block.Flush, 0, 0, 0))
	if d.Device.Info() != i {
		t.Errorf("info has changed from %+v to %+v", i, d.Device.Info())
	}
	d.good(d.op(block.Read, 0, i.Size-d.block, d.block))
}

// readsSeeWrites: B3, with many requests in flight on ranges of their own.
func readsSeeWrites(t *testing.T, d *tester) {
	const lanes = 16
	lane := min(d.size, 16<<20) / lanes / d.block * d.block
	model := make([]byte, lane*lanes)
	d.good(d.op(block.Zero, 0, 0, lane*lanes))
	for range 60 {
		var requests []*request
		for l := range int64(lanes) {
			from := d.rand.Int64N(lane / d.block)
			n := 1 + d.rand.Int64N(min(lane/d.block-from, 1+int64(1)<<d.rand.IntN(9)))
			from, n = l*lane+from*d.block, n*d.block
			switch d.rand.IntN(8) {
			case 0:
				requests = append(requests, d.op(block.Flush, 0, 0, 0))
			case 1:
				requests = append(requests, d.op(block.Zero, block.Flags(d.rand.IntN(2))*block.Unmap, from, n))
				clear(model[from : from+n])
			case 2, 3, 4:
				r := d.write(block.Flags(d.rand.IntN(2))*block.FUA, from, n)
				copy(model[from:], r.Data)
				requests = append(requests, r)
			default:
				requests = append(requests, d.op(block.Read, 0, from, n))
			}
		}
		d.good(requests...)
		for _, r := range requests {
			if r.Op == block.Read && !bytes.Equal(r.Data, model[r.Offset:r.End()]) {
				t.Fatalf("B3: %d bytes at %d are not what was written", r.Length, r.Offset)
			}
		}
		d.release(requests...)
	}
	for at := int64(0); at < lane*lanes; at += lane {
		if !bytes.Equal(d.read(at, lane), model[at:at+lane]) {
			t.Fatalf("B3: something between %d and %d is not what was written", at, at+lane)
		}
	}
}

// overlaps: B6.
func overlaps(t *testing.T, d *tester) {
	const blocks = 16
	for range 50 {
		d.good(d.op(block.Zero, 0, 0, blocks*d.block))
		var requests []*request
		for n := range 8 {
			from := d.rand.Int64N(blocks)
			r := d.op(block.Write, 0, from*d.block, (1+d.rand.Int64N(blocks-from))*d.block)
			for i := range r.Data {
				r.Data[i] = byte(1 + n)
			}
			requests = append(requests, r)
		}
		d.good(requests...)
		got := d.read(0, blocks*d.block)
		for at := int64(0); at < blocks*d.block; at += d.block {
			b := got[at : at+d.block]
			if !bytes.Equal(b, bytes.Repeat(b[:1], len(b))) {
				t.Fatalf("B6: block %d has parts of two writes", at/d.block)
			}
			covers := func(r *request) bool { return r.Offset <= at && at < r.End() }
			wrote := func(r *request) bool { return covers(r) && b[0] == r.Data[0] }
			if b[0] == 0 && slices.ContainsFunc(requests, covers) || b[0] != 0 && !slices.ContainsFunc(requests, wrote) {
				t.Fatalf("B6: block %d has %d, which nobody wrote there", at/d.block, b[0])
			}
		}
		d.release(requests...)
	}
}

func zeroes(t *testing.T, d *tester) {
	const blocks = 32
	for _, flags := range []block.Flags{0, block.Unmap, block.FUA, block.Fast, block.Fast | block.Unmap} {
		w := d.write(0, 0, blocks*d.block)
		d.good(w)
		z := d.op(block.Zero, flags, 3*d.block, 20*d.block)
		d.all(z)
		want := bytes.Clone(w.Data)
		switch {
		case z.Err == nil:
			clear(want[z.Offset:z.End()])
		case !errors.Is(z.Err, block.ErrNotFast) || flags&block.Fast == 0:
			t.Fatalf("zero with flags %#x: %v", flags, z.Err)
		}
		if !bytes.Equal(d.read(0, blocks*d.block), want) {
			t.Errorf("zero with flags %#x, answered with %v, has left something else", flags, z.Err)
		}
	}
}

// status: B8, and a sparse device tells its holes.
func status(t *testing.T, d *tester) {
	length := min(d.size, 1<<20)
	d.good(d.op(block.Zero, block.Unmap, 0, length))
	d.good(d.write(0, 8*d.block, 5*d.block))
	if i := d.Device.Info(); d.holes(0, length).Bytes() == 0 && i.Sparse && i.FastZero {
		t.Error("a sparse device tells no hole")
	}
	for range 40 {
		from := d.rand.Int64N(length / d.block)
		n := 1 + d.rand.Int64N(min(length/d.block-from, 64))
		change := d.op(block.Zero, block.Unmap, from*d.block, n*d.block)
		if d.rand.IntN(2) == 0 {
			change = d.write(0, from*d.block, n*d.block)
		}
		d.good(change, d.op(block.Status, 0, 0, length)) // what it hears meanwhile must not be kept
		d.release(change)
		d.holes(d.rand.Int64N(from+1)*d.block, length)
	}
}

// holes between two offsets, each of which is read.
func (d *tester) holes(from, to int64) (holes block.Spans) {
	for at := from; at < to; {
		s := d.op(block.Status, 0, at, to-at)
		d.good(s)
		if len(s.Extents) == 0 {
			d.t.Fatalf("nothing is said about %d bytes at %d", to-at, at)
		}
		for _, e := range s.Extents {
			if e.Length <= 0 || e.Length%d.block != 0 || e.Length > to-at {
				d.t.Fatalf("an extent of %d bytes at %d of %d", e.Length, at, to)
			}
			if e.Zero && !bytes.Equal(d.read(at, e.Length), make([]byte, e.Length)) {
				d.t.Fatalf("B8: %d bytes at %d are said to be zeroes", e.Length, at)
			}
			if e.Zero {
				holes = holes.With(at, at+e.Length)
			}
			at += e.Length
		}
	}
	return holes
}

// durable: B4 and B5, on devices that can crash.
func durable(t *testing.T, d *tester) {
	flushed, fua := d.write(0, 0, 8*d.block), d.write(block.FUA, 16*d.block, 8*d.block)
	later := d.write(0, 4*d.block, 2*d.block)
	d.good(flushed, fua)
	d.good(d.op(block.Flush, 0, 0, 0))
	d.good(later)
	if d.Crash == nil {
		return
	}
	d.Bench = d.Crash()
	got := d.read(0, 24*d.block)
	for at := int64(0); at < 8*d.block; at += d.block {
		b := got[at : at+d.block]
		is := func(r *request) bool {
			return r.Offset <= at && at < r.End() && bytes.Equal(b, r.Data[at-r.Offset:][:d.block])
		}
		if !is(flushed) && !is(later) {
			t.Errorf("B4, B5: block %d was flushed, and is something else after the crash", at/d.block)
		}
	}
	if !bytes.Equal(got[16*d.block:], fua.Data) {
		t.Error("B4: a write with FUA did not survive the crash")
	}
}
